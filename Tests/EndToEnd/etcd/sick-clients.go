// The clients of sick.py. They write, read, watch and hold locks, with etcd's client and through kube-apiserver.
//
// usage: sick-clients KUBERNETES TOKEN ENDPOINTS [AUTHORITIES CERTIFICATE KEY]
//
// It prints "ready", and takes a line of input as the start of the fault. It fails if a lock is lost at any time, or if
// a call fails or a watch is silent after the grace period.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const (
	grace = 10 * time.Second
	// The time for a call, and for an event to reach its watch.
	timeout = 5 * time.Second
	// Each stream goes to a random member. With this number of clients, some almost always use the sick one.
	etcdClients = 12
)

// The API server has one watch at the store for each of these.
var resources = []string{"configmaps", "secrets", "serviceaccounts", "endpoints", "limitranges", "resourcequotas"}

var isJudging atomic.Bool
var calls, toleratedCalls, failedCalls, silentWatches, lostLocks atomic.Int64

// report counts a problem, and prints the first few of its kind.
func report(count *atomic.Int64, format string, arguments ...any) {
	if count.Add(1) <= 3 {
		log.Printf(format, arguments...)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// A series is a writer of rising numbers, and a watch that must see them.
type series struct {
	name          string
	written, seen atomic.Int64
}

func (s *series) see(text string) {
	number, _ := strconv.ParseInt(text, 10, 64)
	s.seen.Store(max(number, s.seen.Load()))
}

func (s *series) run(writeAndRead func(context.Context, string) error) {
	for number := int64(1); ; number++ {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := writeAndRead(ctx, fmt.Sprint(number))
		cancel()
		calls.Add(1)
		if err == nil {
			s.written.Store(number)
		} else if isJudging.Load() {
			report(&failedCalls, "a call of %s failed: %v", s.name, err)
		} else {
			toleratedCalls.Add(1)
		}
		time.Sleep(500 * time.Millisecond)
	}
}

// useEtcd starts a client. The function that it returns checks that the client still has its lock.
func useEtcd(config clientv3.Config, id int) (*series, func()) {
	s := &series{name: fmt.Sprint("client-", id)}
	client := must(clientv3.New(config))
	// Streams that begin before all connections are up would all go to the first one.
	time.Sleep(200 * time.Millisecond)
	ctx := context.Background()
	if id%2 == 0 {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	session := must(concurrency.NewSession(client, concurrency.WithTTL(10), concurrency.WithContext(ctx)))
	lock := concurrency.NewMutex(session, "locks/"+s.name)
	must(lock, lock.Lock(ctx))
	go func() {
		for reply := range client.Watch(ctx, s.name) {
			for _, event := range reply.Events {
				s.see(string(event.Kv.Value))
			}
		}
		log.Printf("the watch of %s has ended", s.name)
	}()
	go s.run(func(ctx context.Context, number string) error {
		_, err := client.Put(ctx, s.name, number)
		if err == nil {
			_, err = client.Get(ctx, s.name)
		}
		return err
	})
	return s, func() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		select {
		case <-session.Done():
			report(&lostLocks, "the session of %s has ended", s.name)
		default:
			if reply, err := client.Txn(ctx).If(lock.IsOwner()).Commit(); err != nil {
				report(&failedCalls, "%s cannot check its lock: %v", s.name, err)
			} else if !reply.Succeeded {
				report(&lostLocks, "%s has lost its lock", s.name)
			}
		}
	}
}

func useKubernetes(server, token, resource string) *series {
	s := &series{name: "Kubernetes' " + resource}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	// send makes a request, and passes the events in its reply to the series.
	send := func(ctx context.Context, method, suffix, body string) error {
		url := server + "/api/v1/namespaces/default/" + resource + suffix
		request := must(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body)))
		request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		reply, err := client.Do(request)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		if reply.StatusCode >= 300 {
			text, _ := io.ReadAll(reply.Body)
			return fmt.Errorf("%s: %s", reply.Status, text)
		}
		for decoder := json.NewDecoder(reply.Body); decoder.More(); {
			var event struct {
				Object struct{ Metadata struct{ Name string } }
			}
			if err := decoder.Decode(&event); err != nil {
				return err
			}
			if name := event.Object.Metadata.Name; name != "" {
				s.see(name)
			}
		}
		return nil
	}
	go func() {
		// Clients of Kubernetes repeat a watch that ends. This one reads only the cache that the store's watch fills.
		for ; ; time.Sleep(time.Second) {
			send(context.Background(), "GET", "?watch=true&resourceVersion=0", "")
		}
	}()
	go s.run(func(ctx context.Context, number string) error {
		if err := send(ctx, "POST", "", `{"metadata":{"name":"`+number+`"}}`); err != nil {
			return err
		}
		return send(ctx, "GET", "/"+number, "")
	})
	return s
}

func main() {
	config := clientv3.Config{Endpoints: strings.Split(os.Args[3], ","), Logger: zap.NewNop()}
	if files := os.Args[4:]; len(files) == 3 {
		certificate := must(tls.LoadX509KeyPair(files[1], files[2]))
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{certificate}}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(files[0])))
	}
	start := time.AfterFunc(time.Minute, func() { log.Fatal("not all clients have a lock and an event after a minute") })
	var all []*series
	var lockChecks []func()
	for id := range etcdClients {
		s, check := useEtcd(config, id)
		all = append(all, s)
		lockChecks = append(lockChecks, check)
	}
	for _, resource := range resources {
		all = append(all, useKubernetes(os.Args[1], os.Args[2], resource))
	}
	for slices.ContainsFunc(all, func(s *series) bool { return s.seen.Load() == 0 }) {
		time.Sleep(100 * time.Millisecond)
	}
	start.Stop()
	fmt.Println("ready")
	must(fmt.Scanln(new(string)))

	time.Sleep(grace)
	isJudging.Store(true)
	// Together longer than a lease lasts.
	for range 3 {
		var written []int64
		for _, s := range all {
			written = append(written, s.written.Load())
		}
		time.Sleep(timeout)
		for index, s := range all {
			if seen := s.seen.Load(); seen < written[index] {
				report(&silentWatches, "the watch of %s is silent: it has write %d of %d", s.name, seen, written[index])
			}
		}
	}
	for _, check := range lockChecks {
		check()
	}
	fmt.Printf("of %d calls, %d failed in the first %v and %d later; a watch was silent %d times; %d locks were lost\n",
		calls.Load(), toleratedCalls.Load(), grace, failedCalls.Load(), silentWatches.Load(), lostLocks.Load())
	if failedCalls.Load()+silentWatches.Load()+lostLocks.Load() > 0 {
		os.Exit(1)
	}
}
