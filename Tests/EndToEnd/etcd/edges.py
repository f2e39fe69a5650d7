#!/usr/bin/env python3
"""Checks what the random requests of differ.py do not reach: locks, elections, large messages, details of streams and
of HTTP, and a lost quorum. Real etcd passes it too: `SYSTEM=etcd check.sh edges`.
"""
import concurrent.futures, hashlib, http.client, json, queue, socket, sys, time, traceback
import grpc
from api import METHODS, Refused, connect, decode, encode
from cluster import NODES, EtcdCluster, split

pool = concurrent.futures.ThreadPoolExecutor(8)


def equal(found, expected):
    assert found == expected, f"expected {expected!r:.400}, but got {found!r:.400}"


def eventually(condition):
    end = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < end, "this did not happen in time"
        time.sleep(0.05)


def refusal(client, method, request):
    try:
        return client.call(method, request)
    except Refused as error:
        return error.args


class Stream:
    """A call of gRPC with any number of requests and replies."""

    def __init__(self, method, *requests, node=None, **options):
        self.kinds, self.requests = METHODS[method], queue.Queue()
        self.channel = grpc.insecure_channel(cluster.addresses[follower if node is None else node],
                                             [("grpc.max_receive_message_length", -1)])
        self.call = self.channel.stream_stream(self.kinds.path)(iter(self.requests.get, None), timeout=30, **options)
        self.send(*requests)

    def send(self, *requests):
        """Sends requests. `None` closes the sending side."""
        for request in requests:
            self.requests.put(None if request is None else encode(self.kinds.request, request))

    def next(self):
        try:
            reply = decode(self.kinds.reply, next(self.call))
        except grpc.RpcError as error:
            return error.code().value[0], error.details()
        reply.pop("header", None)
        return reply


def fetch(method, path, body=None, headers={}, node=None):
    connection = http.client.HTTPConnection(cluster.addresses[follower if node is None else node], timeout=30)
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    return response.status, response.read()


def lease(): return binary.call("LeaseGrant", {"TTL": 600})["ID"]
def count(prefix): return binary.call("Range", {"key": prefix + b"/", "range_end": prefix + b"0"}).get("count", 0)


def check_locks():
    for client in binary, text:
        first, second, third = lease(), lease(), lease()
        key = client.call("Lock", {"name": b"lock", "lease": first})["key"]
        equal(key, b"lock/%x" % first)
        equal(client.call("Lock", {"name": b"lock", "lease": first})["key"], key)
        cancelled = Stream("Lock", {"name": b"lock", "lease": third}, None)
        eventually(lambda: count(b"lock") == 2)
        waiter = pool.submit(connect(cluster.urls[leader]).call, "Lock", {"name": b"lock", "lease": second})
        eventually(lambda: count(b"lock") == 3)
        cancelled.call.cancel()
        eventually(lambda: count(b"lock") == 2)
        assert not waiter.done(), "two clients have the lock"
        client.call("Unlock", {"key": key})
        equal(waiter.result()["key"], b"lock/%x" % second)
        client.call("LeaseRevoke", {"ID": second})
        client.call("Unlock", {"key": client.call("Lock", {"name": b"lock"})["key"]})


def check_elections():
    equal(refusal(text, "Leader", {"name": b"vote"}), (2, "election: no leader"))
    equal(refusal(binary, "Proclaim", {}), (2, '"leader" field must be provided'))
    first = text.call("Campaign", {"name": b"vote", "lease": lease(), "value": b"a"})["leader"]
    observer = Stream("Observe", {"name": b"vote"}, None)
    equal(observer.next()["kv"]["value"], b"a")
    second = pool.submit(binary.call, "Campaign", {"name": b"vote", "lease": lease(), "value": b"c"})
    eventually(lambda: count(b"vote") == 2)
    text.call("Proclaim", {"leader": first, "value": b"b"})
    equal(observer.next()["kv"]["value"], b"b")
    text.call("Resign", {"leader": first})
    equal(observer.next()["kv"]["key"], second.result()["leader"]["key"])
    equal(text.call("Leader", {"name": b"vote"})["kv"]["value"], b"c")
    equal(refusal(binary, "Proclaim", {"leader": first, "value": b"d"}), (2, "election: not leader"))


def check_ids_of_watches():
    watch = Stream("Watch", *({"create_request": {"key": b"id", "watch_id": number}} for number in (1, 0, 0, 1)))
    equal([watch.next().get("watch_id", 0) for _ in range(3)], [1, 0, 2])
    equal(watch.next()["cancel_reason"], "mvcc: duplicate watch ID provided on the WatchStream")
    watch.send(*({"cancel_request": {"watch_id": number}} for number in (9, 0, 1)), None)
    equal([watch.next(), watch.next()], [{"canceled": True}, {"watch_id": 1, "canceled": True}])
    binary.call("Put", {"key": b"id"})
    equal(watch.next()["watch_id"], 2)  # The stream is still open.


def check_large_messages():
    span = {"key": b"large/", "range_end": b"large0"}
    for number in range(6):
        revision = binary.call("Put", {"key": b"large/%d" % number, "value": bytes(900_000)})["header"]["revision"]
    equal(len(Stream("Range", span, None).next()["kvs"]), 6)
    page = Stream("Range", {**span, "limit": 4, "sort_target": "MOD", "sort_order": "DESCEND"}, None).next()
    equal(([item["key"][-1:] for item in page["kvs"]], page["more"], page["count"]), ([b"5", b"4", b"3", b"2"], True, 6))
    equal(len(Stream("Txn", {"success": [{"request_range": span}]}, None).next()["responses"][0]["response_range"]["kvs"]), 6)
    equal(refusal(binary, "Put", {"key": b"a", "value": bytes(1_600_000)}), (3, "etcdserver: request is too large"))
    equal(len(Stream("DeleteRange", {**span, "prev_kv": True}, None).next()["prev_kvs"]), 6)
    for fragment in False, True:
        watch = Stream("Watch", {"create_request": {**span, "start_revision": revision + 1, "prev_kv": True, "fragment": fragment}})
        parts = [watch.next(), watch.next()][1:]
        while parts[-1].get("fragment"):
            parts.append(watch.next())
        equal((sum(len(part["events"]) for part in parts), len(parts) > 1), (6, fragment))


def check_keep_alives():
    numbers = [lease(), 12345, lease()]
    stream = Stream("LeaseKeepAlive", *({"ID": number} for number in numbers), None)
    equal([stream.next() for _ in numbers], [{"ID": numbers[0], "TTL": 600}, {"ID": 12345}, {"ID": numbers[2], "TTL": 600}])
    equal(list(stream.call), [])
    body = "".join(json.dumps({"ID": number}) for number in numbers)
    lines = fetch("POST", "/v3/lease/keepalive", body)[1].splitlines()
    equal([int(json.loads(line)["result"]["ID"]) for line in lines], numbers)


def check_http():
    equal(fetch("POST", "/v3beta/kv/put", '{"key":"aHR0cA==","lease":0,"value":null,"unknown":[1]}')[0], 200)
    equal(json.loads(fetch("POST", "/v3/kv/range", '{"key":"aHR0cA==","countOnly":true,"sortOrder":1}')[1])["count"], "1")
    equal([fetch("POST", path, body)[0] for path, body in (
        ("/v3/kv/lease/leases", ""), ("/v3/kv/put", "{"), ("/v3/nothing", "{}"))], [200, 400, 404])
    equal(json.loads(fetch("GET", "/health")[1])["health"], "true")
    assert json.loads(fetch("GET", "/version", "{}")[1])["etcdserver"].startswith("3.")
    with socket.create_connection(split(cluster.addresses[follower]), 10) as connection:  # As curl sends large bodies.
        connection.sendall(b"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nContent-Length: 14\r\nExpect: 100-continue\r\n\r\n")
        assert connection.recv(1000).startswith(b"HTTP/1.1 100")
        connection.sendall(b'{"key":"YQ=="}')
        assert connection.recv(1000).startswith(b"HTTP/1.1 200")


def check_broken_http():
    """A request that has failed, and whose body then proves to be broken, must not get two replies."""
    chunked = b"POST /v3/nothing HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
    for request, beginnings in (chunked + b"no size\r\n", (b"", b"HTTP/1.1 4")), (b"not HTTP\r\n\r\n", (b"HTTP/1.1 4",)):
        with socket.create_connection(split(cluster.addresses[follower]), 10) as connection:
            connection.sendall(request)
            assert connection.recv(1000)[:10] in beginnings
        equal(fetch("GET", "/version")[0], 200)


def check_maintenance():
    clients = [connect(url) for url in cluster.urls]
    revision = binary.call("Put", {"key": b"hash"})["header"]["revision"]
    for client in clients:
        client.call("Range", {"key": b"hash"})
    equal(len({client.call("HashKV", {"revision": revision})["hash"] for client in clients}), 1)
    backup = b"".join(decode("SnapshotPart", data).get("blob", b"") for data in Stream("Snapshot", {}, None).call)
    equal((len(backup) % 512, backup[-32:]), (32, hashlib.sha256(backup[:-32]).digest()))
    equal(sorted(url for member in text.call("MemberList", {})["members"] for url in member["clientURLs"]), cluster.urls)
    equal(refusal(binary, "Authenticate", {}), (9, "etcdserver: authentication is not enabled"))
    equal(Stream("RangeStream", {"key": b"a"}, None).next()[0], 12)
    clients[cluster.leader()].call("MoveLeader", {"targetID": clients[follower].call("Status", {})["header"]["member_id"]})


def check_lost_quorum():
    binary.call("Range", {"key": b"hash"})
    watch = Stream("Watch", {"create_request": {"key": b"a"}}, metadata=[("hasleader", "true")])
    watch.next()
    for node in set(NODES) - {follower}:
        cluster.kill(node)
    equal(watch.next(), (14, "etcdserver: no leader"))
    equal(Stream("Put", {"key": b"a"}, None, metadata=[("hasleader", "true")]).next(), (14, "etcdserver: no leader"))
    equal(fetch("POST", "/v3/kv/put", '{"key":"YQ=="}', {"Grpc-Metadata-hasleader": "true"})[0], 503)
    equal(text.call("Status", {})["errors"], ["etcdserver: no leader"])
    equal(text.call("Range", {"key": b"hash", "serializable": True})["count"], 1)
    equal([fetch("GET", path)[0] for path in ("/health?serializable=true", "/livez", "/health")], [200, 200, 503])


with EtcdCluster() as cluster:
    leader = cluster.leader()
    follower = (leader + 1) % len(NODES)
    binary, text = (connect(f"{scheme}://{cluster.addresses[follower]}") for scheme in ("grpc", "http"))
    failures = 0
    for name, check in [(name, check) for name, check in globals().items() if name.startswith("check_")]:
        try:
            check()
            print("ok:", name[6:].replace("_", " "))
        except Exception:
            failures += 1
            print("FAILED:", traceback.format_exc(), file=sys.stderr)
    if failures:
        sys.exit(1)
