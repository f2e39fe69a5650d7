#!/usr/bin/env python3
"""Runs clusters that mix x86-64 and arm64, and moves their data from each architecture to the other. `make cross-check` calls it.

usage: mix-architectures.py

In each direction, two of three nodes move to the other architecture with their data directories. Then the leader is killed under
load, and the other architecture takes over, installs a snapshot of the first one, and restores its backup. After each step all
members must have the same digest and every acknowledged write.

BINARIES is the directory of raftd and raftctl for x86-64, by default .build-test/debug. Those for arm64 come from
scripts/cross-build.sh.
"""
import contextlib, json, shutil, signal, subprocess, sys, time

sys.dont_write_bytecode = True
from lib.checks import require
from lib.client import load, put
from lib.cluster import ROOT, Cluster, binaries, wait_until

PROGRAMS = {"x86-64": binaries(".build-test/debug"), "arm64": ROOT / ".build-cross/bin"}
# An emulated debug build is slow.
TIMEOUT = 120
STATES_DIVERGED = 6  # An exit code of raftctl.


class Mixed(Cluster):
    """Nodes that each have an architecture. The raftctl of node 1's first architecture operates them."""

    def __init__(self, architectures):
        super().__init__("architectures", nodes=architectures, programs=PROGRAMS[architectures[1]])
        self.architectures = architectures
        self.acknowledged = {}

    def raftd(self, node, command, *arguments):
        """Returns the command line of the node's raftd."""
        settings = {
            "transport.listen": [f"unix:{self.directory}/{node}.peer"], "bootstrap": True,
            "members": [f"{other}=unix:{self.directory}/{other}.peer" for other in self.nodes],
            "raft.heartbeat": "500ms", "raft.election": "5s..10s",
        }
        return [PROGRAMS[self.architectures[node]] / "raftd", command, "--config", self.write_settings(node, settings), *arguments]

    def start(self, node):
        self.launch(node, self.raftd(node, "run"))

    def run_offline(self, node, *arguments):
        ran = subprocess.run(self.raftd(node, *arguments), capture_output=True, text=True, timeout=TIMEOUT)
        require(ran.returncode == 0, otherwise=f"raftd {arguments[0]} on node {node}", evidence=[ran.stdout, ran.stderr])

    def until_done(self, *arguments, on=None):
        """Retries a call that is rejected while a member starts or catches up, and returns its output."""
        deadline = time.monotonic() + TIMEOUT
        while (ran := self.raftctl(*arguments, on=on, timeout=TIMEOUT)).returncode:
            may_retry = ran.returncode != STATES_DIVERGED and len(self.running()) == len(self.processes)
            require(may_retry and time.monotonic() < deadline, otherwise=f"raftctl {' '.join(arguments)}",
                    evidence=[ran.stdout, ran.stderr])
            time.sleep(1)
        return ran.stdout

    def leadership(self):
        """Returns the leader and its term."""
        status = json.loads(self.until_done("status", "--output=json"))
        return status["health"]["leader"], status["term"]

    def lead(self, node):
        """Transfers the leadership to a node, and returns its term."""
        self.until_done("transfer-leader", str(node))
        return self.leadership()[1]

    def require_leader(self, node, term):
        """Fails unless a node has led since that term began. Otherwise a step would test another architecture than it says."""
        found = self.leadership()
        require(found == (node, term), otherwise=f"node {node} should lead term {term}, but the leader and term are {found}")

    def has_installed_snapshot(self, node):
        return b"raft.snapshot.installed" in (self.directory / f"{node}.log").read_bytes()

    @contextlib.contextmanager
    def load(self):
        """Writes new keys at all members, and yields the growing list of acknowledged writes."""
        prefix = f"clé/{len(self.acknowledged)}/"
        sockets = [self.client_socket(node) for node in self.nodes]
        with load(sockets, lambda number: put(f"{prefix}{number}".encode(), value(number).encode())) as writes:
            yield writes
        self.acknowledged |= {f"{prefix}{write.number}": value(write.number) for write in writes}

    def write(self, count):
        with self.load() as writes:
            wait_until(f"{count} writes are acknowledged", lambda: len(writes) >= count, seconds=TIMEOUT)

    def verify(self, step):
        digests = [member.get("digest") for member in json.loads(self.until_done("verify", "--output=json"))["members"]]
        require(len(digests) == len(self.nodes) and len(set(digests)) == 1 and None not in digests,
                otherwise=f"{step}: the members have the digests {digests}")
        for node in self.nodes:
            stored = dict(map(str.split, self.until_done("list", "--consistency=follower", "--no-follow", on=node).splitlines()))
            lost = [key for key, text in self.acknowledged.items() if stored.get(key) != text]
            require(not lost, otherwise=f"{step}: node {node} lacks {len(lost)} acknowledged writes, such as {lost[:10]}")
        print(f"ok: {step}, with {len(self.acknowledged)} acknowledged writes", flush=True)


class Restored(Mixed):
    """One node that starts from a backup."""

    def __init__(self, architecture, backup, acknowledged):
        super().__init__({1: architecture})
        self.backup = backup
        self.acknowledged = acknowledged

    def form(self):
        self.run_offline(1, "restore", self.backup)
        self.start(1)


def value(number):
    """Returns short values, and long ones, which the store keeps only in files."""
    return f"{number}," * (1000 if number % 10 == 0 else 1)


def move(source, target):
    # Each architecture counts as a release. Node 1 keeps the established one, so it never has to yield the leadership (rule H7).
    with Mixed(dict.fromkeys([1, 2, 3], source)) as cluster:
        cluster.lead(1)
        cluster.write(30)
        for node in 2, 3:
            cluster.until_done("snapshot", on=node)
        cluster.write(30)
        cluster.verify(f"three {source} nodes have formed a cluster")

        for node, how in (2, signal.SIGKILL), (3, signal.SIGTERM):
            status = cluster.stop(node, how)
            require(status == 0 or how == signal.SIGKILL, otherwise=f"node {node} has exited with {status}")
            cluster.architectures[node] = target
            cluster.run_offline(node, "inspect")
            cluster.start(node)
            cluster.write(10)
            cluster.verify(f"{target} runs on the data directory that {source} has left after {how.name}")
            require(not cluster.has_installed_snapshot(node), otherwise=f"node {node} has replaced its data with a snapshot")

        with cluster.load() as writes:
            term = cluster.lead(1)
            cluster.require_leader(1, term)
            cluster.kill(1)
            before = len(writes)
            wait_until("another node commits writes", lambda: len(writes) > before + 30, seconds=TIMEOUT)
        cluster.start(1)
        cluster.verify(f"the leader has failed over from {source} to {target}")

        term = cluster.lead(1)
        backup = cluster.directory / "backup"
        cluster.until_done("backup", str(backup))
        cluster.kill(3)
        shutil.rmtree(cluster.directory / "3")
        cluster.until_done("snapshot", on=1)
        cluster.until_done("compact-log", on=1)
        cluster.start(3)
        wait_until("node 3 installs a snapshot", lambda: cluster.has_installed_snapshot(3), seconds=TIMEOUT)
        cluster.require_leader(1, term)
        cluster.verify(f"{target} has installed a snapshot of {source}")

        with Restored(target, backup, cluster.acknowledged) as restored:
            restored.verify(f"{target} has restored a backup of {source}")


for architecture, programs in PROGRAMS.items():
    require((programs / "raftd").exists(), otherwise=f"{programs} has no raftd for {architecture}: run make cross-check")
move("x86-64", "arm64")
move("arm64", "x86-64")
