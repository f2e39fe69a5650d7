#!/usr/bin/env python3
"""Upgrades real clusters under load from the last release to the working tree, one node after another, and goes back.

usage: check-upgrade.py [keyvalue] [sql]

In each direction, one node is killed, one loses its data and gets a snapshot from the other release, and the leader is stopped.
After each step all members must have the same digest and every acknowledged write, and both releases must be able to lead.

BINARIES is the directory of the new raftd and raftctl, and OLD_BINARIES that of the old ones. Without it, the last release is
built once, below .build/releases. Before the first tag there is nothing to compare, and only the restarts are tested.
BRIEF=1 writes less, and does not go back.
"""
import json, os, pathlib, shutil, signal, subprocess, sys

sys.dont_write_bytecode = True
from lib.client import load, put
from lib.cluster import BRIEF, ROOT, Cluster, binaries, wait_until

NEW = binaries()
MACHINES = ["keyvalue", "sql"]


def last_release():
    """Returns the directory of the old programs; that of the new ones if nothing is released yet."""
    if os.environ.get("OLD_BINARIES"):
        return pathlib.Path(os.environ["OLD_BINARIES"]).resolve()

    def git(*arguments):
        return subprocess.check_output(["git", "-C", ROOT, *arguments], text=True).split()

    tags = git("tag", "--merged=HEAD", "--sort=version:refname", "--list", "[0-9]*.[0-9]*.[0-9]*")
    if not tags:
        if len(list((ROOT / "Tests/Server/IntegrationTests/Kept").iterdir())) > 1:
            sys.exit("this clone lacks the tag of the last release: fetch the whole history, or set OLD_BINARIES")
        return NEW
    folder = ROOT / ".build/releases" / tags[-1]
    if not folder.exists():
        git("-c", "advice.detachedHead=false", "clone", "--quiet", "--branch", tags[-1], ROOT, folder)
    subprocess.run(["make", "-C", folder, "static"], check=True)
    return folder / ".build/static/release"


class Upgraded(Cluster):
    """Three nodes, each with programs of its own. The old raftctl operates them, because clients are upgraded last."""

    def __init__(self, machine, old):
        super().__init__("upgrade", programs=old)
        self.machine = machine
        self.release = dict.fromkeys(self.nodes, old)

    def start(self, node):
        settings = {
            "transport.listen": [f"unix:{self.directory}/{node}.peer"], "bootstrap": True, "machine.module": self.machine,
            "members": [f"{other}=unix:{self.directory}/{other}.peer" for other in self.nodes],
            "raft.heartbeat": "100ms", "raft.election": "1s..2s", "raft.snapshotEntries": 500, "raft.holdVersion": True,
        }
        self.launch(node, [self.release[node] / "raftd", "run", "--config", self.write_settings(node, settings)])

    def command(self, number):
        if self.machine == "sql":
            return {"statements": [f"INSERT INTO item VALUES ({number}, '{value(number)}', random())"]}
        return put(b"%d" % number, value(number).encode())

    def stored(self):
        if self.machine == "sql":
            return dict(json.loads(self.must("sql", "--output=json", "SELECT id, value FROM item"))["results"][0]["rows"])
        return {int(key): text for key, text in map(str.split, self.must("list").splitlines())}

    def until_done(self, *arguments):
        """Repeats a call that is refused while a member catches up."""
        def is_done():
            if len(self.running()) < len(self.nodes):
                sys.exit("FAILED: a node does not run")
            return self.raftctl(*arguments).returncode == 0
        wait_until(f"raftctl {' '.join(arguments)} succeeds", is_done)

    def lead(self, node, writes):
        self.until_done("transfer-leader", str(node))
        before = len(writes)
        wait_until(f"writes succeed under node {node}", lambda: len(writes) > before + (10 if BRIEF else 300))

    def replace(self, node, programs, how, writes):
        # Node 3 is the last to change its release.
        self.lead(3, writes)
        if self.stop(node, signal.SIGTERM if how == "stopped" else signal.SIGKILL) != 0 and how == "stopped":
            sys.exit(f"FAILED: node {node} has ended with an error. {self.end_of_log(node)}")
        if how == "erased":
            shutil.rmtree(self.directory / str(node))
            self.must("snapshot", on=3)
            self.must("compact-log", on=3)
        log = self.directory / f"{node}.log"
        start = log.stat().st_size
        self.release[node] = programs
        self.start(node)
        if how == "erased":
            wait_until(f"node {node} installs a snapshot", lambda: b"raft.snapshot.installed" in log.read_bytes()[start:])
        # An erased node can lead only after the cluster has promoted it again.
        self.lead(node, writes)

    def check(self, writes, step):
        digests = [member.get("digest") for member in json.loads(self.must("verify", "--output=json"))["members"]]
        if len(digests) != 3 or len(set(digests)) != 1 or None in digests:
            sys.exit(f"FAILED: {step}: the members have the digests {digests}")
        numbers = [write.number for write in writes]
        stored = self.stored()
        if lost := [number for number in numbers if stored.get(number) != value(number)]:
            sys.exit(f"FAILED: {step}: {len(lost)} acknowledged writes are lost, such as {lost[:10]}")
        print(f"ok: {self.machine}, {step}: all members have the {len(numbers)} acknowledged writes", flush=True)


def value(number):
    """Returns short values, and long ones, which the store keeps only in files."""
    return str(number) * (100 if number % 10 == 0 else 1)


if set(sys.argv[1:]) - set(MACHINES):
    sys.exit(__doc__)
old = last_release()
if old.samefile(NEW):
    print("SKIPPED: the comparison of releases, which needs a tag, or other programs in OLD_BINARIES. Only restarts are tested.", flush=True)
    rollouts = [("restarted", NEW)]
else:
    print(f"old: {old}\nnew: {NEW}", flush=True)
    rollouts = [("upgraded", NEW)] + ([] if BRIEF else [("rolled back", old)])
for machine in sys.argv[1:] or MACHINES:
    with Upgraded(machine, old) as cluster:
        if machine == "sql":
            cluster.must("sql", "CREATE TABLE item (id INTEGER PRIMARY KEY, value TEXT, token)")
        with load([cluster.client_socket(node) for node in cluster.nodes], cluster.command) as writes:
            for name, programs in rollouts:
                for node, how in (1, "killed"), (2, "erased"), (3, "stopped"):
                    cluster.replace(node, programs, how, writes)
                    cluster.check(writes, f"node {node} was {how} and {name}")
        cluster.check(writes, "at the end")
