"""Three real processes of raftd with the page for operators, and clients that keep them busy."""
import contextlib, itertools, json, os, pathlib, socket, struct, subprocess, threading, time

ROOT = pathlib.Path(__file__).resolve().parents[2]
RAFTD = pathlib.Path(os.environ.get("BINARIES") or ROOT / ".build/static/release").resolve() / "raftd"
NODES = [1, 2, 3]


def background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def free_ports():
    """Yields unused ports below those of outgoing connections, which could take the port of a killed node."""
    for port in range(int(os.environ.get("PORT", 27100)) + 1, 32768):
        with contextlib.suppress(OSError):
            socket.create_server(("127.0.0.1", port)).close()
            yield port


class Cluster:
    """Members reach each other through proxies, which can be slow, or on Unix sockets whose names contain a text."""

    def __init__(self, directory, socket_name=None):
        self.directory, self.processes, self.is_running = directory, {}, True
        self.slow = set()  # The nodes that receive only a few bytes a second on each connection.
        directory.mkdir()
        ports = free_ports()
        proxies, peers, pages = ({node: next(ports) for node in NODES} for _ in range(3))
        self.pages = {node: f"http://127.0.0.1:{pages[node]}/" for node in NODES}
        if socket_name:
            listening = self.addresses = {node: f"unix:{directory}/{socket_name}{node}" for node in NODES}
        else:
            listening, self.addresses = ({node: f"tcp:127.0.0.1:{of[node]}" for node in NODES} for of in (peers, proxies))
            for node in NODES:
                background(self.accept, node, socket.create_server(("127.0.0.1", proxies[node])), peers[node])
        for node in NODES:
            (directory / f"{node}.yaml").write_text(json.dumps({
                "cluster": "demo",
                "node": {"id": node, "data": f"{directory}/{node}"},
                "transport": {"listen": [listening[node]], "advertise": [self.addresses[node]],
                              "unix": {"allowInsecureTCP": True}},
                "clients": {"listen": [f"unix:{directory}/{node}.client"]},
                "metrics": {"listen": [f"tcp:127.0.0.1:{pages[node]}"]},
                "members": [f"{other}={self.addresses[other]}" for other in NODES],
                "bootstrap": True,
                "raft": {"election": "1s..2s"},  # A browser on the same host must not cause elections.
                "tracing": {"sink": "stderr"},
            }, ensure_ascii=False))

    def __enter__(self):
        for node in NODES:
            self.start(node)
        return self

    def __exit__(self, *_):
        self.is_running = False
        for node in list(self.processes):
            self.kill(node)

    def start(self, node):
        with open(self.directory / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen([RAFTD, "run", "--config", self.directory / f"{node}.yaml"], stderr=log)

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    # MARK: Proxies

    def accept(self, node, listener, port):
        while True:
            incoming = listener.accept()[0]
            try:
                outgoing = socket.create_connection(("127.0.0.1", port))
            except OSError:
                incoming.close()
                continue
            background(self.forward, incoming, outgoing, node)
            background(self.forward, outgoing, incoming, None)

    def forward(self, source, target, receiver):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(4096 if receiver in self.slow else 1 << 18):
                target.sendall(data)
                if receiver in self.slow:
                    time.sleep(len(data) / 50_000)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    # MARK: Load. The guide "The client protocol" describes the frames.

    def send_load(self, node):
        """Sends a node about 500 puts and 200 reads a second, until the cluster ends."""
        put = b"\x02\x01\x00" + struct.pack("<H3sI256s", 3, b"key", 256, b"")
        read = b"\x01" + b"\x02\x05"  # linearizable; the status of the store
        requests = [(0x10, put)] * 25 + [(0x11, read)] * 10
        burst = b"".join(frame(struct.pack("<BQ", kind, number) + body) for number, (kind, body) in enumerate(requests))
        while self.is_running:
            with contextlib.suppress(OSError, struct.error), socket.socket(socket.AF_UNIX) as connection:
                connection.connect(f"{self.directory}/{node}.client")
                answers = connection.makefile("rb")
                hello = frame(b"\x01SRFC" + struct.pack("<HI", 1, 1 << 20))
                for frames, count in itertools.chain([(hello, 1)], itertools.repeat((burst, len(requests)))):
                    connection.sendall(frames)
                    for _ in range(count):
                        answers.read(*struct.unpack("<I", answers.read(4)))
                    time.sleep(0.045)
            time.sleep(0.2)


def frame(body):
    crc = 0xFFFFFFFF
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack("<II", len(body) + 4, crc ^ 0xFFFFFFFF) + body
