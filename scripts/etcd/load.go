// Measures a cluster through etcd's own Go client, and prints one line of JSON. compare.py calls it.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/clientv3"
)

const keys = 10000

var (
	workload  = flag.String("workload", "writes", "fill, writes, reads, watchers or failover")
	endpoints = flag.String("endpoints", "", "all members with commas; the leader is the first")
	pids      = flag.String("pids", "", "their processes, in the same order")
	clients   = flag.Int("clients", 1, "the number of clients or watchers")
	duration  = flag.Duration("duration", time.Second, "the time to measure, after a fifth of it as a warm-up")
	user      = flag.String("user", "", "the user of all clients, whose password is its name")
	logins    = flag.Int("logins", 0, "the number of further clients that do nothing but log in")
	value     = strings.Repeat("v", 256)
	ctx       = context.Background()
)

type result map[string]float64

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func key(number int) string { return fmt.Sprintf("key-%012d", number) }

// Returns connections that have answered a request, spread evenly over the addresses.
func connect(count int, addresses []string) (connections []*etcd.Client) {
	for len(connections) < count {
		address := addresses[len(connections)%len(addresses)]
		connection, err := etcd.New(etcd.Config{Endpoints: []string{address}, Username: *user, Password: *user})
		check(err)
		_, err = connection.Get(ctx, "none")
		check(err)
		connections = append(connections, connection)
	}
	return connections
}

// Returns the processor time that all members have used, in microseconds.
func processorTime() (total float64) {
	for _, pid := range strings.Split(*pids, ",") {
		data, err := os.ReadFile("/proc/" + pid + "/stat")
		check(err)
		var user, system float64
		fields := strings.Fields(string(data[strings.LastIndex(string(data), ")")+1:]))
		_, err = fmt.Sscan(fields[11]+" "+fields[12], &user, &system)
		check(err)
		total += (user + system) * 10000
	}
	return total
}

func percentiles(times []time.Duration) result {
	if len(times) == 0 {
		log.Fatal("no call was answered in time")
	}
	sort.Slice(times, func(a, b int) bool { return times[a] < times[b] })
	at := func(percent int) float64 { return float64(times[(len(times)-1)*percent/100].Microseconds()) }
	return result{"p50_us": at(50), "p99_us": at(99)}
}

// Writes each key once, so that every read finds a value.
func fill(leader *etcd.Client) result {
	for first := 0; first < keys; first += 100 {
		var puts []etcd.Op
		for number := first; number < first+100; number++ {
			puts = append(puts, etcd.OpPut(key(number), value))
		}
		_, err := leader.Txn(ctx).Then(puts...).Commit()
		check(err)
	}
	return result{}
}

// Each client sends its next call when it has the answer to the last one. Any error ends the program.
func calls(connections []*etcd.Client) result {
	start := time.Now().Add(*duration / 5)
	end := start.Add(*duration)
	var all []time.Duration
	var lock sync.Mutex
	var running sync.WaitGroup
	for client := 0; client < *clients; client++ {
		running.Add(1)
		go func(connection *etcd.Client, random *rand.Rand) {
			defer running.Done()
			var times []time.Duration
			for sent := time.Now(); sent.Before(end); sent = time.Now() {
				if *workload == "writes" {
					_, err := connection.Put(ctx, key(random.Intn(keys)), value)
					check(err)
				} else if reply, err := connection.Get(ctx, key(random.Intn(keys))); err != nil || len(reply.Kvs) != 1 {
					log.Fatal("a read did not find its key: ", err)
				}
				if now := time.Now(); now.After(start) && now.Before(end) {
					times = append(times, now.Sub(sent))
				}
			}
			lock.Lock()
			defer lock.Unlock()
			all = append(all, times...)
		}(connections[client%len(connections)], rand.New(rand.NewSource(int64(client))))
	}
	time.Sleep(time.Until(start))
	before := processorTime()
	time.Sleep(time.Until(end))
	used := processorTime() - before
	running.Wait()
	row := percentiles(all)
	row["ops_s"], row["cpu_us"] = float64(len(all))/duration.Seconds(), used/float64(len(all))
	return row
}

// Logs in until the program ends, every second time with a wrong password, and counts the passwords that were checked.
// After any other answer, such as "too many requests", it waits as etcd's client does before a retry.
func logIn(address string, checked *int64) {
	client := http.Client{Transport: &http.Transport{}}
	for attempt := 0; ; attempt++ {
		body := fmt.Sprintf(`{"name":%q,"password":%q}`, *user, []string{*user, "wrong"}[attempt%2])
		reply, err := client.Post("http://"+address+"/v3/auth/authenticate", "application/json", strings.NewReader(body))
		check(err)
		text, err := io.ReadAll(reply.Body)
		check(err)
		reply.Body.Close()
		if reply.StatusCode == http.StatusOK || strings.Contains(string(text), "authentication failed") {
			atomic.AddInt64(checked, 1)
		} else {
			time.Sleep(25 * time.Millisecond)
		}
	}
}

// Measures the time from sending a put until the last watcher has its event.
func watchers(leader *etcd.Client, connections []*etcd.Client) result {
	var waiting sync.WaitGroup
	waiting.Add(*clients)
	for watcher := 0; watcher < *clients; watcher++ {
		go func(connection *etcd.Client) {
			for reply := range connection.Watch(ctx, "watched", etcd.WithCreatedNotify()) {
				check(reply.Err())
				waiting.Done()
			}
		}(connections[watcher%len(connections)])
	}
	waiting.Wait()
	var times []time.Duration
	for end := time.Now().Add(*duration); time.Now().Before(end); {
		waiting.Add(*clients)
		sent := time.Now()
		_, err := leader.Put(ctx, "watched", value)
		check(err)
		waiting.Wait()
		times = append(times, time.Since(sent))
	}
	return percentiles(times)
}

// Kills the leader, and measures the time until a put succeeds. A new put begins every 10 ms, so that the result does
// not depend on when a server gives up an older one.
func failover(survivors []*etcd.Client) result {
	var leader int
	_, err := fmt.Sscanf(*pids, "%d", &leader)
	check(err)
	check(syscall.Kill(leader, syscall.SIGKILL))
	killed, succeeded := time.Now(), make(chan time.Duration)
	for attempt := 0; ; attempt++ {
		go func(connection *etcd.Client) {
			if _, err := connection.Put(ctx, "after", value); err == nil {
				succeeded <- time.Since(killed)
			}
		}(survivors[attempt%len(survivors)])
		select {
		case taken := <-succeeded:
			return percentiles([]time.Duration{taken})
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func main() {
	flag.Parse()
	time.AfterFunc(*duration+2*time.Minute, func() { log.Fatal("the cluster did not answer in time") })
	members := strings.Split(*endpoints, ",")
	var row result
	switch *workload {
	case "fill":
		row = fill(connect(1, members[:1])[0])
	case "writes", "reads":
		connections := connect(8, members[:1])
		var checked int64
		began := time.Now()
		for client := 0; client < *logins; client++ {
			go logIn(members[0], &checked)
		}
		row = calls(connections)
		if *logins > 0 {
			row["logins_s"] = float64(atomic.LoadInt64(&checked)) / time.Since(began).Seconds()
		}
	case "watchers":
		row = watchers(connect(1, members[:1])[0], connect(100, members))
	case "failover":
		row = failover(connect(len(members)-1, members[1:]))
	default:
		log.Fatal("unknown workload ", *workload)
	}
	check(json.NewEncoder(os.Stdout).Encode(row))
}
