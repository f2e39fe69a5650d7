"""Three real processes of raftd with the page for operators, and clients that keep them busy."""
import contextlib, itertools, pathlib, socket, struct, sys, time

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from lib.cluster import ROOT, Cluster, background, binaries, free_addresses, proxy

RAFTD = binaries() / "raftd"
NODES = [1, 2, 3]


class PageCluster(Cluster):
    """Members reach each other through proxies, which can be slow, or on Unix sockets whose names contain a text."""

    def __init__(self, socket_name=None, in_pods=False):
        super().__init__("raft-page", NODES, binaries())
        self.in_pods = in_pods  # Whether the nodes get the variables of Kubernetes.
        self.slow = set()  # The nodes that receive only a few bytes a second on each connection.
        free = free_addresses(27100)
        proxies, peers, self.metrics = ({node: next(free) for node in NODES} for _ in range(3))
        self.pages = {node: f"http://{self.metrics[node]}/" for node in NODES}
        if socket_name:
            self.listening = self.addresses = {node: f"unix:{self.directory}/{socket_name}{node}" for node in NODES}
        else:
            self.listening, self.addresses = ({node: f"tcp:{of[node]}" for node in NODES} for of in (peers, proxies))
            for node in NODES:
                proxy(proxies[node], peers[node], lambda _, node=node: (self.reader(node), self.reader(None)))

    def start(self, node):
        self.launch_raftd(node, self.write_settings(node, {
            "cluster": "demo",
            "transport": {"listen": [self.listening[node]], "advertise": [self.addresses[node]],
                          "unix": {"allowInsecureTCP": True}},
            "metrics": {"listen": [f"tcp:{self.metrics[node]}"]},
            "members": [f"{other}={self.addresses[other]}" for other in NODES],
            "bootstrap": True,
            "raft": {"election": "1s..2s"},  # A browser on the same host must not cause elections.
        }), {"NOTIFY_SOCKET": "", "KUBERNETES_SERVICE_HOST": "10.0.0.1" if self.in_pods else "",
             "POD": f"raft-{node}", "NAMESPACE": "shop"})

    def reader(self, receiver):
        def read(source):
            if receiver not in self.slow:
                return source.recv(1 << 18)
            data = source.recv(4096)
            time.sleep(len(data) / 50_000)
            return data
        return read

    # MARK: Load. The guide "The client protocol" describes the frames.

    def send_load(self, node):
        """Sends a node about 500 puts and 200 reads a second, until the cluster ends."""
        put = b"\x02\x01\x00" + struct.pack("<H3sI256s", 3, b"key", 256, b"")
        read = b"\x01" + b"\x02\x05"  # linearizable; the status of the store
        requests = [(0x10, put)] * 25 + [(0x11, read)] * 10
        burst = b"".join(frame(struct.pack("<BQ", kind, number) + body) for number, (kind, body) in enumerate(requests))
        while self.processes:
            with contextlib.suppress(OSError, struct.error), socket.socket(socket.AF_UNIX) as connection:
                connection.connect(self.client_socket(node))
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
