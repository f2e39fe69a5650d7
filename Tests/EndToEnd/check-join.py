#!/usr/bin/env python3
"""Checks with real processes that a new member catches up, and that the status says why if it cannot (rules S13, S14).

usage: check-join.py [PART[=MIB]]...

  steady=100   a node joins a state of this size under writes at 0.3 of the link's speed, with one snapshot
  full=180     a node joins a state that takes 45 % of each disk, and the leader needs no further space
  tight=100    the leader's disk is too small for the log, and then the node's for the snapshot; both show in the status
  backup=40    a slow backup under writes takes at most twice the state of further disk space
  large=4096   a node joins an SQL database under 500 updates a second; only if named. Needs 6 times the size of disk

BINARIES is the directory of raftd and raftctl. MACHINES chooses among keyvalue and sql, and VOTERS (default 3) is the size of
the cluster. The small disks need root. BRIEF=1 does without them, and allows elections.
"""
import contextlib, json, os, random, subprocess, sys, threading, time

sys.dont_write_bytecode = True
from lib.checks import require
from lib.client import Connection, put
from lib.cluster import BRIEF, Cluster, background, binaries, wait_until

MIB = 1 << 20
VOTERS = int(os.environ.get("VOTERS", 3))


class Joining(Cluster):
    """Voters with a state of `size` MiB, each on a disk of `disk` MiB if that is given, and one node that joins."""
    NEW = 9

    def __init__(self, machine, size, disk=None, rate=0, row_bytes=16_000, settings=None):
        super().__init__("join", range(1, VOTERS + 1), binaries())
        self.machine, self.size, self.disk, self.rate, self.row_bytes = machine, size, disk, rate, row_bytes
        self.more_settings = settings or {}
        self.voters = list(self.nodes)
        self.rows = size * MIB // row_bytes
        self.mounts = []
        self.failed_writes = []

    def __exit__(self, *error):
        for mount in self.mounts:
            subprocess.run(["umount", "--lazy", mount])
        super().__exit__(*error)

    def peer(self, node):
        return f"{node}=unix:{self.directory}/{node}.peer"

    def start(self, node, disk=None):
        if (disk := disk or self.disk) and not BRIEF:
            self.mounts.append(self.directory / str(node))
            self.mounts[-1].mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={disk}m,mode=700", "none", self.mounts[-1]], check=True)
        settings = {"transport.listen": [self.peer(node).split("=")[1]], "machine.module": self.machine,
                    "raft.heartbeat": "100ms", "raft.election": "1s..2s", "raft.snapshotRate": self.rate, **self.more_settings}
        if node in self.voters:
            settings |= {"members": [self.peer(voter) for voter in self.voters], "bootstrap": True}
        self.launch_raftd(node, self.write_settings(node, settings))
        self.nodes = list(self.voters)

    def form(self):
        super().form()
        self.leader = wait_until("a node leads", lambda: self.status(1).get("leader"))
        if self.machine == "sql":
            self.must("sql", "CREATE TABLE items (id INTEGER PRIMARY KEY, value BLOB)")
            step = 2 * MIB // self.row_bytes
            commands = [{"statements": [
                f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + step - 1}) "
                f"INSERT INTO items SELECT i, zeroblob({self.row_bytes}) FROM n"]} for first in range(0, self.rows, step)]
        else:
            self.must("store", "limits", f"--size={self.size * 5 // 4 + 1}MiB", "--history-size=4MiB")
            commands = map(self.update, range(self.rows))
        connection = Connection(self.client_socket(self.leader))
        for command in commands:
            wait_until("a write succeeds", lambda: self.propose(connection, command), pause=0.05)
        wait_until("the log is purged", self.compact)
        self.failed_writes, self.term = [], self.status()["term"]

    def compact(self):
        self.must("--no-follow", "compact-log", on=self.leader, timeout=600)
        status = self.status()
        return status["purgedIndex"] >= status["commitIndex"] - 1

    def update(self, row):
        value = random.randbytes(self.row_bytes)
        if self.machine == "sql":
            return {"statements": [f"UPDATE items SET value = '{value.hex()[:self.row_bytes]}' WHERE id = {row}"]}
        return put(b"item/%d" % row, value)

    def propose(self, connection, command):
        # Each SQL command reserves 4 MiB, so a small disk admits only a few at a time. RaftClient retries the others too.
        for attempt in range(1, 21):
            try:
                return connection.propose(command)
            except OSError as error:
                if attempt == 20 or "the writes in flight may need" not in str(error):
                    return self.failed_writes.append(str(error))
                time.sleep(0.05)

    @contextlib.contextmanager
    def writing(self, per_second):
        """Updates random rows at a steady rate, and yields a function that returns the rate that was reached."""
        stop, start, done, clients = threading.Event(), time.monotonic(), [], 8

        def write():
            connection, due = Connection(self.client_socket(self.leader)), start + random.random() * clients / per_second
            while not stop.wait(max(0, due - time.monotonic())):
                due += clients / per_second
                done.append(self.propose(connection, self.update(random.randrange(self.rows))))

        threads = [background(write) for _ in range(clients)]
        try:
            yield lambda: len(done) / (time.monotonic() - start)
        finally:
            stop.set()
        for thread in threads:
            thread.join()

    def status(self, node=None):
        return json.loads(self.raftctl("--no-follow", "--output=json", "status", on=node or self.leader).stdout or "{}")

    def used(self):
        """Returns the MiB in use on the leader's disk. That includes deleted files which are still open."""
        disk = os.statvfs(self.directory / str(self.leader))
        return (disk.f_blocks - disk.f_bavail) * disk.f_frsize / MIB

    def add(self, disk=None):
        self.most_used, self.problems, self.added, self.installed = self.used(), {}, time.monotonic(), None
        self.start(self.NEW, disk)
        wait_until("the node runs", lambda: self.status(self.NEW))
        self.must("member", "add", self.peer(self.NEW), "--learner")

    def watch(self, what, condition, seconds=300):
        """Waits for a condition of the leader's status, and checks meanwhile that the leader is well."""
        def look():
            status = self.status()
            self.most_used = max(self.most_used, self.used())
            self.problems |= {problem["message"]: problem for problem in status["health"]["problems"]}
            if not self.installed and "raft.snapshot.installed" in (self.directory / f"{self.NEW}.log").read_text():
                self.installed = time.monotonic()
            require(BRIEF or status["term"] == self.term, otherwise="there was an election")
            require(not status["lowOnSpace"] and not status["diskFull"], otherwise="the leader is low on disk space")
            return condition(status)
        return wait_until(what, look, seconds)

    def catch_up(self, seconds=300):
        """Waits until the node has what was committed at the last look, twice in a row."""
        committed = [2**62, 2**62]

        def is_current(status):
            committed.append(status["commitIndex"])
            applied = self.status(self.NEW).get("appliedIndex", 0)
            return self.installed and applied >= committed[-2]
        self.watch("the node has caught up", is_current, seconds)
        require(BRIEF or not self.failed_writes,
                otherwise=f"{len(self.failed_writes)} writes have failed: {self.failed_writes[:3]}")
        now = time.monotonic()
        return f"joined in {now - self.added:.0f} s, the last {now - self.installed:.1f} s after the install"

    def snapshots(self):
        return (self.directory / f"{self.leader}.log").read_text().count("raft.snapshot.offered")

    def warning(self, status, *parts):
        return next((problem["message"] for problem in status["health"]["problems"]
                     if problem["severity"] == "warning" and all(part in problem["message"] for part in parts)), None)


def steady(machine, size=100):
    rate = size * MIB // (3 if BRIEF else 25)
    with Joining(machine, size, disk=size * 5, rate=rate) as cluster:
        with cluster.writing(0.3 * rate / cluster.row_bytes) as reached:
            cluster.add()
            result = f"{cluster.catch_up()}, under writes at {reached() * cluster.row_bytes / rate:.2f} of the link"
        require(BRIEF or cluster.snapshots() == 1, otherwise=f"the node has needed {cluster.snapshots()} snapshots")
        require(BRIEF or any("/s, about" in message for message in cluster.problems),
                otherwise=f"no progress: {cluster.problems}")
        cluster.must("verify")
        return result if BRIEF else f"{result}; at most {cluster.most_used:.0f} of {cluster.disk} MiB in use"


def full(machine, size=180):
    with Joining(machine, size, disk=size * 100 // 45) as cluster:
        # After a purge, the next writes make the log allocate its reserve again.
        for _ in range(3):
            cluster.propose(Connection(cluster.client_socket(cluster.leader)), cluster.update(0))
            time.sleep(1)
        before = cluster.used()
        cluster.add(disk=3 * size)
        result = cluster.catch_up()
        extra = (cluster.most_used - before) / size
        require(extra < 0.05, otherwise=f"the leader has needed {extra:.2f} of the state")
        return f"{result}; the leader has needed {extra:.3f} of the state"


def tight(machine, size=100):
    rate = size * MIB // 100
    with Joining(machine, size, disk=size * 3, rate=rate) as cluster:
        with cluster.writing(2 * rate / cluster.row_bytes):
            cluster.add(disk=4 * size)
            first = cluster.watch("the status warns", lambda status: cluster.warning(status, "writes:", "lacks about"))
        cluster.catch_up()
        cluster.watch("the warning ends", lambda status: not cluster.warning(status, "transfer"))
    with Joining(machine, size) as cluster:
        cluster.add(disk=size * 3 // 2)
        second = cluster.watch("the status warns", lambda status: cluster.warning(status, f"node {cluster.NEW} lacks"))
        require(not any(cluster.mounts[0].glob("snapshot-*")), otherwise="a snapshot was sent that cannot be installed")
        subprocess.run(["mount", "-o", f"remount,size={3 * size}m", cluster.mounts[0]], check=True)
        cluster.catch_up()
    return f"{first}\n  {second}"


def backup(machine, size=40):
    # By default the log would still grow after the first measurement, and that would count against the backup.
    short_log = {"raft.snapshotBytes": size * MIB // 4, "raft.logRetained": 100}
    with Joining(machine, size, disk=size * 12, settings=short_log) as cluster:
        with cluster.writing(size * MIB / 8 / cluster.row_bytes):
            def most_used(is_over):
                sizes = []
                wait_until("the measurement ends", lambda: sizes.append(cluster.used()) or is_over(), 300, pause=0.05)
                return max(sizes)
            end = time.monotonic() + 30
            alone = most_used(lambda: time.monotonic() > end)
            command = [cluster.programs / "raftctl", f"--endpoint=unix:{cluster.client_socket(cluster.leader)}", "backup"]
            with subprocess.Popen([*command, "-"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as reader, \
                    open(file := cluster.directory / "backup", "wb") as output:
                # That takes 30 seconds.
                extra = (most_used(lambda: not output.write(reader.stdout.read(size * MIB // 600))) - alone) / size
        require(reader.returncode == 0, otherwise="the backup has failed")
        cluster.must("backup", "--verify", str(file))
        require(extra <= 2, otherwise=f"the backup has needed {extra:.2f} of the state")
        return f"the backup has needed {extra:.2f} of the state"


def large(machine, size=4096):
    with Joining(machine, size, row_bytes=1000) as cluster, cluster.writing(500) as reached:
        cluster.add()
        cluster.watch("the transfer begins", lambda _: cluster.snapshots(), 1800)
        prepared = time.monotonic() - cluster.added
        result = cluster.catch_up(1800)
        require(cluster.snapshots() == 1, otherwise=f"the node has needed {cluster.snapshots()} snapshots")
        return f"{result}, under {reached():.0f} updates a second; the leader's first pass took {prepared:.0f} s"


PARTS = {part.__name__: part for part in [steady, full, tight, backup, large]}
for argument in sys.argv[1:] or ["steady", "full", "tight", "backup"]:
    name, *size = argument.split("=")
    if name not in PARTS:
        sys.exit(__doc__)
    for machine in ["sql"] if name == "large" else os.environ.get("MACHINES", "keyvalue sql").split():
        print(f"ok: {name}, {machine}: {PARTS[name](machine, *map(int, size))}", flush=True)
