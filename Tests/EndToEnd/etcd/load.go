// Measures a cluster through etcd's own Go client, and prints lines of JSON. The scripts beside it call it.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	etcd "go.etcd.io/etcd/clientv3"
)

var (
	workload  = flag.String("workload", "writes", "fill, writes, reads, kubernetes, soak, watchers, failover, lists, hashes, probes or resume")
	endpoints = flag.String("endpoints", "", "all members with commas; the leader is the first")
	pids      = flag.String("pids", "", "their processes, in the same order")
	clients   = flag.Int("clients", 1, "the number of clients or watchers")
	duration  = flag.Duration("duration", time.Second, "the time to measure, after a fifth of it as a warm-up")
	user      = flag.String("user", "", "the user of all clients, whose password is its name")
	logins    = flag.Int("logins", 0, "the number of further clients that do nothing but log in")
	bare      = flag.Int("bare", 0, "send writes or reads without etcd's client, on this number of connections")
	rate      = flag.Int("rate", 0, "the calls in a second of all clients together; 0 for as many as possible")
	size      = flag.Int("size", 256, "the bytes of a value")
	keys      int
	value     string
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

// Returns the CPU time that all members have used, in microseconds.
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

// Returns the microseconds that each thread of the leader has used, by "thread ID NAME".
func threadTimes() result {
	times := result{}
	tasks, _ := filepath.Glob("/proc/" + strings.Split(*pids, ",")[0] + "/task/*")
	for _, task := range tasks {
		name, _ := os.ReadFile(task + "/comm")
		data, _ := os.ReadFile(task + "/schedstat")
		var used float64
		if _, err := fmt.Sscan(string(data), &used); err == nil {
			times["thread "+filepath.Base(task)+" "+strings.TrimSpace(string(name))] = used / 1000
		}
	}
	return times
}

func percentiles(times []time.Duration) result {
	if len(times) == 0 {
		log.Fatal("no call was answered in time")
	}
	sort.Slice(times, func(a, b int) bool { return times[a] < times[b] })
	at := func(permille int) float64 { return float64(times[(len(times)-1)*permille/1000].Microseconds()) }
	return result{"p50_us": at(500), "p99_us": at(990), "p999_us": at(999)}
}

// Writes each key once, so that every read finds a value. Returns the revision of each.
func fill(leader *etcd.Client, key func(int) string, value string) (revisions []int64) {
	for first := 0; first < keys; first += 100 {
		var puts []etcd.Op
		for number := first; number < first+100; number++ {
			puts = append(puts, etcd.OpPut(key(number), value))
		}
		reply, err := leader.Txn(ctx).Then(puts...).Commit()
		check(err)
		for range puts {
			revisions = append(revisions, reply.Header.Revision)
		}
	}
	return revisions
}

// Records that a call has been answered, and returns whether another one should follow.
type recorder func(sent time.Time) bool

// Runs some senders of calls at once, and returns the rate, the latency and the cost of a call.
func measure(senders int, send func(sender int, random *rand.Rand, record recorder)) result {
	start := time.Now().Add(*duration / 5)
	end := start.Add(*duration)
	var all []time.Duration
	var lock sync.Mutex
	var running sync.WaitGroup
	for sender := 0; sender < senders; sender++ {
		running.Add(1)
		go func(sender int) {
			defer running.Done()
			var times []time.Duration
			send(sender, rand.New(rand.NewSource(int64(sender))), func(sent time.Time) bool {
				now := time.Now()
				if now.After(start) && now.Before(end) {
					times = append(times, now.Sub(sent))
				}
				return now.Before(end)
			})
			lock.Lock()
			defer lock.Unlock()
			all = append(all, times...)
		}(sender)
	}
	time.Sleep(time.Until(start))
	before, threadsBefore := processorTime(), threadTimes()
	time.Sleep(time.Until(end))
	used, threads := processorTime()-before, threadTimes()
	running.Wait()
	row := percentiles(all)
	row["ops_s"], row["cpu_us"] = float64(len(all))/duration.Seconds(), used/float64(len(all))
	for name, used := range threads {
		row[name] = (used - threadsBefore[name]) / float64(len(all))
	}
	return row
}

// Returns a function that waits for a client's next turn at -rate, and returns its planned time. Latency counts from
// that time, so that a stall also shows in the calls that it has delayed.
func schedule(client int) func() time.Time {
	if *rate == 0 {
		return time.Now
	}
	step := time.Second / time.Duration(*rate)
	planned := time.Now().Add(step * time.Duration(client-*clients))
	return func() time.Time {
		planned = planned.Add(step * time.Duration(*clients))
		time.Sleep(time.Until(planned))
		return planned
	}
}

// Each client sends its next call when it has the answer to the last one. Any error ends the program.
func calls(connections []*etcd.Client) result {
	return measure(*clients, func(client int, random *rand.Rand, record recorder) {
		connection := connections[client%len(connections)]
		nextTurn := schedule(client)
		for goesOn := true; goesOn; {
			sent := nextTurn()
			if *workload == "writes" {
				_, err := connection.Put(ctx, key(random.Intn(keys)), value)
				check(err)
			} else if reply, err := connection.Get(ctx, key(random.Intn(keys))); err != nil || len(reply.Kvs) != 1 {
				log.Fatal("a read did not find its key: ", err)
			}
			goesOn = record(sent)
		}
	})
}

// Sends the calls of one connection as frames that it makes itself, and so leaves nearly all CPU time to the servers.
func bareCalls(address string, random *rand.Rand, record recorder) {
	const data, headers, settings, ping, goAway, windowUpdate = 0, 1, 4, 6, 7, 8
	socket, err := net.Dial("tcp", address)
	check(err)
	defer socket.Close()
	in, out := bufio.NewReaderSize(socket, 1<<16), bufio.NewWriterSize(socket, 1<<16)
	number := func(n int) string { return string([]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}) }
	frame := func(kind, flags byte, stream int, body string) {
		out.WriteString(number(len(body))[1:] + string([]byte{kind, flags}) + number(stream))
		out.WriteString(body)
	}
	method, rest, shortestReply := "Range", "", len(value)
	if *workload == "writes" {
		method, rest, shortestReply = "Put", string(binary.AppendUvarint([]byte{0x12}, uint64(len(value))))+value, 5
	}
	block := "\x83\x86"
	for _, header := range [][2]string{{":path", "/etcdserverpb.KV/" + method}, {":authority", "localhost"},
		{"content-type", "application/grpc"}, {"user-agent", "load"}, {"te", "trailers"}} {
		block += fmt.Sprintf("\x40%c%s%c%s", len(header[0]), header[0], len(header[1]), header[1])
	}
	out.WriteString("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
	frame(settings, 0, 0, "")
	frame(windowUpdate, 0, 0, number(1<<31-1<<16))

	sent, received, buffer := map[int]time.Time{}, map[int]int{}, make([]byte, 9+1<<14)
	read := func(bytes []byte) []byte {
		if in.Buffered() < len(bytes) {
			check(out.Flush())
		}
		_, err := io.ReadFull(in, bytes)
		check(err)
		return bytes
	}
	hasSettings := false
	for next, window, goesOn := 1, 65535, true; goesOn || len(sent) > 0; {
		for ; hasSettings && goesOn && len(sent)**bare < *clients && window > len(value)+100; next += 2 {
			request := "\x0a\x10" + key(random.Intn(keys)) + rest
			frame(headers, 4, next, block)
			frame(data, 1, next, "\x00"+number(len(request))+request)
			block = "\x83\x86\xc2\xc1\xc0\xbf\xbe" // The headers are in the table of HPACK now.
			window -= 5 + len(request)
			sent[next] = time.Now()
		}
		head := read(buffer[:9])
		body := read(buffer[9:][:binary.BigEndian.Uint32(head)>>8])
		switch kind, isEnd, stream := head[3], head[4]&1 == 1, int(binary.BigEndian.Uint32(head[5:])); {
		case kind == data:
			received[stream] += len(body)
		case kind == headers && isEnd && received[stream] >= shortestReply:
			goesOn = record(sent[stream])
			delete(sent, stream)
			delete(received, stream)
		case kind == headers && isEnd, kind == goAway:
			log.Fatalf("the server has refused a call, with the frame %x %q", head, body)
		case kind == settings && !isEnd:
			frame(settings, 1, 0, "")
			hasSettings = true
		case kind == ping && !isEnd:
			frame(ping, 1, 0, string(body))
		case kind == windowUpdate && stream == 0:
			window += int(binary.BigEndian.Uint32(body))
		}
	}
}

var object = strings.Repeat("o", 2048)

func kindPrefix(kind int) string  { return fmt.Sprintf("/registry/%02d/", kind) }
func objectKey(number int) string { return fmt.Sprint(kindPrefix(number%100), number) }

// Updates objects of 2 KiB by transactions that compare their revision, as Kubernetes does. Each of 100 kinds of objects
// has a watcher with previous values, which must get all events.
func kubernetes(writers, watching []*etcd.Client) result {
	revisions := fill(writers[0], objectKey, object)
	var unseen int64
	for kind := 0; kind < 100; kind++ {
		connection := watching[kind%len(watching)]
		_, err := connection.Get(ctx, "none") // Its member has all objects after this.
		check(err)
		replies := connection.Watch(ctx, kindPrefix(kind),
			etcd.WithPrefix(), etcd.WithPrevKV(), etcd.WithCreatedNotify())
		<-replies
		go func() {
			for reply := range replies {
				check(reply.Err())
				atomic.AddInt64(&unseen, -int64(len(reply.Events)))
			}
		}()
	}
	row := measure(*clients, func(client int, random *rand.Rand, record recorder) {
		for goesOn := true; goesOn; {
			// Each object has one writer.
			number, sent := client+*clients*random.Intn(keys / *clients), time.Now()
			key := objectKey(number)
			reply, err := writers[client%len(writers)].Txn(ctx).If(etcd.Compare(etcd.ModRevision(key), "=", revisions[number])).
				Then(etcd.OpPut(key, object)).Else(etcd.OpGet(key)).Commit()
			if err != nil || !reply.Succeeded {
				log.Fatal("an update has failed: ", err)
			}
			revisions[number] = reply.Header.Revision
			atomic.AddInt64(&unseen, 1)
			goesOn = record(sent)
		}
	})
	ended := time.Now()
	for atomic.LoadInt64(&unseen) > 0 {
		time.Sleep(time.Millisecond)
	}
	row["lag_ms"] = float64(time.Since(ended).Milliseconds())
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
// not depend on when a server gives up an older one. Also reports whether the first put succeeds by itself within 5 s,
// which is the timeout of etcdctl.
func failover(survivors []*etcd.Client) result {
	var leader int
	_, err := fmt.Sscanf(*pids, "%d", &leader)
	check(err)
	check(syscall.Kill(leader, syscall.SIGKILL))
	killed, succeeded := time.Now(), make(chan time.Duration)
	first := make(chan error)
	go func() {
		limited, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := survivors[0].Put(limited, "first", value)
		first <- err
	}()
	for attempt := 0; ; attempt++ {
		go func(connection *etcd.Client) {
			if _, err := connection.Put(ctx, "after", value); err == nil {
				succeeded <- time.Since(killed)
			}
		}(survivors[attempt%len(survivors)])
		select {
		case taken := <-succeeded:
			row := percentiles([]time.Duration{taken})
			row["first_succeeded"] = 0
			if <-first == nil {
				row["first_succeeded"] = 1
			}
			return row
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func main() {
	flag.IntVar(&keys, "keys", 10000, "the number of keys; a multiple of 100")
	flag.Parse()
	value = strings.Repeat("v", *size)
	time.AfterFunc(*duration*6/5+2*time.Minute, func() { log.Fatal("the cluster did not answer in time") })
	members := strings.Split(*endpoints, ",")
	var row result
	switch *workload {
	case "fill":
		fill(connect(1, members[:1])[0], key, value)
	case "writes", "reads":
		if *bare > 0 {
			row = measure(*bare, func(_ int, random *rand.Rand, record recorder) { bareCalls(members[0], random, record) })
			break
		}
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
	case "kubernetes":
		row = kubernetes(connect(8, members[:1]), connect(9, members))
	case "soak":
		soak(members)
		return
	case "watchers":
		row = watchers(connect(1, members[:1])[0], connect(100, members))
	case "failover":
		row = failover(connect(len(members)-1, members[1:]))
	case "lists", "hashes":
		longReads(connect(*clients, members[:1]))
	case "probes":
		row = probes(connect(2, members[:1]))
	case "resume":
		row = resume(connect(*clients, members[:1]))
	default:
		log.Fatal("unknown workload ", *workload)
	}
	check(json.NewEncoder(os.Stdout).Encode(row))
}
