#!/usr/bin/env python3
"""Checks the highest limits of requests on three members, and the series that etcd's dashboard and alerts read."""
import queue, re, urllib.request
from api import Refused, connect
from cluster import NODES, EtcdCluster
from lib.checks import expect
from lib.cluster import wait_until

SERIES = """
etcd_server_has_leader etcd_server_is_leader etcd_server_leader_changes_seen_total etcd_server_quota_backend_bytes
etcd_server_proposals_committed_total etcd_server_proposals_applied_total etcd_server_proposals_pending
etcd_server_proposals_failed_total etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
etcd_disk_wal_fsync_duration_seconds_bucket etcd_network_peer_round_trip_time_seconds_bucket
etcd_network_peer_sent_bytes_total etcd_network_peer_received_bytes_total etcd_network_peer_sent_failures_total
etcd_network_client_grpc_sent_bytes_total etcd_network_client_grpc_received_bytes_total etcd_debugging_mvcc_watcher_total
etcd_debugging_mvcc_keys_total etcd_debugging_mvcc_current_revision etcd_debugging_mvcc_compact_revision
grpc_server_started_total grpc_server_handled_total grpc_server_handling_seconds_bucket process_start_time_seconds
etcd_server_version etcd_server_id etcd_server_is_learner etcd_mvcc_put_total
process_cpu_seconds_total process_resident_memory_bytes process_open_fds process_max_fds""".split()
LARGE = {"key": b"large", "value": bytes((10 << 20) - 100), "prev_kv": True}
WIDE = {"success": [{"request_put": {"key": b"k%d" % number}} for number in range(10_000)]}


class LargeCluster(EtcdCluster):
    """A cluster whose nodes accept large commands, except the one that is `forgotten`."""
    forgotten = None

    def write_settings(self, node, settings):
        # A debug build on a busy host needs longer for such a command than the default election timeout.
        raft = {"election": "1s..2s", "logPinned": 0, "maximumCommandBytes": "4MiB" if node == self.forgotten else "12MiB"}
        return super().write_settings(node, {**settings, "raft": raft, "metrics": {"listen": [f"tcp:{self.proxies[node]}"]}})


def client(node, scheme="grpc"): return connect(f"{scheme}://{cluster.addresses[node]}", timeout=60)


def refusal(node, method, request):
    try:
        client(node).call(method, request)
    except Refused as error:
        return error.args[1].removeprefix("etcdserver: ")


def get(address, path):
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}{path}").read().decode()


def metrics(address):
    samples = [line.rsplit(" ", 1) for line in get(address, "/metrics").splitlines() if line[0] != "#"]
    assert len(samples) == len(dict(samples)), f"{address} has a series twice"
    return {name: float(value) for name, value in samples}


def compact(node):
    """Compacts a log, and returns whether all its entries went."""
    cluster.must("put", "other", "1")
    cluster.raftctl("--no-follow", "compact-log", on=node)
    return re.search(r"at entry (\d+)@.* begins after entry \1 ", (cluster.directory / f"{node}.log").read_text())


with LargeCluster() as cluster:
    leader = cluster.leader()
    follower, offline = (node for node in NODES if node != leader)
    expect("the defaults are etcd's", [refusal(follower, "Put", LARGE), refusal(follower, "Txn", WIDE)],
           ["request is too large", "too many operations in txn request"])
    cluster.kill(offline)
    cluster.must("store", "limits", "--request-size", "10MiB", "--operations", "10000")
    watcher, replies = client(follower), queue.Queue()
    watcher.watch({"key": b"large", "prev_kv": True}, replies)
    replies.get(timeout=60)
    # A debug build needs most of a call's timeout to decode 10 MiB of JSON.
    in_json = LARGE | {"value": bytes(2 << 20)} if cluster.programs.name == "debug" else LARGE
    for scheme, put in ("http", in_json), ("grpc", LARGE), ("grpc", LARGE):
        reply = client(follower, scheme).call("Txn", {"success": [{"request_put": put}]})
        event = replies.get(timeout=60)["events"][0]
        expect(f"{scheme}: a large value reaches a watch through a follower", event["kv"]["value"] == put["value"], True)
    for scheme in "grpc", "http":
        expect(f"{scheme}: a follower takes 10,000 operations", len(client(follower, scheme).call("Txn", WIDE)["responses"]), 10_000)
    expect("previous values are whole", [len(each["prev_kv"]["value"]) for each in (event, reply["responses"][0]["response_put"])],
           [len(LARGE["value"])] * 2)

    for node in leader, follower:
        wait_until("the log is compacted", lambda: compact(node))
    cluster.forgotten = offline
    cluster.start(offline)
    leader = cluster.leader()
    expect("a member that was away has the value", client(offline).call("Range", {"key": b"large"})["kvs"][0]["value"] == LARGE["value"], True)
    expect("it has the limits", refusal(offline, "Txn", WIDE), None)
    expect("a node names its own limit", "raft.maximumCommandBytes" in refusal(offline, "Put", LARGE), True)
    cluster.must("verify")
    expect("it got them from a snapshot", "raft.snapshot.installed" in (cluster.directory / f"{offline}.log").read_text(), True)

    leader = cluster.leader()
    pages = [metrics(address) for address in cluster.addresses]
    expect("the leader has all series", {name.partition("{")[0] for name in pages[leader]} & {*SERIES}, {*SERIES})
    own_port = cluster.proxies[leader]
    expect("so has its port for metrics", {name.partition("{")[0] for name in metrics(own_port)} & {*SERIES}, {*SERIES})
    expect("that port has /health", {get(own_port, path) for path in ("/health", "/health?serializable=true")},
           {'{"health":"true","reason":""}'})
    expect("one member leads", [page["etcd_server_is_leader"] for page in pages], [node == leader for node in NODES])
    page, labels = pages[follower], 'grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"'
    expect("an open stream is started, and not handled",
           [page["grpc_server_started_total{%s}" % labels], page['grpc_server_handled_total{grpc_code="OK",%s}' % labels]], [1, 0])
    expect("traffic is counted", [page[f"etcd_network_client_grpc_{way}_bytes_total"] > 20 << 20 for way in ("sent", "received")], [True] * 2)
