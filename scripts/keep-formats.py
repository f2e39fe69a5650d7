#!/usr/bin/env python3
"""Writes the data of this release, which the tests of every later release must open.

usage: keep-formats.py

For each state machine, Tests/Server/IntegrationTests/Kept/VERSION/MODULE.tar.gz gets the data directory and the mark of a node that
was killed, a backup, and an archive. The directory has a snapshot, later entries in LMDB, and still later ones in the write-ahead
log. FormatTests and SQLFormatTests know their contents. Never write the files of a published version again.

BINARIES is the directory of raftd, raftctl and StockDaemon with all traits; by default that of `make test-all`.
"""
import base64, json, pathlib, signal, subprocess, sys, urllib.request

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "Tests/EndToEnd"))
from lib.cluster import ROOT, Cluster, binaries, free_addresses, wait_until

BINARIES = binaries(".build-test/debug")


class Node(Cluster):
    def __init__(self, module):
        super().__init__("kept", [1], BINARIES)
        self.module = module
        self.gateway = next(free_addresses(23700))

    def start(self, node):
        address = "unix:@raft-kept"
        settings = {"cluster": "test", "transport.listen": [address], "members": [f"1={address}"], "bootstrap": True,
                    "machine.module": self.module, "raft.logRetained": 0}
        if self.module == "keyvalue":
            settings["gateways.etcd.listen"] = [f"tcp:{self.gateway}"]
        daemon = "StockDaemon" if self.module == "second" else "raftd"
        self.launch(node, [BINARIES / daemon, "run", "--config", self.write_settings(node, settings)])
        self.must("verify")

    def etcd(self, path, token="", **request):
        body = json.dumps(request, default=lambda value: base64.b64encode(value).decode()).encode()
        call = urllib.request.Request(f"http://{self.gateway}/v3/{path}", body, {"Authorization": token} if token else {})
        return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call))


# Each function writes three parts: before the snapshot, before a restart, and before the kill.

def keyvalue(node):
    # Nothing may end with time, so the history has no age, and leases last for a century.
    century = 100 * 365 * 86400
    node.must("store", "limits", "--history-age=none")
    for key, value in ("colour", "white"), ("colour", "red"), ("long", "x" * 1000), ("deleted", "soon"):
        node.must("put", key, value)
    for lease, key in (1, b"leased"), (2, b"revoked"):
        node.etcd("lease/grant", ID=lease, TTL=century)
        node.etcd("kv/put", key=key, value=b"held", lease=lease)
    node.etcd("auth/user/add", name="root", password="secret")
    node.etcd("auth/role/add", name="root")
    node.etcd("auth/user/grant", user="root", role="root")
    yield
    node.must(*"txn if value colour = red then put colour green else get colour".split())
    node.must("delete", "deleted")
    node.must("store", "compact", "3")
    node.must("store", "limits", "--operations=77")
    node.etcd("lease/grant", ID=3, TTL=century)
    node.etcd("lease/keepalive", ID=1)
    node.etcd("lease/revoke", ID=2)
    yield
    node.etcd("auth/user/add", name="ada", password="secret")
    node.etcd("auth/role/add", name="painter")
    node.etcd("auth/role/grant", name="painter", perm={"permType": "READWRITE", "key": b"colour"})
    node.etcd("auth/user/grant", user="ada", role="painter")
    node.etcd("auth/enable")
    node.etcd("kv/put", node.etcd("auth/authenticate", name="ada", password="secret")["token"], key=b"colour", value=b"blue")
    yield


def sql(node):
    node.must("sql", "CREATE TABLE item (id INTEGER PRIMARY KEY, value); CREATE INDEX by_value ON item (value);"
              "INSERT INTO item (value) VALUES ('old'), (x'00ff'), ('deleted')")
    yield
    node.must("propose", json.dumps({"statements": [
        {"sql": "INSERT INTO item (value) VALUES (?), (?), (?), (?)", "parameters": [None, -7, 1.5, "text"]}]}))
    yield
    node.must("sql", "UPDATE item SET value = 'new' WHERE id = 1; DELETE FROM item WHERE id = 3")
    yield


def second(node):
    """Writes to the second release of StockDaemon's state machine, which is in memory and Codable."""
    for amount in 100, 20, 3:
        node.must("propose", json.dumps({"deliver": {"item": "nail", "amount": amount}}))
        node.must("propose", json.dumps({"setPrice": {"item": "nail", "price": amount}}))
        yield


def keep(write, folder):
    with Node(write.__name__) as node:
        parts = write(node)
        next(parts)
        node.must("snapshot")
        with node.archiving() as archive:
            wait_until("the archive has a backup", lambda: list(archive.glob("*/*.backup")))
            next(parts)
            node.stop(1)
            node.start(1)
            next(parts)
            # After an idle second, the write-ahead log is checkpointed. A frozen node has the files of a killed one.
            node.processes[1].send_signal(signal.SIGSTOP)
            copy = node.directory / "copy"
            copy.mkdir()
            # Most of the log's files is zeros, which were allocated ahead. They become holes in the copy.
            subprocess.run(["cp", "-a", "--sparse=always", "1", "1.mark", copy], cwd=node.directory, check=True)
            node.processes[1].send_signal(signal.SIGCONT)
            end = json.loads(node.must("status", "--output=json"))["commitIndex"]
            wait_until("the archive has all entries", lambda: end <= json.loads(
                node.must("archive", str(archive), "--verify", "--output=json"))["restorable"][-1]["through"])
        subprocess.run(["cp", "-a", archive, copy], check=True)
        # A backup takes a snapshot, so it comes after the copy.
        node.must("backup", str(copy / "backup"))
        file = folder / f"{node.module}.tar.gz"
        subprocess.run(["tar", "--sparse", "--owner=0", "--group=0", "--numeric-owner", "-czf", file,
                        "1", "1.mark", "archive", "backup"], cwd=copy, check=True)
        print(f"{file.relative_to(ROOT)}: {file.stat().st_size} bytes")


if sys.argv[1:]:
    sys.exit(__doc__)
version = subprocess.check_output([BINARIES / "raftd", "--version"], text=True).split()[-1]
if subprocess.check_output(["git", "-C", ROOT, "tag", "--list", version]):
    sys.exit(f"{version} is released, so its files must stay: set the next version, and build the programs again")
folder = ROOT / "Tests/Server/IntegrationTests/Kept" / version
folder.mkdir(parents=True, exist_ok=True)
for write in keyvalue, sql, second:
    keep(write, folder)
