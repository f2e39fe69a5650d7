#!/usr/bin/env python3
"""Runs many clients through the gateways of all members, while nodes are killed, frozen and cut off. Then checks:

- Calls are linearizable. Their revisions give the order: each reply fits the state at its revision, and no call has a
  lower revision than one that any client had seen before it began.
- Each watch has all events, in order, once, and never a part of a revision. No progress reply comes before its events.
- No lease ends before its time has passed since its last acknowledged renewal was sent. Each one ends.
"""
import argparse, bisect, collections, itertools, queue, random, re, signal, threading, time, traceback
import grpc
from api import METHODS, Refused, connect, decode, encode
from cluster import NODES, EtcdCluster, background
from lib.checks import require

KEYS = [b"key/%d" % number for number in range(6)]
ALL = {"key": b"\0", "range_end": b"\0"}
SPANS = [ALL, {"key": KEYS[0]}, {"key": KEYS[1], "range_end": KEYS[4]}]
TTL = 2
DRIFT = 0.01  # Nodes estimate the log's time with clocks that may differ a little.
# After these errors, a write must never be applied. After others it may be.
REJECTED = re.compile(r"etcdserver: (no leader|too many requests|requested lease not found)"
                      r"|.* is the leader, but accepts no commands from")
Call = collections.namedtuple("Call", "start end method request reply error")
now = time.monotonic


def covers(span, key):
    end = span.get("range_end")
    return key == span["key"] if not end else key >= span["key"] and (end == b"\0" or key < end)


# MARK: Clients

class Clients:
    """Records what the clients of some members see. A member is a pair of addresses: for JSON, and for gRPC."""

    def __init__(self, members, serializable):
        self.members, self.serializable = members, serializable
        self.calls, self.watches, self.numbers = [], [], itertools.count(1)
        self.stop, self.last = threading.Event(), None  # `last` is the revision at which watches may end.

    def connect(self, number, timeout=1.5):
        json, binary = self.members[number % len(self.members)]
        return connect(f"http://{json}" if number % 2 else f"grpc://{binary}", timeout)

    def call(self, client, method, request):
        start, reply, error = now(), None, None
        try:
            reply = client.call(method, request)
        except Refused as refusal:
            error = refusal.args[1]
        self.calls.append(Call(start, now(), method, request, reply, error))
        time.sleep(random.uniform(0, 0.1 if error else 0.03))
        return reply

    def put(self, key): return {"key": key, "value": b"%d" % next(self.numbers)}

    def write(self, number):
        client, known = self.connect(number), {}
        while not self.stop.is_set():
            key, other = random.sample(KEYS, 2)
            swap = {"compare": [{"key": key, "target": "MOD", "mod_revision": known.get(key, 0)}],
                    "success": [{"request_put": self.put(key)}, {"request_put": self.put(other)}]}
            method, request = random.choice([
                ("Put", self.put(key)), ("Txn", swap), ("Txn", swap), ("DeleteRange", {"key": key}), ("Range", ALL)])
            reply = self.call(client, method, request)
            if reply and method == "Range":
                known = {item["key"]: item["mod_revision"] for item in reply.get("kvs", [])}

    def read(self, number):
        """Only reads, so that it keeps asking a node at which writes wait."""
        client = self.connect(number, 0.5)
        while not self.stop.is_set():
            self.call(client, "Range", {**random.choice(SPANS), "serializable": self.serializable})

    def hold_leases(self, number):
        clients = [self.connect(number + offset, 0.7) for offset in NODES]
        while not self.stop.is_set():
            lease = next(self.numbers)
            if self.call(random.choice(clients), "LeaseGrant", {"ID": lease, "TTL": TTL}):
                self.call(random.choice(clients), "Put", {**self.put(b"lease/%d" % lease), "lease": lease})
                for _ in range(random.randrange(4)):
                    self.stop.wait(random.uniform(0, TTL * 0.8))
                    self.call(random.choice(clients), "LeaseKeepAlive", {"ID": lease})

    def stream(self, number, span, start, seconds):
        """Yields the replies of a watch, and asks for progress all the time."""
        requests = queue.Queue()
        requests.put(encode("Watch", {"create_request": {**span, "start_revision": start}}))

        def send():
            while True:
                try:
                    if not (request := requests.get(timeout=0.05)):
                        return
                    yield request
                except queue.Empty:
                    yield encode("Watch", {"progress_request": {}})
        with connect("grpc://" + self.members[number % len(self.members)][1]).channel as channel:
            try:
                for data in channel.stream_stream(METHODS["Watch"].path)(send(), timeout=seconds):
                    if not (reply := decode("WatchReply", data)).get("created") or reply.get("canceled"):
                        yield reply
            except grpc.RpcError:
                time.sleep(0.1)
            finally:
                requests.put(None)

    def watch(self, number):
        """Goes on at another member after an error or some seconds, as clients do: after the last revision it has."""
        span, replies, position = SPANS[number % len(SPANS)], [], 1
        self.watches.append((span, replies))
        while not self.last or position < self.last:
            for reply in self.stream(random.choice(NODES), span, position + 1, random.uniform(1, 6)):
                replies.append((now(), reply))
                position = max(position, reached(reply))
                if reply.get("canceled") or self.last and position >= self.last:
                    return

    def history(self, number):
        """Returns the events of each revision, as one member reports them after the run."""
        revisions = collections.defaultdict(list)
        for reply in self.stream(number, ALL, 1, 60):
            for event in reply.get("events", []):
                revisions[event["kv"]["mod_revision"]].append(event)
            if self.last in revisions:
                return revisions
        require(False, otherwise=f"member {number + 1} did not report all revisions up to {self.last}")

    def finish(self):
        """Waits for the end of all leases, and makes a last revision. Returns the history."""
        client, end = self.connect(0, 10), now() + 30
        while (reply := self.call(client, "LeaseLeases", {})) is None or reply.get("leases"):
            require(now() < end, otherwise="a lease did not end", evidence=[reply])
        while not (reply := self.call(client, "Put", self.put(b"end"))):
            require(now() < end + 30, otherwise="the cluster takes no writes after the faults", evidence=[self.calls[-1]])
        self.last = reply["header"]["revision"]
        histories = [self.history(number) for number in range(len(self.members))]
        require(all(other == histories[0] for other in histories), otherwise="members have different histories")
        return histories[0]


def reached(reply):
    return reply["events"][-1]["kv"]["mod_revision"] if reply.get("events") else reply["header"].get("revision", 0)


# MARK: Faults

def disturb(cluster, end, tally):
    kinds = itertools.cycle(["isolate", "kill", "freeze", "one way", "one link", "kill all"])
    while now() < end:
        time.sleep(random.uniform(0.5, 1.5))
        kind, node = next(kinds), cluster.leader() if random.random() < 0.75 else random.choice(NODES)
        outgoing = [(node, other) for other in NODES if other != node]
        incoming = [link[::-1] for link in outgoing]
        killed = {"kill": [node], "kill all": NODES}.get(kind, [])
        cluster.cut = set({"isolate": outgoing + incoming, "one way": random.choice([outgoing, incoming]),
                           "one link": [outgoing[0], incoming[0]]}.get(kind, []))
        for victim in killed:
            require(cluster.processes[victim].poll() is None, otherwise=f"node {victim + 1} has ended by itself")
            cluster.kill(victim)
        if kind == "freeze":
            cluster.processes[node].send_signal(signal.SIGSTOP)
        time.sleep(random.uniform(0.5, 2 * TTL))
        cluster.cut = set()
        for victim in killed:
            cluster.start(victim)
        cluster.processes[node].send_signal(signal.SIGCONT)
        tally["faults"] += 1
    cluster.leader()


# MARK: Checks

class Checker:
    def __init__(self, clients, history):
        self.clients, self.history, self.tally = clients, history, collections.Counter()
        require(sorted(history) == list(range(2, max(history) + 1)), otherwise="the history lacks a revision")
        self.states, self.written = {1: {}}, {}  # All items at each revision; the revision of each value.
        for revision, events in sorted(history.items()):
            state = self.states[revision] = dict(self.states[revision - 1])
            for event in events:
                item = event["kv"]
                if event.get("type") == "DELETE":
                    require(state.pop(item["key"], None), otherwise="a missing key was deleted", evidence=[event])
                else:
                    require(item["value"] not in self.written, otherwise="a write was applied twice", evidence=[event])
                    state[item["key"]], self.written[item["value"]] = item, revision
        seen = [(call.end, call.reply["header"]["revision"]) for call in clients.calls if call.reply]
        seen += [(when, reached(reply)) for _, replies in clients.watches for when, reply in replies]
        seen = [(0, 1)] + sorted(seen)
        # At times[n], some client had seen the revision highest[n].
        self.times, self.highest = [when for when, _ in seen], list(itertools.accumulate((r for _, r in seen), max))

    def check_calls(self):
        deleted = set()
        for call in (call for call in self.clients.calls if not call.method.startswith("Lease")):
            request, reply = call.request, call.reply
            known = self.highest[bisect.bisect_left(self.times, call.start) - 1]
            puts = [request] if call.method == "Put" else [op["request_put"] for op in request.get("success", [])]
            applied = puts and self.written.pop(puts[0]["value"], None)
            for put in puts[1:]:
                require(self.written.pop(put["value"], None) == applied,
                        otherwise="a transaction was not atomic", evidence=[call])
            if applied:
                require(not REJECTED.match(call.error or ""), otherwise="a rejected write was applied", evidence=[call])
                require(applied > known,
                        otherwise=f"a write is older than revision {known}, which was seen before", evidence=[call])
                require(self.holds(request, applied - 1), otherwise="a transaction ignored its comparison", evidence=[call])
                require([event["kv"]["key"] for event in self.history[applied]] == [put["key"] for put in puts],
                        otherwise="a revision has other changes than its write", evidence=[call, self.history[applied]])
            self.tally["calls" if reply else "failed calls"] += 1
            if not reply:
                continue
            revision = reply["header"]["revision"]
            require(revision in self.states, otherwise="a reply has a revision that does not exist", evidence=[call])
            require(revision >= known, otherwise=f"a reply is stale: revision {known} was seen before", evidence=[call])
            if call.method == "Put" or reply.get("succeeded"):
                require(applied == revision, otherwise="an acknowledged write is lost", evidence=[call])
            elif call.method == "Txn":
                require(not applied and not self.holds(request, revision),
                        otherwise="a transaction failed wrongly", evidence=[call])
            elif call.method == "Range":
                items = [item for key, item in sorted(self.states[revision].items()) if covers(request, key)]
                require(reply.get("kvs", []) == items,
                        otherwise="a read differs from the state at its revision", evidence=[call, items])
            elif reply.get("deleted"):
                event = {"type": "DELETE", "kv": {"key": request["key"], "mod_revision": revision}}
                is_new = revision > known and revision not in deleted
                require(is_new and self.history[revision] == [event], otherwise="an acknowledged delete is lost", evidence=[call])
                deleted.add(revision)
            else:
                require(request["key"] not in self.states[revision], otherwise="a delete missed its key", evidence=[call])
        require(not self.written, otherwise="the history has values that no client has written", evidence=[self.written])

    def holds(self, request, revision):
        return all(self.states[revision].get(compare["key"], {}).get("mod_revision", 0) == compare["mod_revision"]
                   for compare in request.get("compare", []))

    def check_watches(self):
        for span, replies in self.clients.watches:
            position = 1
            for _, reply in replies:
                require(not reply.get("canceled"), otherwise="a watch was cancelled", evidence=[reply])
                due = [event for revision in range(position + 1, reached(reply) + 1)
                       for event in self.history.get(revision, []) if covers(span, event["kv"]["key"])]
                if events := reply.get("events"):
                    require(events == due,
                            otherwise="a watch has a gap, a repetition, or a part of a revision", evidence=[span, reply, due])
                else:
                    require(not due, otherwise="a progress reply is early", evidence=[span, reply, due])
                self.tally["events" if events else "progress replies"] += len(events or [reply])
                position = max(position, reached(reply))

    def check_leases(self):
        promised, gone = collections.defaultdict(float), {}  # For each lease: its earliest end; when it was missed.
        for revision, events in self.history.items():
            if events[0].get("type") == "DELETE" and (key := events[0]["kv"]["key"]).startswith(b"lease/"):
                gone[int(key[6:])] = self.times[bisect.bisect_left(self.highest, revision)]
        for call in self.clients.calls:
            if call.reply and call.method in ("LeaseGrant", "LeaseKeepAlive"):
                lease = call.request["ID"]
                if call.reply.get("TTL", 0) > 0:
                    promised[lease] = max(promised[lease], call.start + call.reply["TTL"])
                else:
                    gone[lease] = min(gone.get(lease, call.end), call.end)
        for lease, when in gone.items():
            require(when >= promised[lease] - DRIFT,
                    otherwise=f"a lease ended early, by {promised[lease] - when:.3f} s", evidence=(call for call in self.clients.calls if call.request.get("ID") == lease))
            self.tally["ended leases"] += 1
        left = [key for key in self.states[self.clients.last] if key.startswith(b"lease/")]
        require(not left, otherwise="keys have outlived their leases", evidence=[left])


def run(members, options, cluster=None):
    clients, tally, crashes = Clients(members, options.serializable), collections.Counter(), []
    threading.excepthook = lambda failure: crashes.append("".join(traceback.format_exception(*failure[:3])))
    watchers = [background(clients.watch, number) for number in range(6)]
    workers = [background(work, number) for work in (clients.write, clients.read, clients.hold_leases)
               for number in range(options.clients)]
    if cluster:
        disturb(cluster, now() + options.seconds, tally)
    else:
        time.sleep(options.seconds)
    clients.stop.set()
    for worker in workers:
        worker.join()
    history = clients.finish()
    for watcher in watchers:
        watcher.join(30)
        require(not watcher.is_alive(), otherwise="a watch did not reach the last revision")
    require(not crashes, otherwise="a client got a reply that it cannot read", evidence=crashes)
    checker = Checker(clients, history)
    for check in checker.check_watches, checker.check_calls, checker.check_leases:
        check()
    for name in "calls", "events", "progress replies", "ended leases":
        require(checker.tally[name], otherwise=f"the run had no {name}, so it proves nothing")
    print("no violation in", ", ".join(f"{count:,} {name}" for name, count in (checker.tally + tally).items()))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120)
    parser.add_argument("--clients", type=int, default=6, help="the number of writers, of readers and of lease holders")
    parser.add_argument("--serializable", action="store_true", help="allow stale reads, so that the check must fail")
    parser.add_argument("--model", type=int, metavar="PORT", help="use a new model.py in place of a cluster")
    options = parser.parse_args()
    if options.model:
        return run([(f"127.0.0.1:{options.model}", f"127.0.0.1:{options.model + 1}")], options)
    with EtcdCluster(partitions=True) as cluster:
        run([(address, address) for address in cluster.addresses], options, cluster)


if __name__ == "__main__":
    main()
