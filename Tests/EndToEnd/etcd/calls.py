#!/usr/bin/env python3
"""Starts one node, and sends it puts or linearizable reads of 256 bytes over gRPC. `make budget` counts their cost.

usage: calls.py put|read BATCH CALLS COMMAND…    COMMAND is raftd, with valgrind before it

Each batch is one write to the socket, and the next one waits for all replies. So the gateway's thread does the same work
on a busy host. A library for gRPC would group the calls by chance.
"""
import contextlib, pathlib, signal, socket, sys
from api import METHODS, encode

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from lib.cluster import Cluster, wait_until

DATA, HEADERS, SETTINGS, WINDOW_UPDATE = 0, 1, 4, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
KEY, VALUE = b"k" * 16, b"v" * 256


def frame(kind, flags, stream, body=b""):
    return len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + body


class Node(Cluster):
    def __init__(self, command):
        super().__init__("calls", [1])
        self.command, self.socket = command, f"{self.directory}/etcd.sock"

    def start(self, node):
        self.launch(node, [*self.command, "run", "--config", self.write_settings(node, {
            "members": [f"1=unix:{self.directory}/peer.sock"],
            "bootstrap": True,
            "raft": {"diskStall": "60s", "bootstrapDelay": "0s"},
            "gateways": {"etcd": {"listen": [f"unix:{self.socket}"], "threads": 1}},
        })])

    def connect(self):
        if not self.running():
            sys.exit("FAILED: raftd does not start")
        with contextlib.suppress(OSError):
            link = socket.socket(socket.AF_UNIX)
            link.connect(self.socket)
            return link

    def call(self, method, request, batch, calls):
        link = wait_until("the gateway listens", self.connect, 300)
        link.settimeout(300)
        link.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0)
                     + frame(WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4, "big")))
        message = encode(METHODS[method].request, request)
        body = len(message).to_bytes(5, "big") + message
        # POST and http. The first call adds its other headers to the table of HPACK, and later calls refer to them.
        fields = {":path": METHODS[method].path, ":authority": "localhost", "content-type": "application/grpc",
                  "grpc-timeout": "300S"}
        first = b"\x83\x86" + "".join(f"@{len(name):c}{name}{len(text):c}{text}" for name, text in fields.items()).encode()
        later = b"\x83\x86\xc1\xc0\xbf\xbe"
        with link, link.makefile("rb") as incoming:
            for start in range(1, 2 * calls, 2 * batch):
                link.sendall(b"".join(frame(HEADERS, END_HEADERS, stream, first if stream == 1 else later)
                                      + frame(DATA, END_STREAM, stream, body)
                                      for stream in range(start, start + 2 * batch, 2)))
                ended, answered = 0, set()
                while ended < batch and len(head := incoming.read(9)) == 9:
                    incoming.read(int.from_bytes(head[:3], "big"))
                    kind, flags, stream = head[3], head[4], head[5:]
                    if kind == SETTINGS and not flags & ACK:
                        link.sendall(frame(SETTINGS, ACK, 0))
                    elif kind == DATA:
                        answered.add(stream)
                    elif kind == HEADERS and flags & END_STREAM:
                        ended += 1
                if len(answered) < batch:
                    sys.exit(f"FAILED: a call of {method} has no reply. {self.end_of_log(1)}")


if len(sys.argv) < 5:
    sys.exit(__doc__)
requests = {"put": ("Put", {"key": KEY, "value": VALUE}), "read": ("Range", {"key": KEY})}
with Node(sys.argv[4:]) as node:
    node.call(*requests["put"], 1, 1)
    node.call(*requests[sys.argv[1]], int(sys.argv[2]), int(sys.argv[3]))
    node.stop(1, signal.SIGALRM)  # A signal that raftd does not handle, and after which valgrind writes its counts.
