#!/usr/bin/env python3
"""Upgrades real clusters under load from the last release to the working tree, one node after another, and goes back.

usage: check-upgrade.py [keyvalue] [sql]

In each direction, one node is killed, one loses its data and gets a snapshot from the other release, and the leader is stopped.
These two rollouts hold the version. A third one upgrades with the default, so that the cluster raises its version.
While a node is down, the other two must acknowledge writes. After each step all members must have the same digest and every
acknowledged write, and both releases must be able to lead. An SQL database that has got checksums must not open in 0.1.0, so its
node goes back as the changelog says.

BINARIES is the directory of the new raftd and raftctl, and OLD_BINARIES that of the old ones, which need the same SQLite. Without
it, the last release in scripts/releases.txt is built once, below .build/releases. BRIEF=1 writes less, and does not go back.
"""
import json, os, pathlib, shutil, signal, subprocess, sys, time

sys.dont_write_bytecode = True
from lib import releases
from lib.client import load, put
from lib.cluster import BRIEF, Cluster, binaries, wait_until

NEW = binaries()
MACHINES = ["keyvalue", "sql"]
# How nodes 1, 2 and 3 go down.
FAULTS = ["killed", "erased", "stopped"]
STOPS = ["stopped"] * 3


def last_release():
    """Returns the directory of the old programs."""
    if os.environ.get("OLD_BINARIES"):
        return pathlib.Path(os.environ["OLD_BINARIES"]).resolve()
    folder = releases.last_release()
    subprocess.run(["make", "-C", folder, "static"], check=True)
    return folder / ".build/static/release"


class Upgraded(Cluster):
    """Three nodes, each with programs of its own. The old raftctl operates them, because clients are upgraded last."""

    def __init__(self, machine, old):
        super().__init__("upgrade", programs=old)
        self.machine = machine
        self.holds_version = True
        self.release = dict.fromkeys(self.nodes, old)

    def start(self, node):
        settings = {
            "transport.listen": [f"unix:{self.directory}/{node}.peer"], "bootstrap": True, "machine.module": self.machine,
            "members": [f"{other}=unix:{self.directory}/{other}.peer" for other in self.nodes],
            "raft.heartbeat": "100ms", "raft.election": "1s..2s", "raft.snapshotEntries": 500, "raft.holdVersion": self.holds_version,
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
        wait_for_writes(f"under node {node}", writes, 10 if BRIEF else 300)

    def replace(self, node, programs, how, writes):
        # Node 3 is the last to change its release.
        self.lead(3, writes)
        if self.stop(node, signal.SIGTERM if how == "stopped" else signal.SIGKILL) != 0 and how == "stopped":
            sys.exit(f"FAILED: node {node} has ended with an error. {self.end_of_log(node)}")
        wait_for_writes(f"without node {node}", writes, 10)
        if how == "erased":
            shutil.rmtree(self.directory / str(node))
            self.must("snapshot", on=3)
            self.must("compact-log", on=3)
        elif self.machine == "sql" and programs != NEW:
            self.take_database_back(node, programs)
        log = self.directory / f"{node}.log"
        start = log.stat().st_size
        self.release[node] = programs
        self.start(node)
        if how == "erased":
            wait_until(f"node {node} installs a snapshot", lambda: b"raft.snapshot.installed" in log.read_bytes()[start:])
        # An erased node can lead only after the cluster has promoted it again.
        self.lead(node, writes)

    def take_database_back(self, node, programs):
        """Checks that the old release leaves the database alone, and then removes it."""
        files = list((self.directory / str(node)).glob("state.sqlite*"))
        def contents():
            return {file: file.read_bytes() for file in files if file.is_file()}
        before = contents()
        ran = subprocess.run([programs / "raftd", "run", "--config", self.directory / f"{node}.yaml"], capture_output=True, timeout=60)
        if ran.returncode == 0 or b"state.sqlite-part" not in ran.stderr or contents() != before:
            sys.exit(f"FAILED: the old release has not left the database of node {node} alone: {ran.stderr[-500:]}")
        subprocess.run(["rm", "-r", *files], check=True)

    def check(self, writes, step):
        digests = [member.get("digest") for member in json.loads(self.must("verify", "--output=json"))["members"]]
        if len(digests) != 3 or len(set(digests)) != 1 or None in digests:
            sys.exit(f"FAILED: {step}: the members have the digests {digests}")
        numbers = [write.number for write in writes]
        stored = self.stored()
        if lost := [number for number in numbers if stored.get(number) != value(number)]:
            sys.exit(f"FAILED: {step}: {len(lost)} acknowledged writes are lost, such as {lost[:10]}")
        print(f"ok: {self.machine}, {step}: all members have the {len(numbers)} acknowledged writes", flush=True)


def wait_for_writes(when, writes, count):
    """Waits for writes that are sent from now on, because the answers to earlier ones prove no quorum."""
    before, now = len(writes), time.time()
    wait_until(f"writes succeed {when}", lambda: sum(write.sent > now for write in writes[before:]) > count)


def value(number):
    """Returns short values, and long ones, which the store keeps only in files."""
    return str(number) * (100 if number % 10 == 0 else 1)


if set(sys.argv[1:]) - set(MACHINES):
    sys.exit(__doc__)
old = last_release()
if old.samefile(NEW):
    print("SKIPPED: the comparison of releases, which needs other programs in OLD_BINARIES. Only restarts are tested.", flush=True)
    rollouts = [("restarted", NEW, FAULTS)]
else:
    print(f"old: {old}\nnew: {NEW}", flush=True)
    rollouts = [("upgraded", NEW, FAULTS)] + ([] if BRIEF else [("rolled back", old, FAULTS), ("upgraded for good", NEW, STOPS)])
for machine in sys.argv[1:] or MACHINES:
    with Upgraded(machine, old) as cluster:
        if machine == "sql":
            cluster.must("sql", "CREATE TABLE item (id INTEGER PRIMARY KEY, value TEXT, token)")
            # The digests have these row ids, which a plain VACUUM would change.
            cluster.must("sql", "CREATE TABLE gaps (a CHECK (a > 0)); INSERT INTO gaps (rowid, a) VALUES (7, 1), (90, 2)")
        with load([cluster.client_socket(node) for node in cluster.nodes], cluster.command) as writes:
            for name, programs, ways in rollouts:
                cluster.holds_version = ways is FAULTS
                for node, how in enumerate(ways, 1):
                    cluster.replace(node, programs, how, writes)
                    cluster.check(writes, f"node {node} was {how} and {name}")
            if not cluster.holds_version:
                # This returns once the version is raised, so that the last writes use it.
                cluster.until_done("raise-version")
                cluster.lead(1, writes)
        cluster.check(writes, "at the end")
