#!/usr/bin/env python3
"""Runs a command beside a new cluster of three raftd with the gateway for etcd's API. All use TCP on loopback.

The command gets these variables: ENDPOINTS, the URLs of all gateways with commas; FOLLOWER, the one of a member that
does not lead; and with --tls CERTIFICATES, a directory from make-certificates.sh. It can call `cluster.py --kill-leader`.
BINARIES is the directory of raftd; by default .build/static/release.
"""
import argparse, contextlib, os, pathlib, shutil, signal, socket, ssl, subprocess, sys, tempfile, threading, time
from api import JSONClient, Refused

ROOT = pathlib.Path(__file__).resolve().parents[2]
BINARIES = pathlib.Path(os.environ.get("BINARIES") or ROOT / ".build/static/release").resolve()
SYSTEM = os.environ.get("SYSTEM", "raftd")  # With real etcd in its place, a check tests itself.
NODES = range(3)


def background(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def free_ports():
    """Yields unused ports below those of outgoing connections, which could take the port of a killed node."""
    for port in range(int(os.environ.get("PORT", 25500)) + 10, 32768):
        with contextlib.suppress(OSError):
            socket.create_server(("127.0.0.1", port)).close()
            yield port


class Cluster:
    """Three processes of raftd or of etcd, with default settings. Their numbers are 0 to 2."""

    def __init__(self, system=SYSTEM, tls=False, partitions=False):
        self.system, self.processes, self.tls = system, {}, None
        self.program = shutil.which(BINARIES / "raftd" if system == "raftd" else "etcd")
        if not self.program:
            sys.exit(f"{BINARIES}/raftd is missing: run `make static`, or set BINARIES" if system == "raftd"
                     else "etcd is missing: check.sh and compare.sh get it")
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix=f"{system}-cluster."))
        ports = free_ports()
        self.addresses, self.listening, self.proxies = ([f"127.0.0.1:{next(ports)}" for _ in NODES] for _ in range(3))
        self.peers = self.proxies if partitions else self.listening
        self.urls = [("https://" if tls else "http://") + address for address in self.addresses]
        self.cut = set()  # Pairs of a sender and a receiver between which no byte moves.
        for node in NODES if partitions else []:
            background(self.accept, node, socket.create_server(split(self.proxies[node])))
        self.certificates = self.directory / "certificates"
        if tls:
            subprocess.run([ROOT / "scripts/make-certificates.sh", "--cluster", "check", "--hosts", "127.0.0.1",
                            "--directory", self.certificates], check=True, stdout=subprocess.DEVNULL)
            self.tls = ssl.create_default_context(cafile=self.certificates / "authorities.pem")
            self.tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
            self.tls.load_cert_chain(self.certificates / "client-read.pem", self.certificates / "client-read.key")

    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        try:
            for node in NODES:
                self.start(node)
            self.leader()
        except BaseException as error:
            self.__exit__(error)
            raise
        return self

    def __exit__(self, error, *_):
        ended = [node for node, process in self.processes.items() if process.poll() is not None]
        for node in list(self.processes):
            self.kill(node)
        for node in ended:
            lines = (self.directory / f"{node}.log").read_text(errors="replace").splitlines()
            print(f"FAILED: node {node + 1} has ended by itself:", *lines[-15:], sep="\n", file=sys.stderr)
        if not error and not ended:
            return shutil.rmtree(self.directory)
        print(f"the logs of the nodes are in {self.directory}", file=sys.stderr)
        if not error:
            sys.exit(1)

    def arguments(self, node):
        data = self.directory / str(node)
        if self.system == "etcd":
            members = ",".join(f"{other}=http://{self.peers[other]}" for other in NODES)
            return ["--name", str(node), "--data-dir", data, "--initial-cluster", members, "--log-level", "error",
                    "--listen-peer-urls", "http://" + self.listening[node],
                    "--initial-advertise-peer-urls", "http://" + self.peers[node],
                    "--listen-client-urls", self.urls[node], "--advertise-client-urls", self.urls[node]]
        files = f"{self.certificates}/member-{node + 1}"
        data.with_suffix(".yaml").write_text(f"""
cluster: check
node: {{ id: {node + 1}, data: "{data}" }}
transport: {{ listen: ["tcp:{self.listening[node]}"], unix: {{ allowInsecureTCP: {str(not self.tls).lower()} }} }}
clients: {{ listen: ["unix:{data}.sock"] }}
members: {[f"{other + 1}=tcp:{self.peers[other]}" for other in NODES]}
bootstrap: true
gateways: {{ etcd: {{ listen: ["tcp:{self.addresses[node]}"] }} }}
tracing: {{ sink: stderr }}
""" + (f"tls: {{ certificate: {files}.pem, key: {files}.key, authorities: {self.certificates}/authorities.pem }}\n"
       if self.tls else ""))
        return ["run", "--config", data.with_suffix(".yaml")]

    def start(self, node):
        # A backtrace can take a minute, in which a crash looks like a node that hangs.
        variables = {"SWIFT_BACKTRACE": "enable=no", **os.environ}
        with open(self.directory / f"{node}.log", "a") as log:
            self.processes[node] = subprocess.Popen(
                [self.program, *self.arguments(node)], stdout=log, stderr=log, env=variables)

    def kill(self, node):
        process = self.processes.pop(node)
        process.kill()
        process.wait()

    def leader(self):
        """Waits until all nodes can read and name the same leader, and returns it."""
        end, problem = time.monotonic() + 60, "they name different leaders"
        while time.monotonic() < end and all(process.poll() is None for process in self.processes.values()):
            try:
                clients = [JSONClient(address, 2, self.tls) for address in self.addresses]
                states = [client.call("Status", {}) for client in clients]
                for node, state in enumerate(states):
                    if all(other.get("leader") == state["header"]["member_id"] for other in states):
                        for client in clients:
                            client.call("Range", {"key": b"none"})
                        return node
            except Refused as error:
                problem = error.args[1]
            time.sleep(0.05)
        sys.exit(f"FAILED: the nodes have no common leader: {problem}")

    # MARK: Partitions. Members reach each other through a proxy, which holds bytes back as a broken network does.

    def accept(self, node, listener):
        while True:
            incoming, (_, port) = listener.accept()
            try:
                outgoing = socket.create_connection(split(self.listening[node]))
            except OSError:
                incoming.close()
                continue
            caller = self.owner(port)
            background(self.forward, incoming, outgoing, (caller, node))
            background(self.forward, outgoing, incoming, (node, caller))

    def owner(self, port):
        """Returns the node that has a connection from this port."""
        rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines())
        names = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        for node, process in list(self.processes.items()):
            with contextlib.suppress(OSError):
                for file in os.scandir(f"/proc/{process.pid}/fd"):
                    with contextlib.suppress(OSError):
                        if os.readlink(file) in names:
                            return node

    def forward(self, source, target, link):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                while link in self.cut:
                    time.sleep(0.01)
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


def split(address):
    host, port = address.split(":")
    return host, int(port)


def kill_leaders(cluster, listener):
    while True:
        with listener.accept()[0] as caller:
            leader = cluster.leader()
            cluster.kill(leader)
            time.sleep(2)  # The others must serve alone for a while.
            cluster.start(leader)
            cluster.leader()
            caller.sendall(b"restarted node %d" % (leader + 1))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--tls", action="store_true", help="only for raftd")
    parser.add_argument("--kill-leader", action="store_true", help="kill and restart the leader of the running cluster")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if options.kill_leader:
        with socket.socket(socket.AF_UNIX) as control:
            control.connect(os.environ["CLUSTER_CONTROL"])
            return print(control.recv(100).decode())
    with Cluster(tls=options.tls) as cluster:
        control = str(cluster.directory / "control")
        background(kill_leaders, cluster, socket.create_server(control, family=socket.AF_UNIX))
        variables = {"ENDPOINTS": ",".join(cluster.urls), "FOLLOWER": cluster.urls[cluster.leader() - 1],
                     "CERTIFICATES": str(cluster.certificates) if options.tls else "", "CLUSTER_CONTROL": control}
        if status := subprocess.call(options.command or ["bash"], env={**os.environ, **variables}):
            sys.exit(status)


if __name__ == "__main__":
    main()
