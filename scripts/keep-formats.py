#!/usr/bin/env python3
"""Writes the data of this release, which the tests of every later release must open.

usage: keep-formats.py [NAME...]

For each name in KEPT, Tests/Server/IntegrationTests/Kept/VERSION/NAME.tar.gz gets the data directory and the mark of a node that
was killed, a backup, and an archive. The directory has a snapshot, later entries in the storage, and still later ones in its
write-ahead log. FormatTests and SQLFormatTests know their contents, or NAME.json has the answers and outputs that this release gave,
which ReplayTests compare.

Every later release opens these files, and does with each entry what this one did. So the files of a version in releases.txt never
change, and this script refuses to write them.

BINARIES is the directory of raftd, raftctl, StockDaemon and KeptDaemon with all traits; by default that of `make test-all`.
"""
import base64, json, pathlib, shutil, signal, struct, subprocess, sys, urllib.request

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "Tests/EndToEnd"))
import kept_sql
from lib import releases
from lib.checks import require
from lib.client import Connection
from lib.cluster import ROOT, Cluster, binaries, free_addresses, wait_until

BINARIES = binaries(".build-test/debug")
# The codes of two errors in the client protocol.
OVERLOADED, REFUSED = 2, 6


class Node(Cluster):
    def __init__(self, daemon, settings):
        super().__init__("kept", [1], BINARIES)
        self.daemon = daemon
        self.gateway = next(free_addresses(23700))
        address = f"unix:@raft-kept-{self.gateway.split(':')[1]}"
        self.settings = {"cluster": "test", "transport.listen": [address], "members": [f"1={address}"], "bootstrap": True,
                         "raft.logRetained": 0, "raft.sessionTimeout": "8760h", "raft.idempotencyKeyTimeout": "8760h", **settings}
        if gateway := {"keyvalue": "etcd", "sql": "hrana"}.get(settings["machine.module"]):
            self.settings[f"gateways.{gateway}"] = {"listen": [f"tcp:{self.gateway}"], "allowInsecureTCP": True}
        self.answers = []
        self.retries = []
        self.older_files = []  # These replace the files of the killed node.

    def start(self, node):
        self.launch(node, [BINARIES / self.daemon, "run", "--config", self.write_settings(node, self.settings)])
        self.must("verify")
        self.client = Connection(self.client_socket(node))

    def post(self, path, request, headers={}):
        body = json.dumps(request, default=lambda value: base64.b64encode(value).decode()).encode()
        call = urllib.request.Request(f"http://{self.gateway}/{path}", body, headers)
        return json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call))

    def etcd(self, path, token="", **request):
        return self.post(f"v3/{path}", request, {"Authorization": token} if token else {})

    def translate(self, kind, value):
        return self.client.call(Connection.TRANSLATE, bytes([kind]) + value, Connection.BYTES)

    def propose(self, command, kind=Connection.PROPOSE, prefix=b"", tolerated=REFUSED):
        """Returns the output of a command as JSON, or None after the tolerated error."""
        try:
            reply = self.client.call(kind, prefix + self.translate(1, json.dumps(command).encode()), Connection.OUTPUT)
        except OSError as error:
            reply = error.args[0]
            if isinstance(reply, bytes) and reply[0] == Connection.ERROR and reply[9] == tolerated:
                return None
            raise
        return self.translate(2, reply[8:]).decode()

    def propose_with_key(self, command, key, tolerated=REFUSED):
        output = self.propose(command, Connection.PROPOSE_WITH_KEY, bytes([len(key)]) + key.encode(), tolerated)
        if output is not None or tolerated == REFUSED:
            self.retries.append({"command": json.dumps(command), "key": key, "output": output})
        return output

    def propose_in_session(self, *commands):
        """Opens a session, and leaves it open with the results of all commands."""
        index, nonce = struct.unpack_from("<QQ", self.client.call(Connection.OPEN_SESSION, b"", Connection.SESSION))
        for serial, command in enumerate(commands, 1):
            output = self.propose(command, Connection.PROPOSE_IN_SESSION, struct.pack("<QQQQ", index, nonce, serial, 1))
            session = {"index": index, "nonce": nonce, "serial": serial}
            self.retries.append({"command": json.dumps(command), "session": session, "output": output})

    def ask(self, *queries):
        self.answers += [{"query": query, "answer": self.must("query", query).strip()} for query in map(json.dumps, queries)]

    def last_index(self):
        return json.loads(self.client.call(Connection.CALL, b"\6\0status{}", Connection.REPLY))["commitIndex"]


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


def tickets(node, part):
    """Proposes names to a state machine of KeptDaemon in each way. It refuses the empty one."""
    node.propose(f"plain {part}")
    node.propose_in_session(f"session {part}", "", "again")
    node.propose_with_key(f"key {part}", f"key {part}")
    node.propose_with_key("", f"refused {part}")


def raffle(node):
    """Writes a Codable state with sessions and idempotency keys, and at last more keys than their capacity admits."""
    tickets(node, 1)
    yield
    tickets(node, 2)
    node.settings["raft.idempotencyKeyBytes"] = "4KiB"
    yield
    tickets(node, 3)
    outputs = [node.propose_with_key("capacity", f"capacity {number}", OVERLOADED) for number in range(24)]
    require(outputs[0] is not None and outputs[-1] is None, otherwise="the keys must reach their capacity")
    node.ask("")
    yield


def ledger(node):
    """Writes a database of GRDB, with two migrations and a gap in its row ids."""
    for part in 1, 2:
        tickets(node, part)
        yield
    tickets(node, 3)
    node.ask("SELECT json_array(rowid, text, number, token, time) FROM ticket ORDER BY rowid")
    yield


def sql_limits(node):
    """Logs SQL on both sides of each limit, and for each rule. The kept database is older than that, as after a power failure."""
    def command(name, text):
        # The row's random values tell which entry has applied the command.
        return {"statements": [f"INSERT INTO applied (name) VALUES ('{name}'); {text}"], "time": 1_700_000_000_250}

    def outcome(name, text):
        # Without a key or a session, nothing but its budget keeps the first entry of a heavy command from being applied.
        before = node.last_index()
        return node.propose(command(name, text)) is None, node.last_index() - before

    def log(limits, rules):
        for name, (text, size) in limits.items():
            require(outcome(name, text(size)) != outcome(name, text(size + 1)),
                    otherwise=f"{size} is not the limit of '{name}': correct it in kept_sql.py")
        for name, text in rules.items():
            node.propose_with_key(command(name, text), name)

    node.must("sql", kept_sql.SCHEMA)
    node.propose_in_session(command("before the snapshot", "SELECT random()"))
    yield
    node.propose_in_session(command("before the restart", "SELECT random()"))
    node.stop(1)
    node.older_files = [shutil.copy(node.directory / "1/state.sqlite", node.directory)]
    del node.settings["raft.logRetained"]
    node.start(1)
    yield
    log(kept_sql.LIMITS, kept_sql.RULES)
    for name, text in kept_sql.HEAVY.items():
        require(outcome(name, text)[1] > 1, otherwise=f"'{name}' must exceed the budget")
    baton = None
    for text in kept_sql.TRANSACTION:
        reply = node.post("v2/pipeline", {"baton": baton, "requests": [{"type": "execute", "stmt": {"sql": text}}]})
        require(reply["results"][0]["type"] == "ok", otherwise=f"{text} has failed", evidence=[reply])
        baton = reply["baton"]
    log({}, kept_sql.ORPHAN_RULES)
    node.must("sql", kept_sql.SEARCH)
    log(kept_sql.LIMITS_BESIDE_SEARCH, kept_sql.RULES_BESIDE_SEARCH)
    node.must("sql", kept_sql.SUMMARY)
    node.ask(*([query] for query in kept_sql.QUERIES))
    yield


# The function, the daemon and the settings for each name.
KEPT = {
    "keyvalue": (keyvalue, "raftd", {"machine.module": "keyvalue"}),
    "storage-sqlite": (keyvalue, "raftd", {"machine.module": "keyvalue", "storage.module": "sqlite"}),
    "sql": (sql, "raftd", {"machine.module": "sql"}),
    "sql-limits": (sql_limits, "raftd", {"machine.module": "sql"}),
    "second": (second, "StockDaemon", {"machine.module": "second"}),
    "raffle": (raffle, "KeptDaemon", {"machine.module": "raffle"}),
    "ledger": (ledger, "KeptDaemon", {"machine.module": "ledger"}),
}


def keep(name, folder):
    write, daemon, settings = KEPT[name]
    with Node(daemon, settings) as node:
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
            for older in map(pathlib.Path, node.older_files):
                for newer in (copy / "1").glob(f"{older.name}*"):
                    if newer.is_file():
                        newer.unlink()
                shutil.copy(older, copy / "1")
            end = node.last_index()
            wait_until("the archive has all entries", lambda: end <= json.loads(
                node.must("archive", str(archive), "--verify", "--output=json"))["restorable"][-1]["through"])
        subprocess.run(["cp", "-a", archive, copy], check=True)
        # A backup takes a snapshot, so it comes after the copy.
        node.must("backup", str(copy / "backup"))
        file = folder / f"{name}.tar.gz"
        subprocess.run(["tar", "--sparse", "--owner=0", "--group=0", "--numeric-owner", "-czf", file,
                        "1", "1.mark", "archive", "backup"], cwd=copy, check=True)
        print(f"{file.relative_to(ROOT)}: {file.stat().st_size} bytes")
        if node.answers:
            member = json.loads(node.must("verify", "--output=json"))["members"][0]
            outcomes = {"library": member["release"].partition(" with ")[2] or None, "digest": member["digest"],
                        "answers": node.answers, "retries": node.retries}
            (folder / f"{name}.json").write_text(json.dumps(outcomes, indent=1) + "\n")


if set(sys.argv[1:]) - set(KEPT):
    sys.exit(__doc__)
version = subprocess.check_output([BINARIES / "raftd", "--version"], text=True).split()[-1]
if version in releases.commits():
    sys.exit(f"{version} is released, so its files must stay: set the next version, and build the programs again")
folder = ROOT / "Tests/Server/IntegrationTests/Kept" / version
folder.mkdir(parents=True, exist_ok=True)
for name in sys.argv[1:] or KEPT:
    keep(name, folder)
