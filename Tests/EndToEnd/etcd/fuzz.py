#!/usr/bin/env python3
"""Attacks the gateways of a cluster in both formats. Each node must stay alive, keep its memory bounded, and go on serving
an honest client. The attacks take turns, so that a failure names its attack. BINARIES is the directory of raftd.
With BRIEF=1, the honest client retries for a minute.
"""
import argparse, collections, contextlib, json, pathlib, random, re, socket, struct, sys, threading, time
from api import FIELDS, METHODS, JSONClient, Refused, encode, to_json, varint
from cluster import BRIEF, NODES, EtcdCluster, background, split

DATA, HEADERS, RESET, SETTINGS, PING, WINDOW, CONTINUATION = 0, 1, 3, 4, 6, 8, 9
END_STREAM, END_HEADERS = 1, 4
LARGE = {"key": b"large/", "range_end": b"large0"}  # Four values of 256 KiB.
# These calls would rightly disturb the honest client, or make the state grow.
CALLS = [name for name in METHODS if name not in ("MoveLeader", "DeleteRange", "Unlock", "AuthEnable")]
NUMBERS = [0, 1, 2, 3, 100, -1, 2**31, 2**32, 9_000_000_000, 2**63 - 1, -2**63]
now = time.monotonic


# MARK: Bytes

def frame(kind, flags, stream, body=b""): return len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + body
def message(body): return len(body).to_bytes(5, "big") + body
def field(number, body): return varint(number << 3 | 2) + varint(len(body)) + body


def preface(window=2**31 - 1):
    """Begins a connection of HTTP/2. The server may send `window` bytes on each stream."""
    return (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, struct.pack(">HI", 4, window))
            + frame(SETTINGS, 1, 0) + frame(WINDOW, 0, 0, struct.pack(">I", 2**31 - 65536)))


def headers(stream, method, flags=END_HEADERS, extra=()):
    pairs = [(":method", "POST"), (":scheme", "http"), (":path", METHODS[method].path), (":authority", "a"),
             ("content-type", "application/grpc"), ("te", "trailers"), *extra]
    return frame(HEADERS, flags, stream, b"".join(
        b"\0" + b"".join(bytes([len(text)]) + text.encode() for text in pair) for pair in pairs))


def data(stream, body, flags=END_STREAM):
    starts = range(0, len(body) or 1, 16384)
    return b"".join(frame(DATA, flags if at == starts[-1] else 0, stream, body[at:at + 16384]) for at in starts)


def call(stream, method, body, flags=END_STREAM): return headers(stream, method) + data(stream, message(body), flags)


def post(method, body, length=None):
    size = b"Transfer-Encoding: chunked" if length == "chunked" else b"Content-Length: %d" % (length or len(body))
    return b"POST %s HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n%s" % (METHODS[method].url.encode(), size, body)


def invent(dice, kind, depth=0):
    """Returns a valid message with extreme values. Its keys are below those of the honest client."""
    def value(part):
        if part.enum: return dice.choice(part.enum)
        if part.type in FIELDS: return invent(dice, part.type, depth + 1)
        if part.type == "y": return dice.choice([b"\0\0", b"a", b"a/", b"b", b"a" * 5000, b"a" * 40000])
        return {"b": True, "s": "text"}.get(part.type) or dice.choice(NUMBERS)
    chosen = [part for part in FIELDS[kind].values() if dice.random() < (0.9 if part.name == "key" else 0.5) and depth < 5]
    members = [part for part in chosen if part.oneof]
    chosen = [part for part in chosen if not part.oneof] + dice.sample(members, min(1, len(members)))
    return {part.name: [value(part) for _ in range(dice.randrange(3))] if part.repeated else value(part) for part in chosen}


def corrupt(dice, source):
    source = bytearray(source)
    for _ in range(dice.randint(1, 3)):
        at = dice.randrange(len(source) + 1)
        source[at:at + dice.choice([0, 1, 1, 4])] = dice.choice([dice.randbytes(1), b"", b"\xff" * 10, b"\x80", source[:at]])
    return bytes(source)


def some_call(dice):
    method = dice.choice(CALLS)
    kind = METHODS[method].request
    request = invent(dice, kind)
    return method, encode(kind, request), json.dumps(to_json(kind, request)).encode()


def streams(): return range(1, 2**31, 2)


# MARK: Attacks. Each yields the bytes of one connection.

def extreme_values(dice):
    yield preface()
    for stream in streams()[:20]:
        method, body, _ = some_call(dice)
        timeout = [("grpc-timeout", dice.choice(["0n", "99999999H", "9" * 30 + "S", "-1S", "S", "1m"]))] * (dice.random() < 0.2)
        yield headers(stream, method, extra=timeout) + data(stream, message(body) * dice.choice([0, 1, 1, 1, 1, 2]))


def extreme_json(dice):
    method, _, text = some_call(dice)
    yield post(method, text)


def broken_protobuf(dice):
    yield preface()
    for stream in streams()[:20]:
        method, body, _ = some_call(dice)
        yield headers(stream, method) + data(stream, dice.choice([message(corrupt(dice, body)), corrupt(dice, message(body))]))


def broken_frames(dice):
    yield preface() + corrupt(dice, b"".join(call(stream, *some_call(dice)[:2]) for stream in (1, 3)))
    yield frame(dice.randrange(12), dice.randrange(256), dice.randrange(6), dice.randbytes(dice.choice([0, 4, 5, 8, 99])))


def broken_json(dice):
    method, _, text = some_call(dice)
    yield dice.choice([post(method, corrupt(dice, text)), corrupt(dice, post(method, text)), dice.randbytes(50),
                       post(method, corrupt(dice, b"%x\r\n%s\r\n0\r\n\r\n" % (len(text), text)), "chunked")])


def deep_protobuf(dice):
    body = b""
    for _ in range(dice.choice([20, 45, 60, 130, 5000])):
        body = field(2, field(4, body))
    yield preface() + call(1, "Txn", dice.choice([body, b"\x7b" * 60000]))  # The second opens groups without end.


def deep_json(dice):
    depth = dice.choice([20, 45, 60, 130, 30000])
    yield post(dice.choice(["Txn", "Watch"]), dice.choice([
        b'{"success":[{"request_txn":' * depth + b"{}" + b"}]}" * depth, b'{"unknown":' + b"[" * depth * 10,
        b'{"unknown":' * depth + b"1" + b"}" * depth]))


def huge_protobuf(dice):
    yield preface() + headers(1, dice.choice(["Put", "Watch"])) + data(1, b"\0\xff\xff\xff\xff", 0)
    while True:
        yield data(1, bytes(16384), 0)


def many_empty_operations(dice):
    """Two bytes on the wire become a whole structure."""
    yield preface()
    time.sleep(0.05)  # The server's window grows.
    for stream in streams()[:8]:
        yield call(stream, "Txn", b"\x12\0" * dice.choice([30_000, 700_000]))


def huge_json(dice):
    is_chunked = dice.random() < 0.5
    yield post(dice.choice(["Put", "Watch"]), b'8\r\n{"key":"\r\n' if is_chunked else b'{"key":"', "chunked" if is_chunked else 2**40)
    while True:
        yield b"4000\r\n%s\r\n" % (b"A" * 16384) if is_chunked else b"A" * 16384


def endless_headers(dice):
    is_binary = dice.random() < 0.5
    yield preface() + headers(1, "Put", 0) if is_binary else b"POST /v3/kv/put HTTP/1.1\r\n"
    while True:
        yield frame(CONTINUATION, 0, 1, b"\0\1a\1b" * dice.choice([0, 3000])) if is_binary else b"a: b\r\n" * 1000


def unfinished_requests(dice):
    yield preface()
    for stream in streams():
        yield headers(stream, "Put") + data(stream, message(bytes(1_000_000))[:dice.choice([60_000, -1])], 0)


def flood_of_frames(dice):
    yield preface() + headers(1, "Watch")
    flood = dice.choice([frame(PING, 0, 0, bytes(8)), frame(SETTINGS, 0, 0), frame(DATA, 0, 1)]) * 1000
    while True:
        yield flood


def flood_of_resets(dice):
    method, request = dice.choice([("Range", LARGE), ("Watch", {"create_request": LARGE}), ("Lock", {"name": b"a", "lease": 7})])
    yield preface()
    for stream in streams():
        yield call(stream, method, encode(method, request)) + frame(RESET, 0, stream, struct.pack(">I", 8))


def flood_on_a_stream(dice):
    method, request = dice.choice([
        ("Watch", {"create_request": {**LARGE, "start_revision": 1}}), ("Watch", {"progress_request": {}}),
        ("LeaseKeepAlive", {"ID": 7})])
    kind = METHODS[method].request
    text, is_binary = json.dumps(to_json(kind, request)).encode() * 100, dice.random() < 0.5
    yield preface(dice.choice([0, 2**31 - 1])) + headers(1, method) if is_binary else post(method, b"", "chunked")
    while True:
        yield data(1, message(encode(kind, request)) * 100, 0) if is_binary else b"%x\r\n%s\r\n" % (len(text), text)


def unread_replies(dice):
    is_binary = dice.random() < 0.7
    yield preface(dice.choice([0, 1, 2**31 - 1])) if is_binary else b""
    for stream in streams():
        yield call(stream, "Range", encode("Range", LARGE)) if is_binary else post("Range", json.dumps(to_json("Range", LARGE)).encode())


def slow_requests(dice):
    for byte in dice.choice([preface() + call(1, "Range", b"\n\1a"), post("Range", b'{"key":"YQ=="}')]):
        yield bytes([byte])
        time.sleep(0.01)


# These never read. The others read all that they get.
DEAF = [flood_of_frames, flood_on_a_stream, unread_replies]
ATTACKS = [extreme_values, extreme_json, broken_protobuf, broken_frames, broken_json, deep_protobuf, deep_json, huge_protobuf,
           many_empty_operations, huge_json, endless_headers, unfinished_requests, flood_of_resets, slow_requests, *DEAF]


def attack(kind, address, dice, end, tally):
    while now() < end:
        with contextlib.suppress(OSError), socket.create_connection(split(address), 1) as connection:
            tally[kind.__name__] += 1
            for piece in kind(dice):
                connection.settimeout(max(0.01, end - now()))
                connection.sendall(piece)
                connection.settimeout(0)
                with contextlib.suppress(BlockingIOError):
                    while kind not in DEAF and connection.recv(1 << 20):
                        pass
                if now() > end:
                    return
            # Without this wait, large requests pile up. That only shows that a host has finite CPU time.
            connection.settimeout(0.05 if len(piece) < 50_000 else 3)
            while connection.recv(1 << 20) and now() < end:
                connection.settimeout(0.05)


def serve_honestly(address, stop, failures):
    client, deadline, unknown = JSONClient(address, 10), now() + (60 if BRIEF else 0), set()
    while True:
        is_last, value = stop.wait(0.05), random.randbytes(8)
        try:
            client.call("Put", {"key": b"\xffhonest", "value": value})
            read = [item["value"] for item in client.call("Range", {"key": b"\xffhonest"}).get("kvs", [])]
            # A put that has timed out may still be applied.
            if read != [value] and not (read and read[0] in unknown):
                failures.append("the honest client did not read its value")
        except Refused as error:
            if now() < deadline:
                unknown.add(value)
                time.sleep(0.05)
                continue
            failures.append(f"the honest client was not served: {error.args[1]}")
        if is_last or failures:
            return


def peak_memory(process):
    """Returns the most MiB that the process has had since the last call."""
    peak = re.search(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text())
    with contextlib.suppress(OSError):
        pathlib.Path(f"/proc/{process.pid}/clear_refs").write_text("5")
    return int(peak[1]) // 1024 if peak else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=120)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    parser.add_argument("--attack", choices=[kind.__name__ for kind in ATTACKS], help="only this one")
    parser.add_argument("--memory", type=int, default=768, help="the MiB that a node may have")
    options, tally, failures = parser.parse_args(), collections.Counter(), []
    threading.excepthook = lambda crash: failures.append(f"this script has a fault: {crash.exc_value!r}")
    kinds = [kind for kind in ATTACKS if options.attack in (None, kind.__name__)]
    with EtcdCluster() as cluster:
        for number in range(4):
            JSONClient(cluster.addresses[0]).call("Put", {"key": b"large/%d" % number, "value": bytes(256 << 10)})
        JSONClient(cluster.addresses[0]).call("LeaseGrant", {"ID": 7, "TTL": 100_000})
        for kind in kinds:
            dice, stop = random.Random(f"{options.seed} {kind.__name__}"), threading.Event()
            node, end = dice.choice(NODES), now() + options.seconds / len(kinds)
            honest = background(serve_honestly, cluster.addresses[node], stop, failures)
            for attacker in [background(attack, kind, cluster.addresses[node], random.Random(dice.random()), end, tally)
                             for _ in range(4)]:
                attacker.join()
            stop.set()
            honest.join()
            memory = max(map(peak_memory, cluster.processes.values()))
            print(f"{kind.__name__:22} {tally[kind.__name__]:6} connections, {memory:4} MiB", flush=True)
            if memory > options.memory:
                failures.append(f"a node has used {memory} MiB")
            if failures or any(process.poll() is not None for process in cluster.processes.values()):
                sys.exit(f"FAILED: {(failures + ['a node has ended'])[0]}\nTo repeat it: {sys.argv[0]} "
                         f"--seed {options.seed} --attack {kind.__name__} --seconds {options.seconds / len(kinds):.0f}")


if __name__ == "__main__":
    main()
