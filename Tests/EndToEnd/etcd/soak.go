// The load of soak.py: what Kubernetes does, at a constant rate, while members fail.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sync"
	"sync/atomic"
	"time"

	etcd "go.etcd.io/etcd/clientv3"
)

// Prints the latency of each 10 s. Ends the program if an acknowledged update is lost, or if a watcher misses one.
func soak(members []string) {
	client, err := etcd.New(etcd.Config{Endpoints: members})
	check(err)
	revisions := fill(client, objectKey, object)
	watched := append([]int64{}, revisions...)
	for kind := 0; kind < 100; kind++ {
		go watchKind(client, kind, revisions[keys-1]+1, watched)
	}
	go keepHouse(client)

	var lock sync.Mutex
	var times []time.Duration
	failed := 0.0
	for writer := 0; writer < *clients; writer++ {
		go updateObjects(client, writer, revisions, func(taken time.Duration, err error) {
			lock.Lock()
			defer lock.Unlock()
			times = append(times, taken)
			if err != nil {
				failed++
			}
		})
	}
	for end := time.Now().Add(*duration); time.Now().Before(end); {
		time.Sleep(10 * time.Second)
		lock.Lock()
		row := percentiles(times)
		row["updates"] = float64(len(times))
		row["failed"] = failed
		times = nil
		failed = 0
		lock.Unlock()
		check(json.NewEncoder(os.Stdout).Encode(row))
	}
	for number := range revisions {
		for wanted := atomic.LoadInt64(&revisions[number]); atomic.LoadInt64(&watched[number]) < wanted; {
			time.Sleep(time.Millisecond)
		}
	}
}

// Updates the objects that only this writer changes.
func updateObjects(client *etcd.Client, writer int, revisions []int64, record func(time.Duration, error)) {
	nextTurn := schedule(0) // All writers go at once, like controllers that wake up.
	isUnknown := map[int]bool{}
	for {
		planned := nextTurn()
		number := writer + *clients*rand.Intn(keys / *clients)
		key := objectKey(number)
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		reply, err := client.Txn(limited).If(etcd.Compare(etcd.ModRevision(key), "=", revisions[number])).
			Then(etcd.OpPut(key, object)).Else(etcd.OpGet(key)).Commit()
		cancel()
		record(time.Since(planned), err)
		if err == nil {
			revision := reply.Header.Revision
			if !reply.Succeeded {
				revision = reply.Responses[0].GetResponseRange().Kvs[0].ModRevision
			}
			if revision <= revisions[number] || !reply.Succeeded && !isUnknown[number] {
				log.Fatalf("%s has revision %d, but %d was acknowledged", key, revision, revisions[number])
			}
			atomic.StoreInt64(&revisions[number], revision)
		}
		isUnknown[number] = err != nil
	}
}

// Checks that each event of a kind of objects follows the one before, and records its revision.
func watchKind(client *etcd.Client, kind int, first int64, watched []int64) {
	for reply := range client.Watch(ctx, kindPrefix(kind), etcd.WithPrefix(), etcd.WithPrevKV(), etcd.WithRev(first)) {
		check(reply.Err())
		for _, event := range reply.Events {
			var number int
			_, err := fmt.Sscanf(string(event.Kv.Key), kindPrefix(kind)+"%d", &number)
			check(err)
			if event.PrevKv.ModRevision != watched[number] || string(event.PrevKv.Value) != object {
				log.Fatalf("a watcher of %s got a wrong event after revision %d", event.Kv.Key, watched[number])
			}
			atomic.StoreInt64(&watched[number], event.Kv.ModRevision)
		}
	}
	log.Fatal("a watch has ended")
}

// Each second, lists one kind and writes events that end with a lease. Each minute, compacts the minute before.
func keepHouse(client *etcd.Client) {
	var former int64
	for second := 0; ; second++ {
		time.Sleep(time.Second)
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		if lease, err := client.Grant(limited, 60); err == nil {
			for number := 0; number < 20; number++ {
				client.Put(limited, fmt.Sprintf("/events/%d/%d", second, number), object[:512], etcd.WithLease(lease.ID))
			}
		}
		if list, err := client.Get(limited, kindPrefix(second%100), etcd.WithPrefix()); err == nil {
			if len(list.Kvs) != keys/100 {
				log.Fatalf("a list has %d objects, not %d", len(list.Kvs), keys/100)
			}
			if second%60 == 0 {
				client.Compact(limited, former)
				former = list.Header.Revision
			}
		}
		cancel()
	}
}
