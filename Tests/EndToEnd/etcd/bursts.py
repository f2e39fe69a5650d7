#!/usr/bin/env python3
"""Sends bursts of legal, expensive requests to a cluster, through the gateway and through the port for Swift clients.

During each burst the leader must stay, a second client must be served, and no node may need more than 1 GiB of
memory. The last burst has all others at once. BINARIES is the directory of raftd.

With BRIEF=1, the store is small, and each burst is one request, which must be served without an error.
"""
import argparse, asyncio, contextlib, json, pathlib, re, resource, socket, struct, sys, threading, time
from api import METHODS, JSONClient, Refused, decode, encode, to_json
from cluster import BRIEF, NODES, EtcdCluster, background, split
from fuzz import DATA, END_HEADERS, END_STREAM, HEADERS, RESET, call, data, frame, preface, headers, message, now, post, streams

# The keys of the store. They are the most that one command may visit, return in few items, and return in many.
SMALL = {"key": b"small/", "range_end": b"small0"}  # 99,000 short keys.
LONG = {"key": b"long/", "range_end": b"long0"}  # 90 keys of 30,000 bytes.
LARGE = {"key": b"large/", "range_end": b"large0"}  # 400 values of 1 MiB.
PUT = {"request_put": {"key": b"x"}}
SORT = {"request_range": {**SMALL, "limit": 1, "sort_target": "VALUE", "sort_order": "DESCEND"}}
WATCH = json.dumps(to_json("Watch", {"create_request": {"key": b"a"}})).encode()
PROPOSE, QUERY, OPEN_STREAM = 0x10, 0x11, 0x1A


def many(count): return 1 if BRIEF else count


def fill(client):
    def put(items, step):
        for first in range(0, len(items), step):
            client.call("Txn", {"success": [{"request_put": item} for item in items[first:first + step]]})
    put([{"key": b"small/%06d" % number, "value": b"%06d" % number} for number in range(many(99_000))], 128)
    put([{"key": b"long/%02d" % number + bytes(30_000)} for number in range(many(90))], 10)
    put([{"key": b"large/%03d" % number, "value": bytes(1 << 20)} for number in range(many(400))], 1)
    client.call("LeaseGrant", {"ID": 7, "TTL": 100_000})


# MARK: Bytes

def grpc(method, request, count):
    body = encode(method, request)
    return preface() + b"".join(call(n, method, body) for n in streams()[:many(count)])


def json2(method, request, count):
    """Returns calls as JSON on HTTP/2."""
    path, body = METHODS[method].url.encode(), json.dumps(to_json(METHODS[method].request, request)).encode()
    block = b"\x83\x86\x04" + bytes([len(path)]) + path
    return preface() + b"".join(frame(HEADERS, END_HEADERS, n, block) + data(n, body) for n in streams()[:many(count)])


CRC = list(range(256))
for _ in range(8):
    CRC = [value >> 1 ^ 0x82F63B78 * (value & 1) for value in CRC]


def packet(body):
    """Returns a frame of the client protocol."""
    check = 0xFFFFFFFF
    for byte in body:
        check = CRC[(check ^ byte) & 255] ^ check >> 8
    return struct.pack("<II", len(body) + 4, check ^ 0xFFFFFFFF) + body


HELLO = packet(b"\1SRFC" + struct.pack("<HI", 1, 1 << 28))
def request(kind, body, number=1): return packet(struct.pack("<BQ", kind, number) + body)
def native(kind, body, count): return HELLO + request(kind, body) * many(count)  # No answer is read, so numbers may repeat.
def short(text): return struct.pack("<H", len(text)) + text
def span(keys): return short(keys["key"]) + short(keys.get("range_end", b""))
def put(key, value=b""): return b"\0" + short(key) + struct.pack("<I", len(value)) + value
def get(keys): return b"\0" + span(keys) + b"\0"
def transaction(*operations): return struct.pack("<3H", 0, len(operations), 0) + b"".join(operations)
NATIVE_SORT = b"\0" + span(SMALL) + struct.pack("<BB7q", 9, 4, 0, 1, 0, 0, 0, 0, 0)


# MARK: Bursts. Each returns the bytes of a connection, and how its clients behave.

class Burst:
    """`clients` connections send `payload`, stay for `stay` seconds, and begin again. Deaf ones read nothing."""

    def __init__(self, payload, clients=2, is_deaf=False, stay=1000):
        self.payload, self.clients, self.is_deaf, self.stay = payload, clients, is_deaf, stay


def slow_transactions(): return Burst(grpc("Txn", {"success": [SORT, PUT]}, 4000))
def large_outputs(): return Burst(json2("Txn", {"success": [PUT, {"request_range": LONG}]}, 4000))
def unread_outputs(): return Burst(json2("Txn", {"success": [PUT, {"request_range": {"key": b"large/000"}}]}, 4000), 4, True)
def many_small_items(): return Burst(json2("Txn", {"success": [PUT, {"request_range": {**SMALL, "limit": 36_000}}]}, 4000))
def large_puts(): return Burst(grpc("Put", {"key": b"x", "value": bytes(500_000)}, 400), stay=2)
def slow_reads(): return Burst(grpc("Txn", {"success": [SORT] * 32}, 1000), stay=1)
def quick_reads(): return Burst(grpc("Range", {**SMALL, "range_end": b"small/001900", "limit": 1, "sort_target": "VALUE"}, 4000), 8, stay=1)
def whole_lists(): return Burst(json2("Range", {**LARGE, "limit": 1000}, 100), 4)
def unread_lists(): return Burst(json2("Range", {**LARGE, "limit": 1000}, 100), 2, True)
def status_calls(): return Burst(grpc("Status", {}, 4000), 8, stay=0.5)
def pipelined_requests(): return Burst(post("Watch", WATCH) + b"GET /livez HTTP/1.1\r\n\r\n" * many(5000), 300, stay=2)
def idle_connections(): return Burst(post("Range", json.dumps(to_json("Range", {"key": b"large/000"})).encode()), 1000)


def wide_transactions():
    inner = {"request_txn": {"success": [{"request_range": {"key": b"a"}}] * 30}}
    return Burst(grpc("Txn", {"success": [inner] * 30 + [PUT]}, 4000), 4, stay=2)


def renewals():
    body = message(encode("LeaseID", {"ID": 7})) * many(2000)
    return Burst(preface() + b"".join(headers(n, "LeaseKeepAlive") + data(n, body, 0) for n in streams()[:many(2000)]), stay=2)


def watches():
    def create(number): return message(encode("Watch", {"create_request": {"key": b"a", "range_end": b"z%06d" % number}}))
    return Burst(preface() + b"".join(
        headers(n, "Watch") + data(n, b"".join(create(10_000 * n + i) for i in range(many(10_000))), 0) for n in streams()[:many(8)]), stay=2)


def watches_of_history():
    body = message(encode("Watch", {"create_request": {**LARGE, "start_revision": 1, "prev_kv": True}})) * many(100)
    return Burst(preface() + b"".join(headers(n, "Watch") + data(n, body, 0) for n in streams()[:many(1000)]), stay=2)


def native_slow_commands(): return Burst(native(PROPOSE, b"\2\3" + transaction(NATIVE_SORT, b"\1" + put(b"x")), 4000))
def native_outputs(): return Burst(native(PROPOSE, b"\2\3" + transaction(b"\1" + put(b"x"), get(LONG)), 4000))
def native_values(): return Burst(native(PROPOSE, b"\2\3" + transaction(b"\1" + put(b"x"), *[get({"key": b"large/000"})] * 2), 4000), stay=1)
def native_large_puts(): return Burst(native(PROPOSE, b"\2\1" + put(b"x", bytes(1 << 20)), 100), 4, stay=2)
def native_slow_queries(): return Burst(native(QUERY, b"\1\2\2" + transaction(*[NATIVE_SORT] * 32), 1000), stay=1)
def native_idle_connections(): return Burst(native(QUERY, b"\4\2\1" + get({"key": b"large/000"})[1:], 1), 1000)


def native_many_connections():
    return Burst(native(PROPOSE, b"\2\3" + transaction(NATIVE_SORT, b"\1" + put(b"x")), 1), 1000, stay=2)


def native_unread_outputs():
    return Burst(native(PROPOSE, b"\2\3" + transaction(b"\1" + put(b"x"), get({"key": b"large/000"})), 3), 300, True)


def native_quick_queries():
    return Burst(native(QUERY, b"\4\2\2" + transaction(*[get({"key": b"small/%06dx" % n}) for n in range(128)]), 4000), 16, stay=1)


def native_streams():
    """The spans overlap, have a long common beginning, and contain the key of the second client."""
    def watch(number): return b"\4\2\6" + span({"key": b"a" * 400, "range_end": b"z" * 400 + b"%06d" % number}) + bytes(5)
    return Burst(HELLO + b"".join(request(OPEN_STREAM, watch(n), n + 1) for n in range(many(16_000))), 3, stay=2)


BURSTS = [slow_transactions, large_outputs, unread_outputs, many_small_items, wide_transactions, large_puts, renewals,
          slow_reads, quick_reads, whole_lists, unread_lists, status_calls, watches, watches_of_history, pipelined_requests,
          idle_connections, native_slow_commands, native_outputs, native_unread_outputs, native_large_puts, native_slow_queries,
          native_values, native_many_connections, native_quick_queries, native_streams, native_idle_connections]


# MARK: Clients

def endpoint(cluster, node, is_native):
    """Returns a new socket, and the address for it."""
    if is_native:
        return socket.socket(socket.AF_UNIX), f"{cluster.directory}/{node}.sock"
    return socket.socket(), split(cluster.addresses[node])


def ask(cluster, node, requests):
    """Sends the first of some requests of the client protocol, and raises Refused if it gets an error."""
    connection, address = endpoint(cluster, node, True)
    with connection, connection.makefile("rb") as file:
        connection.connect(address)
        connection.settimeout(30)
        connection.sendall(HELLO + requests[:4 + int.from_bytes(requests[:4], "little")])
        for _ in range(2):
            answer = file.read(int.from_bytes(file.read(8)[:4], "little") - 4 or 1)
    if answer[:1] in (b"", b"\3", b"\x41"):
        raise Refused(14, repr(answer[:200]))


def ask_gateway(cluster, node, payload):
    """Sends the bytes of a connection with one call, and raises Refused unless the reply begins with a success."""
    with socket.create_connection(split(cluster.addresses[node]), 30) as connection, connection.makefile("rb") as file:
        connection.sendall(payload)
        if not payload.startswith(preface()):
            if not (line := file.readline()).startswith(b"HTTP/1.1 200"):
                raise Refused(14, repr(line))
            return
        while len(head := file.read(9)) == 9:
            body, (kind, flags, stream) = file.read(int.from_bytes(head[:3], "big")), struct.unpack(">BBI", head[3:])
            if stream and kind == DATA and body:
                # An error of gRPC has no body. One in JSON has no header, and a rejected watch is cancelled.
                is_json = b"application/grpc" not in payload
                if is_json and b'"header"' not in body:
                    raise Refused(14, repr(body[:200]))
                if METHODS["Watch"].path.encode() in payload:
                    if (reply := decode("WatchReply", body[5:5 + int.from_bytes(body[1:5], "big")])).get("canceled"):
                        raise Refused(14, repr(reply))
                return
            if stream and (kind == RESET or kind == HEADERS and flags & END_STREAM):
                raise Refused(14, repr(body[:200]))
    raise Refused(14, "the connection was closed")


def ask_once(cluster, kind):
    """Fails unless the request of a burst is served. It retries, because the leader may change."""
    payload, deadline = kind().payload, now() + 60
    while True:
        try:
            if payload.startswith(HELLO):
                return ask(cluster, cluster.leader(), payload.removeprefix(HELLO))
            return ask_gateway(cluster, cluster.leader(), payload)
        except (Refused, OSError) as error:
            if now() > deadline:
                sys.exit(f"FAILED: {kind.__name__}: its request is not served: {error!r}")
            time.sleep(0.5)


async def send(bursts, cluster, node, stop):
    """Runs all clients on one thread. Thousands of threads would take the cores from the nodes, and so cause elections."""
    loop, buffer = asyncio.get_running_loop(), bytearray(1 << 20)
    end = loop.run_in_executor(None, stop.wait)

    async def read(connection):
        while await loop.sock_recv_into(connection, buffer):
            await asyncio.sleep(0)

    async def client(burst):
        while not stop.is_set():
            connection, address = endpoint(cluster, node, burst.payload.startswith(HELLO))
            with contextlib.suppress(OSError), connection:
                connection.setblocking(False)
                await loop.sock_connect(connection, address)
                connection.getpeername()  # Fails if the backlog of a Unix socket was full.
                work = [loop.sock_sendall(connection, burst.payload)] + ([] if burst.is_deaf else [read(connection)])
                tasks = list(map(asyncio.create_task, work))
                await asyncio.wait([end], timeout=burst.stay)
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.sleep(0.05)

    await asyncio.gather(*(client(burst) for burst in bursts for _ in range(burst.clients)))


class SecondClient:
    """Puts a large value, updates it as Kubernetes does, and lists some keys, on both ports. It repeats failed calls."""
    VALUE, KEYS = bytes(100_000), {**SMALL, "range_end": b"small/005000"}
    REQUESTS = [request(PROPOSE, b"\2\1" + put(b"second", VALUE)), request(QUERY, b"\1\2\1" + get(KEYS)[1:])]

    def __init__(self, cluster, node, stop):
        self.longest, self.refusals, self.slowest = 0, 0, ""
        self.cluster, self.node, self.stop = cluster, node, stop
        self.threads = [background(self.run, calls) for calls in (self.through_gateway(), self.through_port())]

    def through_gateway(self):
        client = JSONClient(self.cluster.addresses[self.node], 30)
        update = {"compare": [{"key": b"second", "result": "GREATER", "version": 0}],
                  "success": [{"request_put": {"key": b"second"}}], "failure": [{"request_range": {"key": b"second"}}]}
        return {"Put": lambda: client.call("Put", {"key": b"second", "value": self.VALUE}),
                "Txn": lambda: client.call("Txn", update), "Range": lambda: client.call("Range", self.KEYS)}

    def through_port(self):
        command, query = self.REQUESTS
        return {"command": lambda: ask(self.cluster, self.node, command), "query": lambda: ask(self.cluster, self.node, query)}

    def run(self, calls):
        while True:
            is_last = self.stop.wait(0.05)
            for name, work in calls.items():
                start = now()
                while now() < start + 30:
                    try:
                        work()
                        break
                    except (Refused, OSError, ValueError):
                        self.refusals += 1
                        time.sleep(0.05)
                self.longest, self.slowest = max((self.longest, self.slowest), (now() - start, name))
            if is_last:
                return


def memory(process):
    """Returns the MiB of a process that are not files."""
    found = re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text())
    return int(found[1]) >> 10 if found else 0


def status(cluster, node): return JSONClient(cluster.addresses[node], 60).call("Status", {})


def run(name, bursts, cluster, node, options):
    """Returns the reason why the cluster has failed, or None."""
    term, stop = status(cluster, node)["raftTerm"], threading.Event()
    second = SecondClient(cluster, node, stop)
    sender = background(asyncio.run, send(bursts, cluster, node, stop))
    end, peak = now() + options.seconds, 0
    while any(thread.is_alive() for thread in [sender, *second.threads]):
        peak = max(peak, *map(memory, cluster.processes.values()))
        time.sleep(0.02)
        if now() > end or peak > 4 * options.memory:
            stop.set()
    if any(process.poll() is not None for process in cluster.processes.values()):
        return "a node has ended"
    after = status(cluster, node)
    print(f"{name:24} {peak:5} MiB; the second client waited {second.longest:4.1f} s "
          f"({second.slowest}), and repeated {second.refusals} calls", flush=True)
    if after["raftTerm"] != term:
        return f"the term has gone from {term} to {after['raftTerm']}"
    if peak > options.memory:
        return f"a node has used {peak} MiB"
    if second.longest > options.wait * len(bursts) ** 0.5:
        return f"the second client was not served for {second.longest:.1f} s"


def list_in_pages(client):
    request, count = {**LARGE, "limit": 500}, 0
    while True:
        page = client.call("Range", request)
        count += len(page["kvs"])
        request["key"] = page["kvs"][-1]["key"] + b"\0"
        if not page.get("more"):
            return count


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=5, help="the length of each burst")
    parser.add_argument("--burst", action="append", choices=[kind.__name__ for kind in BURSTS] + ["all"], help="only this one")
    parser.add_argument("--memory", type=int, default=1024, help="the MiB that a node may have")
    parser.add_argument("--wait", type=float, default=10, help="the seconds that the second client may wait in one burst")
    parser.add_argument("--follower", action="store_true", help="all clients use a follower, and not the leader")
    options, failures = parser.parse_args(), []
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    threading.excepthook = lambda crash: failures.append(f"this script has a fault: {crash.exc_value!r}")
    with EtcdCluster() as cluster:
        fill(JSONClient(cluster.addresses[cluster.leader()], 60))
        if BRIEF:
            for kind in BURSTS:
                ask_once(cluster, kind)
            return print(f"the requests of all {len(BURSTS)} bursts are served")
        # These bytes are made by hand. After a change of their format, a burst would only get cheap errors.
        for kind in BURSTS:
            if kind.__name__.startswith("native"):
                ask(cluster, cluster.leader(), kind().payload.removeprefix(HELLO))
        for name, kinds in [(kind.__name__, [kind]) for kind in BURSTS] + [("all", BURSTS)]:
            if options.burst and name not in options.burst:
                continue
            bursts, node = [kind() for kind in kinds], (cluster.leader() + options.follower) % len(NODES)
            if failure := run(name, bursts, cluster, node, options):
                failures.append(f"{name}: {failure}")
            if failure == "a node has ended":
                break
        else:
            if (count := list_in_pages(JSONClient(cluster.addresses[cluster.leader()], 60))) != 400:
                failures.append(f"a list of 400 MiB in pages had {count} values")
        if failures:
            sys.exit("\n".join(f"FAILED: {failure}" for failure in failures) + f"\nTo repeat one: {sys.argv[0]} --burst NAME")


if __name__ == "__main__":
    main()
