#!/usr/bin/env python3
"""Runs a command beside a new cluster of three raftd with the gateway for etcd's API. All use TCP on loopback.

The command gets these variables: ENDPOINTS, the URLs of all gateways with commas; FOLLOWER, the one of a member that
does not lead; and with --tls CERTIFICATES, a directory from make-certificates.sh. It can call `cluster.py --kill-leader`.
BINARIES is the directory of raftd; by default .build/static/release. Each gateway has four threads, or THREADS; an
empty value leaves the number to raftd.
"""
import argparse, json, os, pathlib, re, shutil, socket, ssl, subprocess, sys, time
from api import JSONClient, Refused

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from lib.cluster import BRIEF, ROOT, Cluster, background, binaries, delayed_reader, free_addresses, proxy, split, wait_until

SYSTEM = os.environ.get("SYSTEM", "raftd")  # With real etcd in its place, a check tests itself.
NODES = range(3)


def version(program):
    return re.search(r"\d+\.\d+\.\d+", subprocess.check_output([program, "--version"], text=True))[0]


class EtcdCluster(Cluster):
    """Three processes of raftd or of etcd. Their numbers are 0 to 2."""

    def __init__(self, system=SYSTEM, tls=False, partitions=False, threads=4, delay=0):
        """`delay` is the seconds that a message takes from one member to another."""
        self.system, self.tls, self.threads = system, None, os.environ.get("THREADS", threads)
        self.replaced = set()  # The nodes that have joined with an empty disk.
        self.settings = {}  # Further settings of each raftd.
        self.token = None  # Root's, while authentication is on.
        self.program = shutil.which(binaries() / "raftd" if system == "raftd" else "etcd")
        if not self.program:
            sys.exit(f"{binaries()}/raftd is missing: run `make static`, or set BINARIES" if system == "raftd"
                     else "etcd is missing: check.sh and compare.sh get it")
        super().__init__(f"{system}-cluster", NODES, binaries())
        free = free_addresses(25500)
        self.addresses, self.listening, self.proxies = ([next(free) for _ in NODES] for _ in range(3))
        self.peers = self.proxies if partitions or delay else self.listening
        self.urls = [("https://" if tls else "http://") + address for address in self.addresses]
        for node in NODES if partitions else []:
            proxy(self.proxies[node], self.listening[node], lambda port, node=node: self.readers(self.owner(port), node))
        for node in NODES if delay else []:
            proxy(self.proxies[node], self.listening[node], lambda _: (delayed_reader(delay), delayed_reader(delay)))
        self.certificates = self.directory / "certificates"
        if tls:
            subprocess.run([ROOT / "scripts/make-certificates.sh", "--cluster", "check", "--hosts", "127.0.0.1",
                            "--directory", self.certificates], check=True, stdout=subprocess.DEVNULL)
            self.tls = ssl.create_default_context(cafile=self.certificates / "authorities.pem")
            self.tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
            self.tls.load_cert_chain(self.certificates / "client-read.pem", self.certificates / "client-read.key")

    def form(self):
        super().form()
        self.leader()

    def start(self, node):
        data = f"{self.directory}/{node}"
        if self.system == "etcd":
            members = ",".join(f"{other}=http://{self.peers[other]}" for other in NODES)
            return self.launch(node, [
                self.program, "--name", str(node), "--data-dir", data, "--initial-cluster", members, "--log-level", "error",
                "--quota-backend-bytes", str(8 << 30), "--listen-peer-urls", "http://" + self.listening[node],
                "--initial-advertise-peer-urls", "http://" + self.peers[node],
                "--listen-client-urls", self.urls[node], "--advertise-client-urls", self.urls[node]])
        settings = {
            "node": {"id": node + 1, "data": data},
            "transport": {"listen": [f"tcp:{self.listening[node]}"], "unix": {"allowInsecureTCP": not self.tls}},
            "members": [f"{other + 1}=tcp:{self.peers[other]}" for other in NODES],
            "bootstrap": node not in self.replaced,
            "gateways": {"etcd": {"listen": [f"tcp:{self.addresses[node]}"], "allowInsecureTCP": not self.tls}},
            **self.settings,
        }
        if self.threads:
            settings["gateways"]["etcd"]["threads"] = int(self.threads)
        if self.tls:
            settings["gateways"]["etcd"]["certificateUsers"] = True
            files = f"{self.certificates}/member-{node + 1}"
            settings["tls"] = {"certificate": f"{files}.pem", "key": f"{files}.key",
                               "authorities": f"{self.certificates}/authorities.pem"}
        self.launch_raftd(node, self.write_settings(node, settings))

    def leader(self):
        """Waits until all nodes can read and name the same leader, and returns it."""
        end, problem = time.monotonic() + 60, "they name different leaders"
        while time.monotonic() < end and all(process.poll() is None for process in self.processes.values()):
            try:
                clients = [JSONClient(address, 2, self.tls, self.token) for address in self.addresses]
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

    def replace(self, node):
        """Removes a raftd, deletes its data, and adds it again. Returns the seconds until it voted."""
        self.kill(node)
        self.must("member", "remove", str(node + 1))
        shutil.rmtree(self.directory / str(node))
        for mark in self.directory.glob(f"{node}.mark*"):
            mark.unlink()
        self.replaced.add(node)
        self.start(node)
        wait_until("the new node listens", lambda: not socket.socket().connect_ex(split(self.listening[node])))
        began = time.monotonic()
        self.must("member", "add", f"{node + 1}=tcp:{self.peers[node]}", timeout=600)
        return time.monotonic() - began

    def load(self, workload, clients, seconds, *options, leader=None):
        """Runs load.go against the leader, and returns its result."""
        leader = self.leader() if leader is None else leader
        order = sorted(self.processes, key=lambda node: (node - leader) % 3)
        return json.loads(subprocess.check_output([
            "load", "-workload", workload, "-clients", str(clients), "-duration", f"{seconds}s", *map(str, options),
            "-endpoints", ",".join(self.addresses[node] for node in order),
            "-pids", ",".join(str(self.processes[node].pid) for node in order)]))

    def anonymous_mb(self, node):
        """Returns the memory of a node that the kernel cannot drop."""
        status = pathlib.Path(f"/proc/{self.processes[node].pid}/status").read_text()
        return int(status.split("RssAnon:")[1].split()[0]) * 1024 / 1e6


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
    with EtcdCluster(tls=options.tls) as cluster:
        control = str(cluster.directory / "control")
        background(kill_leaders, cluster, socket.create_server(control, family=socket.AF_UNIX))
        variables = {"ENDPOINTS": ",".join(cluster.urls), "FOLLOWER": cluster.urls[cluster.leader() - 1],
                     "CERTIFICATES": str(cluster.certificates) if options.tls else "", "CLUSTER_CONTROL": control}
        if status := subprocess.call(options.command or ["bash"], env={**os.environ, **variables}):
            sys.exit(status)


if __name__ == "__main__":
    main()
