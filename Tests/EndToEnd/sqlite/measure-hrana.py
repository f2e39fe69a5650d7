#!/usr/bin/env python3
"""Compares the CPU time of one statement through the gateway hrana with that through the native protocol.

usage: BINARIES=DIRECTORY Tests/EndToEnd/sqlite/measure-hrana.py [STATEMENTS]

One node serves 1 and then 16 clients, each of which waits for its reply. The time is that of the whole process, in the
best of three rounds. With an optimised build, the script fails if a ratio is above 2. BRIEF=1 only prints the ratios.
"""
import json, pathlib, socket, sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from lib.client import Connection, frame
from lib.cluster import BRIEF, Cluster, binaries, wait_until

STATEMENTS = int(sys.argv[1]) if len(sys.argv) > 1 else 4800
WORK = [("read 1 row", "SELECT id, name FROM t WHERE id = ?", [7]),
        ("read 100 rows", "SELECT id, name FROM t WHERE id <= ?", [100]),
        ("insert", "INSERT INTO t (name) VALUES (?)", ["Ada Lovelace"])]


class Node(Cluster):
    """Both protocols use Unix sockets, so that the kernel does the same work for them."""

    def start(self, node):
        self.gateway = f"{self.directory}/hrana.sock"
        self.launch_raftd(node, self.write_settings(node, {
            "machine.module": "sql", "members": [f"1=unix:{self.directory}/peer.sock"], "bootstrap": True,
            "raft.bootstrapDelay": "0s", "gateways.hrana.listen": [f"unix:{self.gateway}"]}))


class NativeClient:
    def __init__(self, node, sql, values):
        self.connection = connection = Connection(node.client_socket(1))
        statements = [{"sql": sql, "parameters": values}]
        if sql.startswith("SELECT"):
            query = connection.call(connection.TRANSLATE, b"\3" + json.dumps(statements).encode(), connection.BYTES)
            kind, body, self.expected = connection.QUERY, b"\1" + query, connection.BYTES
        else:
            command = json.dumps({"statements": statements}).encode()
            body = connection.call(connection.TRANSLATE, b"\1" + command, connection.BYTES)
            kind, self.expected = connection.PROPOSE, connection.OUTPUT
        self.socket, self.request = connection.socket, frame(bytes([kind]) + (1).to_bytes(8, "little") + body)

    def receive(self):
        reply = self.connection.read()
        assert reply[0] == self.expected, reply


class HranaClient:
    """Sends what @libsql/client sends for `execute`."""

    def __init__(self, node, sql, values):
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(30)
        self.socket.connect(node.gateway)
        self.input = self.socket.makefile("rb")
        args = [{"type": "integer" if isinstance(value, int) else "text", "value": str(value)} for value in values]
        statement = {"sql": sql, "args": args, "named_args": [], "want_rows": True}
        body = json.dumps({"requests": [{"type": "execute", "stmt": statement}, {"type": "close"}]}, separators=",:")
        self.request = ("POST /v2/pipeline HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n"
                        f"accept: */*\r\nuser-agent: node\r\ncontent-length: {len(body)}\r\n\r\n{body}").encode()

    def receive(self):
        length = 0
        while (line := self.input.readline().strip()):
            if line.startswith(b"content-length:"):
                length = int(line[15:])
        reply = self.input.read(length)
        assert b'"rows"' in reply, reply


def microseconds(node, clients):
    """Returns the node's CPU time for one statement."""
    turns, start = max(1, STATEMENTS // len(clients)), node.cpu_seconds(1)
    for _ in range(turns):
        for client in clients:
            client.socket.sendall(client.request)
        for client in clients:
            client.receive()
    return (node.cpu_seconds(1) - start) * 1e6 / (turns * len(clients))


with Node("measure-hrana", [1], binaries()) as node:
    wait_until("the node serves", lambda: node.raftctl("sql", "SELECT 1", timeout=2).returncode == 0)
    node.must("sql", "CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT); WITH n (i) AS (SELECT 1 UNION ALL "
                     "SELECT i + 1 FROM n WHERE i < 100) INSERT INTO t SELECT i, 'name ' || i FROM n")
    print("| statement | clients | native, µs | Hrana, µs | ratio |\n|---|---|---|---|---|")
    ratios = []
    for name, sql, values in WORK:
        for count in 1, 16:
            groups = [[kind(node, sql, values) for _ in range(count)] for kind in (NativeClient, HranaClient)]
            native, hrana = map(min, zip(*([microseconds(node, group) for group in groups] for _ in range(3))))
            ratios.append(hrana / native)
            print(f"| {name} | {count} | {native:.0f} | {hrana:.0f} | {ratios[-1]:.2f} |", flush=True)
if max(ratios) > 2 and not BRIEF:
    sys.exit("FAILED: a statement takes more than twice the CPU time of the native protocol")
