#!/usr/bin/env python3
"""Checks users on three members: tokens and revocations at a member that lags, a restart, and root's lost password."""
import concurrent.futures, queue, subprocess
from api import Refused, connect
from cluster import NODES, EtcdCluster
from lib.checks import expect

DENIED, INVALID = (7, "etcdserver: permission denied"), (16, "etcdserver: invalid auth token")
KEY = {"key": b"a"}
pool = concurrent.futures.ThreadPoolExecutor(8)


def client(node, token=None, scheme="http"): return connect(f"{scheme}://{cluster.addresses[node]}", token=token)
def log_in(node, name, password="secret"): return client(node).call("Authenticate", {"name": name, "password": password})["token"]


def refusal(caller, method, request=KEY):
    try:
        caller.call(method, request)
    except Refused as error:
        return error.args


def watch(caller):
    """Returns the reason for which a watch is refused, or None."""
    replies = queue.Queue()
    caller.watch(KEY, replies)
    return replies.get(timeout=30).get("cancel_reason")


def while_lagging(change, *calls):
    """Makes a change that a follower does not hear of, until it has got the calls. Returns their results."""
    leader = cluster.leader()
    follower = (leader + 1) % len(NODES)
    cluster.cut.update((node, follower) for node in NODES)
    result = change(leader)
    answers = [pool.submit(call, follower, result) for call in calls]
    concurrent.futures.wait(answers, timeout=0.2)  # Only a wrong answer can come in this time.
    cluster.cut.clear()
    return [answer.result() for answer in answers]


with EtcdCluster(partitions=True) as cluster:
    setup = client(0)
    for name in "root", "app":
        setup.call("UserAdd", {"name": name, "password": "secret"})
        setup.call("RoleAdd", {"name": name})
        setup.call("UserGrantRole", {"user": name, "role": name})
    setup.call("AuthEnable", {})
    root = cluster.token = log_in(1, "root")
    app = log_in(2, "app")

    for scheme in "http", "grpc":
        grant = {"name": "app", "perm": {"permType": "READWRITE", **KEY}}
        expect(f"{scheme}: a member that lags allows a new right", while_lagging(
            lambda node: client(node, root).call("RoleGrantPermission", grant),
            lambda node, _: refusal(client(node, app, scheme), "Range"),
            lambda node, _: watch(client(node, app, scheme))), [None] * 2)
        expect(f"{scheme}: a member that lags accepts a new token", while_lagging(
            lambda node: log_in(node, "app"),
            lambda node, new: refusal(client(node, new, scheme), "Range", {**KEY, "serializable": True}),
            lambda node, new: refusal(client(node, new, scheme), "Put"),
            lambda node, new: watch(client(node, new, scheme))), [None] * 3)
        expect(f"{scheme}: a member that lags refuses a revoked right", while_lagging(
            lambda node: client(node, root).call("RoleRevokePermission", {"role": "app", **KEY}),
            lambda node, _: refusal(client(node, app, scheme), "Range"),
            lambda node, _: refusal(client(node, app, scheme), "Put")), [DENIED] * 2)

    cluster.must("snapshot")
    for node in NODES:
        cluster.kill(node)
    for node in NODES:
        cluster.start(node)
    cluster.leader()
    expect("tokens and rights outlast a crash", [refusal(client(node, app), "Put") for node in NODES], [DENIED] * 3)

    subprocess.run([cluster.programs / "raftctl", f"--endpoint=unix:{cluster.client_socket(cluster.leader())}", "store",
                    "root-password"], input=b"found\n", stdout=subprocess.DEVNULL, check=True)
    expect("a new password ends the tokens", [refusal(client(node, root), "Range") for node in NODES], [INVALID] * 3)
    expect("raftctl sets the password of root", refusal(client(0, log_in(1, "root", "found")), "AuthDisable", {}), None)
