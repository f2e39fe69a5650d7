#!/usr/bin/env python3
"""Runs members with the transport websocket behind a real nginx, which terminates TLS, as the guide configures them.

usage: check-websocket.py [PART...]    by default, all parts

  failures    no acknowledged write is lost in a killed leader and a reload of nginx; a new member gets a snapshot
  recover     raftd recover gives a survivor a new wss:// address, at which a new member reaches it
  rotation    the guide's steps replace the secret while the cluster takes writes
  rejections  wrong secrets, malformed frames, and certificates of another name or authority; no log has a secret
  strangers   floods of connections and requests on the leader's own port cause no election

BINARIES is the directory of raftd and raftctl, with the trait TLS. It needs nginx and openssl.
"""
import contextlib, re, secrets, signal, socket, ssl, subprocess, sys, threading, time

sys.dont_write_bytecode = True
from lib.checks import check, expect, require
from lib.client import Connection, put
from lib.cluster import ROOT, Cluster, background, binaries, free_addresses, split, wait_until

GUIDE = (ROOT / "Plugins/WebSocket/Documentation.docc/WebSockets.md").read_text()
ADDRESSES = free_addresses(24600)
PATH = "/raft/orders"


def block(language):
    """Returns the guide's first block of code in this language."""
    return re.search(rf"(?s)```{language}\n(.*?)```", GUIDE)[1]


class Proxied(Cluster):
    """Three members and a spare node, each behind a server of one nginx."""

    def __init__(self):
        super().__init__("websocket", programs=binaries())
        self.upstream = {node: next(ADDRESSES) for node in (1, 2, 3, 4)}
        self.front = {node: next(ADDRESSES) for node in self.upstream}
        self.nginx = None

    def address(self, node, host="localhost"):
        return f"wss://{host}:{split(self.front[node])[1]}{PATH}"

    def certify(self, name):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                        "-addext", "subjectAltName=DNS:localhost", "-keyout", f"{name}.key", "-out", f"{name}.pem"],
                       cwd=self.directory, check=True, capture_output=True)

    def form(self):
        subprocess.run(block("sh"), shell=True, cwd=self.directory, check=True)
        self.secret = (self.directory / "secrets").read_text().strip()
        self.certify("proxy")
        servers = [block("nginx").replace("443", self.front[node]).replace("127.0.0.1:7101", self.upstream[node])
                   .replace("/etc/nginx/node-1", f"{self.directory}/proxy") for node in self.upstream]
        temporary = [f"{kind}_temp_path {self.directory}/nginx.tmp;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")]
        # Without the timeout, the old worker of a reload would keep its WebSockets for ever.
        (self.directory / "nginx.conf").write_text("\n".join([
            "daemon off;", "pid nginx.pid;", "worker_shutdown_timeout 1s;", "events {}", "http {", "access_log off;", *temporary, *servers, "}"]))
        self.nginx = subprocess.Popen(["nginx", "-p", self.directory, "-c", "nginx.conf", "-e", "nginx.log"])
        for node in self.upstream:
            self.write_secrets(node, self.secret)
        super().form()
        self.must("put", "first", "value", timeout=90)

    def __exit__(self, *details):
        if self.nginx:
            self.nginx.terminate()
            self.nginx.wait()
        super().__exit__(*details)

    def write_secrets(self, node, *lines):
        (self.directory / "secrets.new").write_text("".join(f"{line}\n" for line in lines))
        (self.directory / "secrets.new").rename(self.directory / f"{node}.secrets")

    def settings(self, node, authority="proxy"):
        text = block("yaml").replace("127.0.0.1:7101", self.upstream[node]).replace("/etc/raftd/secrets", f"{self.directory}/{node}.secrets")
        text = text.replace(f'"wss://node-1.example:443{PATH}"', f'"{self.address(node)}"')
        text = re.sub(r"wss://node-(\d)\.example:443\S+", lambda match: self.address(int(match[1])), text)
        settings = {"bootstrap": node != 4, "tracing": {"sink": "stderr", "level": "debug"}}
        return self.write_settings(node, settings, f"{text}    authorities: {self.directory}/{authority}.pem\n")

    def start(self, node, **options):
        self.launch_raftd(node, self.settings(node, **options))

    def log(self, node):
        return (self.directory / f"{node}.log").read_text(errors="replace")

    def logs(self, node, text, times=1):
        wait_until(f"node {node} logs “{text}”", lambda: self.log(node).count(text) >= times)

    def elections(self):
        """Returns the terms and the nodes of all leaders so far, in order."""
        return sorted((int(term), node) for node in self.nodes for term in re.findall(r"raft\.leader\.elected.*?leads term (\d+)", self.log(node)))

    def leader(self):
        return self.elections()[-1][1]

    @contextlib.contextmanager
    def writing(self):
        """Writes keys while the body runs. Then checks that writes succeed, and that every running node has all of them."""
        acknowledged, done = [], threading.Event()

        def write():
            while not done.is_set():
                key = f"key-{secrets.token_hex(4)}"
                if self.raftctl("put", key, "value").returncode == 0:
                    acknowledged.append(key)

        def progress():
            count = len(acknowledged)
            wait_until("writes succeed", lambda: len(acknowledged) > count + 2)

        writer = background(write)
        try:
            progress()
            yield progress
            progress()
        finally:
            done.set()
            writer.join()
        for node in self.running():
            wait_until(f"node {node} has all acknowledged writes",
                       lambda: set(acknowledged) <= set(re.findall(r"key-\w+", self.raftctl("get", "--prefix", "key-", "--consistency", "stale", on=node).stdout)))
        print(f"ok: nodes {self.running()} have all {len(acknowledged)} acknowledged writes")

    def request(self, node, secret):
        """Returns a connection through nginx that has requested a WebSocket, and the status of the response."""
        context = ssl.create_default_context(cafile=self.directory / "proxy.pem")
        connection = context.wrap_socket(socket.create_connection(split(self.front[node]), timeout=30), server_hostname="localhost")
        connection.sendall(upgrade_request(secret))
        return connection, int(connection.recv(4096).split()[1])


def upgrade_request(secret):
    return (f"GET {PATH} HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: upgrade\r\nAuthorization: Bearer {secret}\r\n"
            "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n").encode()


def failures():
    with Proxied() as cluster:
        with cluster.writing() as progress:
            killed = cluster.leader()
            cluster.kill(killed)
            progress()
            check("another node leads after the leader was killed", cluster.leader() != killed)
            cluster.start(killed)
        with cluster.writing():
            before = {node: cluster.log(node).count("connected to node") for node in cluster.nodes}
            cluster.nginx.send_signal(signal.SIGHUP)
            for node in cluster.nodes:
                cluster.logs(node, "connected to node", times=before[node] + 2)
            print("ok: every node has reconnected after a reload of nginx")
        connection = Connection(cluster.client_socket(cluster.leader()))
        for number in range(200):
            connection.propose(put(b"large-%d" % number, secrets.token_hex(16 << 10).encode()))
        for node in cluster.nodes:
            cluster.must("compact-log", "--no-follow", on=node)
        cluster.start(4)
        with cluster.writing():
            cluster.must("member", "add", f"4={cluster.address(4)}", timeout=120)
            cluster.logs(4, "raft.snapshot.installed")
        cluster.must("verify", timeout=120)
        print("ok: a new member has received a snapshot of 6 MiB, and has the same state")


def recover():
    with Proxied() as cluster:
        wait_until("node 1 has the key", lambda: "value" in cluster.raftctl("get", "first", "--consistency", "stale", on=1).stdout)
        for node in 1, 2, 3:
            cluster.kill(node)
        # The survivor moves behind the proxy of a lost node.
        cluster.front[1], cluster.upstream[1] = cluster.front[2], cluster.upstream[2]
        cluster.front[2] = next(ADDRESSES)
        command = [cluster.programs / "raftd", "recover", "--config", cluster.settings(1), "--survivor", "1", "--address", cluster.address(1)]
        asked = subprocess.run(command, capture_output=True, text=True)
        confirmation = re.search(r"--confirm (\S+)", asked.stdout + asked.stderr)
        require(confirmation, otherwise="raftd recover has rejected the address", evidence=[asked.stdout, asked.stderr])
        subprocess.run([*command, "--confirm", confirmation[1]], check=True, capture_output=True)
        cluster.start(1)
        cluster.start(4)
        cluster.must("member", "add", f"4={cluster.address(4)}", on=1, timeout=120)
        cluster.logs(4, f"connected to node 1 at {cluster.address(1)}")
        check("the recovered cluster has the key", "value" in cluster.must("get", "first", on=4))


def rotation():
    with Proxied() as cluster:
        old, new = cluster.secret, secrets.token_hex(32)
        with cluster.writing() as progress:
            for step, lines in enumerate([(old, new), (new, old), (new,)], start=1):
                for node in cluster.nodes:
                    cluster.write_secrets(node, *lines)
                    cluster.logs(node, "websocket.secrets.reloaded", times=step)
                progress()
        check("no member was rejected", not any("its secret is wrong" in cluster.log(node) for node in cluster.nodes))
        expect("the old secret is rejected", cluster.request(1, old)[1], 401)
        expect("the new one is accepted", cluster.request(1, new)[1], 101)


def rejections():
    with Proxied() as cluster:
        wrong = secrets.token_hex(32)
        connection, status = cluster.request(1, cluster.secret)
        expect("the secret is accepted", status, 101)
        connection.sendall(b"\x81\x80\0\0\0\0")
        expect("a text frame closes the WebSocket with a protocol error", connection.recv(4096), b"\x88\x02\x03\xea")
        cluster.logs(1, "a WebSocket frame is malformed")

        cluster.start(4)
        wait_until("node 4 listens", lambda: cluster.request(4, cluster.secret)[1] == 101)

        def fails_to_add(address, reason):
            ran = cluster.raftctl("member", "add", f"4={address}")
            check(f"raftctl member add says “{reason}”", ran.returncode and reason in ran.stderr, ran.stdout + ran.stderr)

        fails_to_add(cluster.address(4, host="127.0.0.1"), "certificate is for another name")
        fails_to_add(f"ws://{cluster.upstream[4]}{PATH}", "is in clear text")
        cluster.write_secrets(4, wrong)
        cluster.logs(4, "websocket.secrets.reloaded")
        fails_to_add(cluster.address(4), "HTTP status 401")
        cluster.logs(4, "its secret is wrong")

        cluster.certify("other")
        cluster.stop(3)
        cluster.start(3, authority="other")
        cluster.logs(3, "TLS has failed")
        print("ok: a node rejects a proxy of another authority")
        logs = "".join(cluster.log(node) for node in cluster.nodes)
        check("no log has a secret", cluster.secret[:16] not in logs and wrong[:16] not in logs)


def strangers():
    with Proxied() as cluster:
        with cluster.writing():
            elections, end, counts = cluster.elections(), time.monotonic() + 10, []
            target = split(cluster.upstream[cluster.leader()])

            def flood(data):
                held, count = [], 0
                while time.monotonic() < end:
                    with contextlib.suppress(OSError):
                        held = [*held[-200:], socket.create_connection(target, timeout=5)]
                        held[-1].sendall(data)
                        count += 1
                counts.append(count)

            for thread in [background(flood, data) for data in (b"", b"GET / HTTP/1.1\r\nA: " + b"a" * 15000, upgrade_request("x" * 64))]:
                thread.join()
        check(f"{sum(counts)} connections of strangers have caused no election", sum(counts) > 1000 and cluster.elections() == elections)
        check("the log of them is short", 0 < cluster.log(cluster.leader()).count("raft.handshake.failed") <= 20)


PARTS = {part.__name__: part for part in [failures, recover, rotation, rejections, strangers]}
if unknown := set(sys.argv[1:]) - set(PARTS):
    sys.exit(f"unknown part {', '.join(sorted(unknown))}; accepted: {', '.join(PARTS)}")
for name in sys.argv[1:] or PARTS:
    print(f"-- {name}", flush=True)
    PARTS[name]()
