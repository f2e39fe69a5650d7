#!/usr/bin/env python3
"""Makes one member of three unable to serve, while kube-apiserver and etcd's Go client use all of them.

sick-clients.go has the clients, and judges what they see. `check.sh sick` builds it, and runs this script.
"""
import argparse, contextlib, http.client, os, pathlib, secrets, ssl, struct, subprocess, sys
from api import JSONClient, Refused
from cluster import EtcdCluster
from lib.cluster import wait_until

VICTIM, HEALTHY = 2, 1
PORT = os.environ.get("PORT", "25500")


class SickCluster(EtcdCluster):
    """A cluster with a function for each fault. It returns when the fault has begun."""

    def __init__(self, fault):
        # Clients notice a closed gateway in another way with TLS, so half of the faults have it.
        super().__init__("raftd", tls=fault in ("hung", "halted"))
        self.fault = fault
        self.data = self.directory / str(VICTIM)
        self.cleanup = contextlib.ExitStack()
        self.credentials = []
        if self.tls:
            self.credentials = [self.certificates / name for name in ("authorities.pem", "client-write.pem", "client-write.key")]
            self.tls.load_cert_chain(*self.credentials[1:])

    def form(self):
        if self.fault == "full":
            self.data.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200m,mode=700", "none", self.data], check=True)
            self.cleanup.callback(subprocess.run, ["umount", "--lazy", self.data])
        super().form()

    def __exit__(self, *error):
        self.cleanup.close()
        super().__exit__(*error)

    def spawn(self, *command, **options):
        """Starts a process that ends before the nodes."""
        process = subprocess.Popen(command, **options)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process

    def client(self, node):
        return JSONClient(self.addresses[node], 10, self.tls)

    def start_kubernetes(self, token):
        key, tokens = self.directory / "key", self.directory / "tokens"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
        tokens.write_text(f"{token},admin,1,system:masters\n")
        options = {
            "etcd-servers": ",".join(self.urls), "bind-address": "127.0.0.1", "advertise-address": "127.0.0.1",
            "secure-port": PORT, "endpoint-reconciler-type": "none", "cert-dir": self.directory / "kubernetes",
            "token-auth-file": tokens, "service-cluster-ip-range": "10.96.0.0/24", "service-account-issuer": "https://127.0.0.1",
            "service-account-key-file": key, "service-account-signing-key-file": key,
            **dict(zip(["etcd-cafile", "etcd-certfile", "etcd-keyfile"], self.credentials))}
        with open(self.directory / "kubernetes.log", "w") as log:
            self.spawn("kube-apiserver", *(f"--{name}={value}" for name, value in options.items()), stdout=log, stderr=log)
        wait_until("kube-apiserver is ready", lambda: 200 == http_status(
            f"127.0.0.1:{PORT}", "/readyz", ssl._create_unverified_context(), {"Authorization": f"Bearer {token}"}), 180)

    def prepare_halt(self):
        """Restarts the victim with a record of three crashes at a later entry, so that it will halt there (rule C12)."""
        entry = self.client(HEALTHY).call("Status", {})["raftIndex"] + 1000
        self.kill(VICTIM)
        with open(self.data / "CRASHES", "r+b") as file:
            file.write(struct.pack("=3Q", 0, entry, 3))
        self.start(VICTIM)

    def write_until_sick(self, size):
        writer, victim = self.client(HEALTHY), self.client(VICTIM)

        def is_sick():
            with contextlib.suppress(Refused):
                writer.call("Put", {"key": b"filler", "value": bytes(size)})
            try:
                # A member that is only low on space still serves.
                return [error for error in victim.call("Status", {}).get("errors", []) if "NOSPACE" not in str(error)]
            except Refused as error:
                return "cannot serve" in error.args[1]
        wait_until("the member reports its fault", is_sick, pause=0)

    # MARK: Faults

    def removed(self):
        self.must("member", "remove", str(VICTIM + 1))

    def full(self):
        subprocess.run(["dd", "if=/dev/zero", f"of={self.data}/filler", "bs=64k", "count=4000"], capture_output=True)
        self.write_until_sick(200_000)  # The node's files still have space.

    def hung(self):
        pid = self.processes[VICTIM].pid
        self.spawn("strace", "-qq", "-f", "-o", "/dev/null", "-p", str(pid), "-e", "trace=fsync,fdatasync",
                   "-e", "inject=fsync,fdatasync:delay_enter=300s")
        wait_until("strace is attached", lambda: "TracerPid:\t0" not in pathlib.Path(f"/proc/{pid}/status").read_text(), 10)

    def halted(self):
        self.write_until_sick(1)


def http_status(address, path, tls, headers={}):
    connection = (http.client.HTTPSConnection(address, timeout=10, context=tls) if tls
                  else http.client.HTTPConnection(address, timeout=10))
    with contextlib.closing(connection), contextlib.suppress(OSError):
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("clients", help="the program that was built from sick-clients.go")
    parser.add_argument("fault", choices=["removed", "full", "hung", "halted"])
    parser.add_argument("--victim", choices=["follower", "leader"], default="follower")
    options = parser.parse_args()
    token, case = secrets.token_hex(16), f"a {options.fault} {options.victim}"
    with SickCluster(options.fault) as cluster:
        cluster.start_kubernetes(token)
        if options.fault == "halted":
            cluster.prepare_halt()
        clients = cluster.spawn(options.clients, f"https://127.0.0.1:{PORT}", token, ",".join(cluster.urls),
                                *cluster.credentials, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        if clients.stdout.readline() != "ready\n":
            sys.exit("FAILED: the clients do not work before the fault")
        # Only now, because the start of the clients may cause an election.
        leader = VICTIM if options.victim == "leader" else HEALTHY
        if cluster.leader() != leader:
            cluster.must("transfer-leader", str(leader + 1))
            cluster.leader()
        getattr(cluster, options.fault)()
        summary = clients.communicate("fault\n", timeout=120)[0].strip()
        if clients.returncode:
            sys.exit(f"FAILED: clients suffer from {case}: {summary}")
        # This also shows that the fault has lasted.
        for path, expected in {"/readyz": 503, "/v3/kv/range": 503, "/version": 200}.items():
            if (status := http_status(cluster.addresses[VICTIM], path, cluster.tls)) != expected:
                sys.exit(f"FAILED: {case} answers {path} with {status}, and not with {expected}")
        print(f"ok: clients leave {case}: {summary}")


if __name__ == "__main__":
    main()
