// Measures etcd's Raft library as `raft-bench --level inprocess --storage memory` measures swift-raft, and prints one
// line of JSON with the same keys. build-etcd-raft.sh builds it, and `raft-bench --table --peer` runs it.
//
// The library is only the algorithm, so this file adds the least that a caller needs to wait for its command. Like
// swift-raft on a MemoryNetwork, it runs three nodes on one thread at a time, passes messages as values, and appends
// waiting commands as one batch. It handles no failures: node 1 leads throughout, or the program exits.
package main

import (
	"encoding/json"
	"flag"
	"io"
	"log"
	"os"
	"runtime"
	"sort"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// The number of entries between two compactions of the log, as RaftOptions.snapshotEntries has by default.
const compactionEntries = 100_000

type proposal struct {
	command []byte
	applied chan struct{}
}

type node struct {
	*raft.RawNode
	storage *raft.MemoryStorage
}

type cluster struct {
	// The nodes in the order of their IDs, which start at 1. The first is the leader.
	nodes     []node
	proposals chan proposal
	// The callers whose commands are not applied yet, in log order.
	waiting []chan struct{}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func newCluster(clients int) *cluster {
	c := &cluster{proposals: make(chan proposal, clients)}
	voters := []uint64{1, 2, 3}
	for _, id := range voters {
		storage := raft.NewMemoryStorage()
		check(storage.ApplySnapshot(raftpb.Snapshot{
			Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: raftpb.ConfState{Voters: voters}},
		}))
		raw, err := raft.NewRawNode(&raft.Config{
			ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: storage, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		check(err)
		c.nodes = append(c.nodes, node{raw, storage})
	}
	check(c.nodes[0].Campaign())
	c.settle()
	return c
}

// Replicates proposals until the program exits.
func (c *cluster) run() {
	ticker := time.NewTicker(50 * time.Millisecond)
	for {
		select {
		case <-ticker.C:
			for _, n := range c.nodes {
				n.Tick()
			}
		case first := <-c.proposals:
			// Let other callers propose too. Otherwise Go alternates between this goroutine and one caller, batches
			// stay small, and each command takes two to four times the CPU time.
			runtime.Gosched()
			c.proposeBatch(first)
		}
		c.settle()
	}
}

// Proposes `first` and all queued proposals together. RawNode.Propose would send each in a message of its own.
func (c *cluster) proposeBatch(first proposal) {
	entries := make([]raftpb.Entry, 1+len(c.proposals))
	entries[0].Data = first.command
	c.waiting = append(c.waiting, first.applied)
	for i := 1; i < len(entries); i++ {
		next := <-c.proposals
		entries[i].Data = next.command
		c.waiting = append(c.waiting, next.applied)
	}
	check(c.nodes[0].Step(raftpb.Message{Type: raftpb.MsgProp, From: 1, Entries: entries}))
}

// Stores, sends and applies until no node has work left.
func (c *cluster) settle() {
	for isBusy := true; isBusy; {
		isBusy = false
		for _, n := range c.nodes {
			if n.HasReady() {
				c.handleReady(n)
				isBusy = true
			}
		}
	}
}

func (c *cluster) handleReady(n node) {
	ready := n.Ready()
	if !raft.IsEmptyHardState(ready.HardState) {
		check(n.storage.SetHardState(ready.HardState))
	}
	check(n.storage.Append(ready.Entries))
	for _, message := range ready.Messages {
		check(c.nodes[message.To-1].Step(message))
	}
	for _, entry := range ready.CommittedEntries {
		// The leader's first entry is empty, and has no caller.
		if n == c.nodes[0] && len(entry.Data) > 0 {
			c.waiting[0] <- struct{}{}
			c.waiting = c.waiting[1:]
		}
		// No follower needs a snapshot, because all have a batch before the leader commits it.
		if entry.Index%compactionEntries == 0 {
			check(n.storage.Compact(entry.Index))
		}
	}
	n.Advance(ready)
}

// Proposes one command at a time until `end`, and returns the latencies of those that complete after `start`.
func (c *cluster) runClient(size int, start, end time.Time) (latencies []time.Duration) {
	applied := make(chan struct{}, 1)
	for sent := time.Now(); sent.Before(end); {
		c.proposals <- proposal{make([]byte, size), applied}
		<-applied
		now := time.Now()
		if now.After(start) && now.Before(end) {
			latencies = append(latencies, now.Sub(sent))
		}
		sent = now
	}
	return latencies
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func microseconds(duration time.Duration) float64 { return duration.Seconds() * 1e6 }

func main() {
	clients := flag.Int("clients", 1, "the number of callers, each with one command in flight")
	size := flag.Int("size", 16, "the size of a command in bytes")
	duration := flag.Duration("duration", 2*time.Second, "the measured time, after a warm-up of one fifth of it")
	flag.Parse()

	c := newCluster(*clients)
	go c.run()
	start := time.Now().Add(*duration / 5)
	end := start.Add(*duration)
	results := make([][]time.Duration, *clients)
	var group sync.WaitGroup
	for client := range results {
		group.Add(1)
		go func(client int) {
			defer group.Done()
			results[client] = c.runClient(*size, start, end)
		}(client)
	}
	time.Sleep(time.Until(start))
	cpuBefore := cpuTime()
	group.Wait()
	cpu := cpuTime() - cpuBefore

	var latencies []time.Duration
	for _, result := range results {
		latencies = append(latencies, result...)
	}
	count := len(latencies)
	if count == 0 {
		log.Fatal("no command was applied: use a longer -duration")
	}
	sort.Slice(latencies, func(a, b int) bool { return latencies[a] < latencies[b] })
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"ops_s": float64(count) / duration.Seconds(), "cpu_us": microseconds(cpu) / float64(count),
		"p50_us": microseconds(latencies[count/2]), "p99_us": microseconds(latencies[count*99/100]),
	}))
}
