// The workloads of contention.py. They need the keys of the workload fill.
package main

import (
	"log"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/clientv3"
)

// Reads the first keys in one call.
func list(connection *etcd.Client, count int) {
	reply, err := connection.Get(ctx, key(0), etcd.WithRange(key(count)))
	if err != nil || len(reply.Kvs) != count {
		log.Fatal("a list did not return its keys: ", err)
	}
}

// Each client lists all keys, or requests their hash, in a closed loop.
func longReads(connections []*etcd.Client) {
	var running sync.WaitGroup
	end := time.Now().Add(*duration)
	for _, connection := range connections {
		running.Add(1)
		go func(connection *etcd.Client) {
			defer running.Done()
			for time.Now().Before(end) {
				if *workload == "lists" {
					list(connection, keys)
				} else {
					_, err := connection.HashKV(ctx, connection.Endpoints()[0], 0)
					check(err)
				}
			}
		}(connection)
	}
	running.Wait()
}

// Returns the median latencies of a read of one key and of a list of ten, each on its own connection. They start every
// 20 ms without waiting for earlier ones, so that a stall counts for as long as it lasts.
func probes(connections []*etcd.Client) result {
	var times [2][]time.Duration
	var lock sync.Mutex
	var running sync.WaitGroup
	for number, end := 0, time.Now().Add(*duration); time.Now().Before(end); number++ {
		running.Add(1)
		go func(kind int) {
			defer running.Done()
			sent := time.Now()
			if kind == 0 {
				_, err := connections[kind].Get(ctx, key(0))
				check(err)
			} else {
				list(connections[kind], 10)
			}
			taken := time.Since(sent)
			lock.Lock()
			defer lock.Unlock()
			times[kind] = append(times[kind], taken)
		}(number % 2)
		time.Sleep(10 * time.Millisecond)
	}
	running.Wait()
	return result{"get_us": percentiles(times[0])["p50_us"], "list_us": percentiles(times[1])["p50_us"]}
}

// Each connection watches one of the last keys from the first revision. Returns the CPU time that the leader uses until
// all have their event.
func resume(connections []*etcd.Client) result {
	var waiting sync.WaitGroup
	before := threadTimes()
	for watcher, connection := range connections {
		waiting.Add(1)
		go func(connection *etcd.Client, key string) {
			defer waiting.Done()
			if reply := <-connection.Watch(ctx, key, etcd.WithRev(1)); len(reply.Events) != 1 {
				log.Fatal("a watch did not get its event: ", reply.Err())
			}
		}(connection, key(keys-1-watcher))
	}
	waiting.Wait()
	row := result{}
	for name, used := range threadTimes() {
		row["cpu_us"] += used - before[name]
	}
	return row
}
