#!/usr/bin/env python3
"""Measures the commits per round trip between members: of raftd, dqlite, and PostgreSQL with a synchronous standby.

usage: BINARIES=DIRECTORY Tests/EndToEnd/sqlite/measure-round-trips.py

Proxies delay the bytes between members so long that disks and CPUs hardly count. The clients reach the leader without a
delay, and each waits for its reply. Prints a table after two minutes.
Installs Debian's packages of dqlite and PostgreSQL if they are missing.
"""
import bisect, concurrent.futures, contextlib, ctypes.util, glob, os, pathlib, random, shutil, signal, socket, struct, subprocess, sys, time

sys.dont_write_bytecode = True
from clients import hrana
from cluster import ADDRESSES, ROOT, GatewayCluster
from lib.cluster import Cluster, delayed_reader, proxy, split, wait_until

CLIENTS = 16
ROUND_TRIP, WARM_UP, DURATION = 0.2, 1.5, 6  # In seconds.
INSERT = "INSERT INTO t VALUES (1)"


def delaying_readers(*_):
    return delayed_reader(ROUND_TRIP / 2), delayed_reader(ROUND_TRIP / 2)


def delayed(target):
    """Returns the address of a new proxy to `target`."""
    proxy(address := next(ADDRESSES), target, delaying_readers)
    return address


def wait_for_client(connect):
    def attempt():
        with contextlib.suppress(ConnectionError):
            return connect()
    return wait_until("the server accepts a client", attempt)


class Raftd(GatewayCluster):
    name = "raftd"
    election = "3s..5s"
    readers = delaying_readers

    def __init__(self):
        super().__init__(partitions=True)

    def form(self):
        super().form()
        self.url = self.urls[self.leader()]

    def connect(self):
        return hrana.Stream(self.url)


class DqliteClient:
    """Speaks dqlite's wire protocol, whose fields are words of 8 bytes."""
    FAILURE, OPEN, EXECUTE, ADD, ASSIGN = 0, 3, 8, 12, 13
    SQLITE_BUSY = 5

    def __init__(self, address):
        self.socket = socket.create_connection(split(address), 60)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(struct.pack("<Q", 1))  # The version of the protocol.

    def call(self, kind, *fields):
        body = b"".join(struct.pack("<Q", field) if isinstance(field, int) else field.encode() + bytes(8 - len(field) % 8)
                        for field in fields)
        while True:
            self.socket.sendall(struct.pack("<IB3x", len(body) // 8, kind) + body)
            words, reply_kind = struct.unpack("<IB3x", self.input.read(8))
            reply = self.input.read(8 * words)
            if reply_kind != self.FAILURE:
                return
            assert reply[0] == self.SQLITE_BUSY, reply
            # dqlite has no queue for its write lock. Among all clients, one retries about every millisecond.
            time.sleep(random.uniform(0, 0.002 * CLIENTS))

    def execute(self, sql):
        self.call(self.EXECUTE, 0, sql)

    def batch(self, *statements):
        self.execute("; ".join(["BEGIN IMMEDIATE", *statements, "COMMIT"]))


class Dqlite(Cluster):
    """Three voters. dqlite is a library, so each node is a process of Python that loads it."""
    VOTER = 0
    SERVER = """
import ctypes, os, signal, sys
library, id, advertised, listening, directory = sys.argv[1:]
dqlite, node = ctypes.CDLL(library), ctypes.c_void_p()
os.mkdir(directory)
assert not dqlite.dqlite_node_create(ctypes.c_uint64(int(id)), advertised.encode(), directory.encode(), ctypes.byref(node))
assert not dqlite.dqlite_node_set_bind_address(node, listening.encode())
assert not dqlite.dqlite_node_start(node)
signal.pause()
"""

    def __init__(self):
        super().__init__("dqlite")
        if not ctypes.util.find_library("dqlite"):
            subprocess.run([ROOT / "scripts/install-packages.sh", "libdqlite0"], check=True)
        self.library = ctypes.util.find_library("dqlite")
        # The version that the library reports is not always that of its release.
        package = subprocess.check_output(["dpkg-query", "--show", "libdqlite0"], text=True)
        self.name = "dqlite " + package.split()[1].split("-")[0]
        self.listening = {node: next(ADDRESSES) for node in self.nodes}

    def start(self, node):
        address = delayed(self.listening[node])
        self.launch(node, [sys.executable, "-c", self.SERVER, self.library, str(node), address, self.listening[node],
                           self.directory / str(node)])
        wait_for_client(lambda: DqliteClient(self.listening[node]))
        if node != 1:
            leader = DqliteClient(self.listening[1])
            leader.call(leader.ADD, node, address)
            leader.call(leader.ASSIGN, node, self.VOTER)

    def connect(self):
        client = DqliteClient(self.listening[1])
        client.call(client.OPEN, "bench", 0, "")
        return client


class PostgresClient:
    """Speaks PostgreSQL's simple query protocol."""

    def __init__(self, address):
        self.socket = socket.create_connection(split(address), 60)
        self.input = self.socket.makefile("rb")
        self.call(b"", struct.pack(">HH", 3, 0) + b"user\0postgres\0\0")

    def call(self, kind, body):
        self.socket.sendall(kind + struct.pack(">I", len(body) + 4) + body)
        while kind != b"Z":  # ReadyForQuery
            kind, length = struct.unpack(">cI", self.input.read(5))
            reply = self.input.read(length - 4)
            if kind == b"E":
                raise ConnectionError(reply)

    def execute(self, sql):
        self.call(b"Q", sql.encode() + b"\0")

    def batch(self, *statements):
        self.execute("; ".join(["BEGIN", *statements, "COMMIT"]))


class Postgres(Cluster):
    """A primary whose commits wait for the fsync of a standby. Its transactions are serializable, like those of the others."""
    PROGRAMS = "/usr/lib/postgresql/*/bin/postgres"

    def __init__(self):
        if not glob.glob(self.PROGRAMS):
            subprocess.run([ROOT / "scripts/install-packages.sh", "postgresql"], check=True)
        super().__init__("postgres", [1, 2], pathlib.Path(max(glob.glob(self.PROGRAMS))).parent)
        self.name = "PostgreSQL " + subprocess.check_output([self.programs / "postgres", "--version"], text=True).split()[2]
        self.listening = {node: next(ADDRESSES) for node in self.nodes}

    def form(self):
        user = ["unshare", "--map-user=nobody"] if os.geteuid() == 0 else []  # PostgreSQL does not run as root.
        subprocess.check_output([*user, self.programs / "initdb", "--auth=trust", "--username=postgres", "--no-locale", self.directory / "1"])
        shutil.copytree(self.directory / "1", self.directory / "2")
        (self.directory / "2/standby.signal").touch()
        host, port = split(delayed(self.listening[1]))
        for node, settings in ((1, ["--synchronous_standby_names=*", "--default_transaction_isolation=serializable"]),
                               (2, [f"--primary_conninfo=host={host} port={port} user=postgres"])):
            self.launch(node, [*user, self.programs / "postgres", "-D", self.directory / str(node), f"--listen_addresses={host}",
                               f"--port={split(self.listening[node])[1]}", "--unix_socket_directories=", *settings])
            wait_for_client(self.connect)

    def kill(self, node):
        self.stop(node, signal.SIGQUIT)  # SIGKILL would leak its shared memory.

    def connect(self):
        return PostgresClient(self.listening[1])


def interactive_transaction(client):
    for sql in "BEGIN", INSERT, "COMMIT":
        client.execute(sql)


ROWS = {"single `INSERT`": lambda client: client.execute(INSERT),
        "a transaction of two `INSERT`s in one request": lambda client: client.batch(INSERT, INSERT),
        "`BEGIN`, `INSERT`, `COMMIT` in three requests": interactive_transaction}


def commits_per_round_trip(system, work):
    clients = [system.connect() for _ in range(CLIENTS)]
    commits, start = [], time.monotonic() + WARM_UP

    def repeat(client):
        now = 0
        while now < start + DURATION:
            work(client)
            commits.append(now := time.monotonic())

    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as threads:
        list(threads.map(repeat, clients))
    # The interval begins and ends with a commit, so that it contains no partial round trip.
    commits.sort()
    first, last = (bisect.bisect_left(commits, moment) for moment in (start, start + DURATION))
    return (last - first) / (commits[last] - commits[first]) * ROUND_TRIP


results = {}
for kind in Raftd, Dqlite, Postgres:
    with kind() as system:
        print(f"measuring {system.name}", file=sys.stderr)
        system.connect().execute("CREATE TABLE t (a INT)")
        results[system.name] = [commits_per_round_trip(system, work) for work in ROWS.values()]

print(f"| commits per round trip | {' | '.join(results)} |\n|---|---|---|---|")
for name, *values in zip(ROWS, *results.values()):
    print(f"| {name} |", *(f"{value:.{1 if value >= 2 else 2}f} |" for value in values))
