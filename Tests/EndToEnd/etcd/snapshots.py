#!/usr/bin/env python3
"""Moves data from real etcd to raftd and back, twice, with snapshot files. Each server goes on writing.

With --time, it fills etcd instead, and fails if raftd takes more than a minute for each GiB of the file.
"""
import argparse, json, random, subprocess, time
from api import JSONClient, Refused
from cluster import Cluster, binaries, free_addresses
from lib.checks import require

ALL = {"key": b"\0", "range_end": b"\0"}


def run(*command):
    ran = subprocess.run(command, capture_output=True, text=True)
    require(ran.returncode == 0, otherwise=f"{command}: {ran.stdout}{ran.stderr}")
    return ran.stdout


class Server(Cluster):
    """One process at a time, etcd or raftd, always at the same address. Each has a new data directory."""

    def __init__(self):
        super().__init__("snapshots", [], binaries())
        free = free_addresses(25500)
        self.address, self.peer = next(free), "http://" + next(free)
        self.file, self.number, self.login = self.directory / "snapshot.db", 1, []

    def call(self, method, **request):
        return JSONClient(self.address, 120).call(method, request)

    def etcdctl(self, *arguments):
        return run("etcdctl", "--endpoints", self.address, "--dial-timeout=1m", "--command-timeout=10m", *self.login, *arguments)

    def wait(self):
        for _ in range(1200):
            require(self.running(), otherwise="the server did not start")
            try:
                return self.call("Range", key=b"none")
            except Refused as error:
                if "user name is empty" in error.args[1]:
                    return
            time.sleep(0.1)
        require(False, otherwise="the server does not answer")

    def start_etcd(self, *restore_options):
        member = ["--data-dir", f"{self.directory}/{self.number}", "--initial-cluster", "default=" + self.peer,
                  "--initial-advertise-peer-urls", self.peer]
        if self.file.exists():
            run("etcdutl", "snapshot", "restore", self.file, *member, *restore_options)
        url = "http://" + self.address
        self.launch(self.number, ["etcd", *member, "--listen-peer-urls", self.peer, "--listen-client-urls", url,
                                  "--advertise-client-urls", url, "--quota-backend-bytes", str(8 << 30)])
        self.wait()

    def settings(self):
        return self.write_settings(self.number, {
            "transport": {"listen": [f"unix:{self.directory}/peer"]},
            "gateways": {"etcd": {"listen": ["tcp:" + self.address], "allowInsecureTCP": True}}})

    def restore_command(self):
        return [self.programs / "raftd", "restore", "--config", self.settings(), self.file]

    def start_raftd(self):
        """Returns the seconds that the import took."""
        began = time.monotonic()
        run(*self.restore_command())
        seconds = time.monotonic() - began
        self.launch_raftd(self.number, self.settings())
        self.wait()
        return seconds

    def save_and_stop(self):
        """Returns the seconds that saving took."""
        began = time.monotonic()
        self.etcdctl("snapshot", "save", self.file)
        seconds = time.monotonic() - began
        self.kill(self.number)
        self.number += 1
        run("etcdutl", "snapshot", "status", self.file)  # This includes bbolt's check of all pages.
        return seconds

    def put(self, keys, value, lease=0):
        step = max(1, min(128, 1_000_000 // (len(value) + 100)))
        for first in range(0, len(keys), step):
            self.call("Txn", success=[{"request_put": {"key": key, "value": value, "lease": lease}}
                                      for key in keys[first:first + step]])

    def content(self):
        """Returns the revision, and all that a move must keep."""
        items = json.loads(self.etcdctl("get", "", "--from-key", "-w", "json"))
        leases = {}
        for lease in self.etcdctl("lease", "list").splitlines()[1:]:
            found = json.loads(self.etcdctl("lease", "timetolive", "--keys", lease, "-w", "json"))
            leases[lease] = found["granted-ttl"], sorted(found["keys"] or [])
        users = [self.etcdctl("auth", "status")]
        for kind in ["user", "role"]:
            users += [self.etcdctl(kind, "get", name) for name in self.etcdctl(kind, "list").split()]
        return items["header"]["revision"], {"keys": items.get("kvs"), "leases": leases, "users": users}


# MARK: What the servers write, each in its turn

def nothing(server, turn):
    pass


def large_values(server, turn):
    for size in [0, 1, 256, 257, 4000, 4096, 70_000, 1_500_000, 1_500_001, 1_500_002]:
        server.put([b"\xff\0%d/%d" % (size, turn % 2)], random.randbytes(size))
    server.put([b"k" * 32768], b"")


def deep_tree(server, turn):
    # Two rows fill a leaf, and 123 children a branch. So this gives four levels.
    server.put([b"%05d" % number for number in range(32_000 if turn == 0 else 100)], random.randbytes(1400))
    deleted = server.call("DeleteRange", key=b"%05d" % [31_990, 31_900, 9000, 500, 10][turn], range_end=b"9")
    # etcd merges the pages that raftd has written.
    server.call("Compact", revision=deleted["header"]["revision"], physical=True)


def leases_and_history(server, turn):
    for lease in [1 + turn, 2**62 + turn]:
        server.call("LeaseGrant", ID=lease, TTL=3600 + turn)
        server.put([b"%d" % key for key in random.sample(range(500), 200)], b"%d" % lease, lease)
        server.call("DeleteRange", key=b"%d" % turn, range_end=b"%d5" % turn)
    if turn > 0:
        server.call("LeaseRevoke", ID=turn)


def users(server, turn):
    if turn == 0:
        for command in ["user add root:secret", "user grant-role root root", "auth enable"]:
            server.etcdctl(*command.split())
    else:
        # The other server has hashed this password.
        server.login = [f"--user=user{turn - 1}:word{turn - 1}"]
        server.etcdctl("put", f"{turn - 1}/key", "value")
    server.login = ["--user=root:secret"]
    for command in ["user add userN:wordN", "user add certifiedN --no-password", "role add roleN",
                    "role grant-permission roleN read z --from-key", "role grant-permission roleN write key",
                    "role grant-permission roleN readwrite N/ --prefix", "user grant-role userN roleN"]:
        server.etcdctl(*command.replace("N", str(turn)).split())


# MARK: The checks

def move_twice(write):
    with Server() as server:
        server.start_etcd()
        moves = [server.start_raftd, server.start_etcd, server.start_raftd,
                 lambda: server.start_etcd("--bump-revision=5", "--mark-compacted"), server.start_raftd]
        for turn, start in enumerate(moves):
            write(server, turn)
            revision, before = server.content()
            server.save_and_stop()
            start()
            new_revision, after = server.content()
            for part in before:
                require(before[part] == after[part], otherwise=f"{write.__name__}: the {part} differ after move {turn + 1}")
            require(new_revision >= revision + 10**9 + 5 * (turn == 3), otherwise=f"revision {new_revision} follows {revision}")
            if not server.login:
                try:
                    server.call("Range", key=b"none", revision=revision)
                    require(False, otherwise="an old revision can be read")
                except Refused as error:
                    require("compacted" in error.args[1], otherwise=error)
    print(f"ok: {write.__name__.replace('_', ' ')}", flush=True)


def other_files():
    with Server() as server:
        server.start_etcd()
        server.put([b"key"], b"a value")
        server.save_and_stop()
        whole = server.file.read_bytes()
        for corrupt in [whole[:-1], whole[:8192], whole.replace(b"a value", b"a valve")]:
            server.file.write_bytes(corrupt)
            ran = subprocess.run(server.restore_command(), capture_output=True, text=True)
            require(ran.returncode == 1 and "corrupt snapshot of etcd" in ran.stderr, otherwise=ran)
            require(not (server.directory / "2").exists(), otherwise="a corrupt file has left a data directory")
        server.file = server.directory / "1/member/snap/db"
        ran = subprocess.run(server.restore_command(), capture_output=True, text=True)
        require(ran.returncode == 1 and "--accept corruption" in ran.stderr, otherwise=ran)
        report = run(*server.restore_command(), "--accept", "corruption")
        require("keys: 1," in report and "can lack the latest writes" in report, otherwise=report)
    print("ok: corrupt files, and the database of a data directory")


def measure(mebibytes, value_bytes):
    with Server() as server:
        server.start_etcd()
        count = 0
        while server.call("Status")["dbSize"] < mebibytes << 20:
            keys = [b"/registry/pods/%032x" % random.getrandbits(128) for _ in range(4_000_000 // (value_bytes + 100))]
            server.put(keys, random.randbytes(value_bytes))
            count += len(keys)
        server.save_and_stop()
        size, began = server.file.stat().st_size, time.monotonic()
        seconds = server.start_raftd()
        print(f"{size >> 20} MiB with {count} values of {value_bytes} bytes: imported in {seconds:.1f} s, "
              f"serving after {time.monotonic() - began:.1f} s", flush=True)
        print(f"saved from raftd in {server.save_and_stop():.1f} s, as {server.file.stat().st_size >> 20} MiB", flush=True)
        server.start_etcd()
        require(server.call("Range", **ALL, count_only=True)["count"] == count, otherwise="keys are lost")
        require(seconds <= 60 * max(1, size / 2**30), otherwise="the import is too slow")


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--time", type=int, metavar="MIB", help="the size of the file")
parser.add_argument("--value-bytes", type=int, default=1024, help="the size of its values")
options = parser.parse_args()
random.seed(1)
if options.time:
    measure(options.time, options.value_bytes)
else:
    other_files()
    for write in [nothing, leases_and_history, large_values, deep_tree, users]:
        move_twice(write)
