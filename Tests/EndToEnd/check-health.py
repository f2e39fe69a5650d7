#!/usr/bin/env python3
"""Makes real nodes sick, and compares each surface of health with a real write and read (rule H6).

usage: check-health.py [ROW | idle[=SECONDS] | load[=MINUTES]]...

Each row of the table at the end of this file starts three nodes, of which node 1 leads, and keeps a fault for the health limit,
without a client. It then reads raftctl status, the probes, the metrics, the gateway's /health and gRPC health, systemd's
status and watchdog, and the shipped alerts. If the cluster claims that it can lose a member, the leader is killed.
After the repair it must be healthy.

  idle=30   each idle node stays within a budget of wake-ups, written bytes and syncs; needs root and strace
  load=2    under heavy load and with default timers, no surface raises an alarm, and there is no election; needs optimised programs

These two need no trait. The table needs root, strace, openssl, curl, and the traits TLS, Etcd and SQLite.
BINARIES is the directory of raftd and raftctl. MACHINES chooses among keyvalue and sql.
"""
import collections, concurrent.futures, contextlib, dataclasses, itertools, json, os, pathlib, random, re, resource, shutil, signal
import socket, struct, subprocess, sys, threading, time

sys.dont_write_bytecode = True
from lib.checks import Failures
from lib.client import Connection, frame, get, put
from lib.cluster import ROOT, Cluster, background, binaries, free_addresses, proxy, wait_until

LIMIT, WATCHDOG = 12, 10  # seconds
TIMERS = {"raft.heartbeat": "100ms", "raft.election": "1s..2s", "raft.healthLimit": f"{LIMIT}s"}
HEARTBEAT = 0.05  # The default, in seconds.
# The work of an idle node per heartbeat interval: the measured values plus 25 %. Timers cause all of it, so a slow host does no more.
IDLE_BUDGET = {"leader": {"wake-ups": 5.5, "bytes": 680, "syncs": 0.0125}, "follower": {"wake-ups": 3.8, "bytes": 430, "syncs": 0.0125}}
GATEWAYS = {"keyvalue": "etcd", "sql": "hrana"}
ADDRESSES = free_addresses(26000)
failures = Failures()
expect = failures.expect


def run(*command, **options):
    subprocess.run(command, check=True, capture_output=True, **options)


def is_serving_grpc(path):
    """Returns whether gRPC's health service on a Unix socket answers SERVING."""
    # A message has a flag and its length in front. The request is empty, and field 1 of the reply is the status.
    ran = subprocess.run(["curl", "--http2-prior-knowledge", "--max-time", "4", "--unix-socket", path, "--data-binary", "@-",
                          "--header", "content-type: application/grpc", "http://localhost/grpc.health.v1.Health/Check"],
                         input=struct.pack(">BI", 0, 0), capture_output=True)
    return ran.stdout == struct.pack(">BI", 0, 2) + b"\x08\x01"


class Systemd:
    """Receives what a node tells systemd."""

    def __init__(self, path):
        self.variables = {"NOTIFY_SOCKET": path, "WATCHDOG_USEC": str(WATCHDOG * 10**6)}
        self.status, self.last_ping = "", time.monotonic()
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        background(self.receive)

    def receive(self):
        while True:
            for line in self.socket.recv(65536).decode().splitlines():
                if line.startswith("STATUS="):
                    self.status = line.removeprefix("STATUS=")
                elif line == "WATCHDOG=1":
                    self.last_ping = time.monotonic()

    def is_pinged(self):
        return time.monotonic() - self.last_ping < WATCHDOG


@dataclasses.dataclass
class Claims:
    """The answers of one node. Each dictionary has the claim of every surface that answers the same question."""
    serves: dict
    writable: dict
    can_lose: dict
    healthy: dict
    live: dict
    is_ready_voter: bool
    problems: list
    metrics: str


class Patients(Cluster):
    """Three voters with all surfaces. `network` is unix, proxied or tls."""

    def __init__(self, machine, network="unix", timers=TIMERS, has_gateway=True):
        super().__init__("health", programs=binaries())
        self.machine, self.network, self.timers, self.has_gateway = machine, network, timers, has_gateway
        self.systemd = {node: Systemd(self.path(node, "notify")) for node in (1, 2, 3, 4)}
        self.listen = {node: f"unix:{self.path(node, 'peer')}" if network == "unix" else f"tcp:{next(ADDRESSES)}" for node in self.systemd}
        self.peers = dict(self.listen)
        self.value = 0

    def path(self, node, kind):
        return f"{self.directory}/{node}.{kind}"

    def start(self, node):
        settings = {"machine.module": self.machine, "transport.listen": [self.listen[node]],
                    "metrics.listen": [f"unix:{self.path(node, 'http')}"], **self.timers}
        gateway = {"listen": [f"unix:{self.path(node, 'gateway')}"], "threads": 1}
        if node <= 3:
            settings["members"] = [f"{voter}={self.peers[voter]}" for voter in (1, 2, 3)]
        if self.network == "proxied":
            settings["transport.unix.allowInsecureTCP"] = True
        if self.network == "tls":
            settings["tls"], gateway["tls"] = (
                {"certificate": f"{use}/member-{node}.pem", "key": f"{use}/member-{node}.key", "authorities": f"{use}/authorities.pem"}
                for use in ("node", "gateway"))
            gateway |= {"listen": gateway["listen"] + [f"tcp:{next(ADDRESSES)}"], "defaultRole": "write"}
        if self.has_gateway:
            settings["gateways"] = {GATEWAYS[self.machine]: gateway}
        self.launch_raftd(node, self.write_settings(node, settings), self.systemd[node].variables)

    def form(self):
        if self.network == "tls":
            for use in "node", "gateway":
                self.issue_certificates(use)
        for node in self.nodes if self.network == "proxied" else []:
            self.peers[node] = f"tcp:{next(ADDRESSES)}"
            proxy(self.peers[node][4:], self.listen[node][4:], lambda port, node=node: self.readers(self.owner(port), node))
        super().form()
        wait_until("the nodes listen", lambda: all(os.path.exists(self.client_socket(node)) for node in self.nodes))
        self.must("bootstrap", on=1)
        wait_until("node 1 leads", lambda: self.raftctl("transfer-leader", "1").returncode == 0)
        if self.machine == "sql":
            self.must("sql", "CREATE TABLE items (key PRIMARY KEY, value)")
        wait_until("a write works", self.write)
        self.wait_until_healthy()

    def issue_certificates(self, use):
        run(ROOT / "scripts/make-certificates.sh", "--cluster", "check", "--hosts", "127.0.0.1", "--directory", self.directory / use)

    def wait_until_healthy(self):
        def is_healthy(node):
            claims = self.claims(node)
            return all([*claims.healthy.values(), *claims.serves.values(), *claims.live.values()])
        wait_until("all nodes are healthy", lambda: all(map(is_healthy, self.nodes)), pause=1)

    # MARK: The truth

    def write(self, on=2, timeout=8):
        self.value += 1
        command = ["sql", f"REPLACE INTO items VALUES ('k', {self.value})"] if self.machine == "sql" else ["put", "k", str(self.value)]
        return self.raftctl(*command, on=on, timeout=timeout).returncode == 0

    def read(self, node):
        """Returns whether a node itself answers a linearizable read with the last write."""
        command = ["sql", "SELECT value FROM items WHERE key = 'k'"] if self.machine == "sql" else ["get", "k"]
        return str(self.value) in self.raftctl("--no-follow", *command, "--consistency=follower", on=node, timeout=4).stdout.split()

    # MARK: The surfaces

    def status(self, node):
        ran = self.raftctl("--output=json", "status", "--strict", on=node, timeout=4)
        return ran.returncode, json.loads(ran.stdout or "{}")

    def claims(self, node):
        def passes(page, server="http"):
            return get(self.path(node, server), page) is not None

        def metric(name):
            return int(match[1]) if (match := re.search(rf"(?m)^{name} (\d+)", metrics)) else None

        code, status = self.status(node)
        health = status.get("health", {})
        metrics = get(self.path(node, "http"), "/metrics") or ""
        serves = {"/readyz": passes("/readyz"), "raft_serves": metric("raft_serves") == 1,
                  "status": any(member["id"] == node and member["serves"] for member in health.get("members", [])),
                  "STATUS=": self.systemd[node].status.startswith("ready")}
        if self.has_gateway:
            serves["/health"] = passes("/health", "gateway")
        if self.has_gateway and self.machine == "keyvalue":
            serves["gRPC"] = is_serving_grpc(self.path(node, "gateway"))
        return Claims(
            serves, writable={"status": health.get("writable"), "exit code": code in (0, 9), "raft_writable": metric("raft_writable") == 1},
            can_lose={"status": health.get("canLose") or 0, "raft_can_lose": metric("raft_can_lose")},
            healthy={"status": health.get("level") == "healthy", "exit code": code == 0},
            live={"/livez": passes("/livez"), "watchdog": self.systemd[node].is_pinged()}, is_ready_voter=passes("/readyz?voter"),
            problems=[problem["message"] for problem in health.get("problems", [])], metrics=metrics)

    def alerts(self, claims):
        """Returns the shipped alerts that fire if the metrics keep their values for half an hour."""
        series = []
        for node in self.nodes:
            metrics = claims[node].metrics if node in claims else ""
            for name, labels, value in re.findall(r"(?m)^(\w+)(?:\{(.*)\})? ([-\d.e]+)$", f"up {int(bool(metrics))}\n{metrics}"):
                series.append({"series": f'{name}{{job="raftd",instance="{node}",{labels}}}', "values": f"{value}+0x31"})
        test = {"interval": "1m", "input_series": series,
                "promql_expr_test": [{"expr": 'ALERTS{alertstate="firing"}', "eval_time": "31m", "exp_samples": []}]}
        file = self.directory / "alerts.json"
        file.write_text(json.dumps({"rule_files": [str(ROOT / "packaging/prometheus/raftd.rules.yaml")], "tests": [test]}))
        # The case expects no alert, so promtool prints those that fire.
        ran = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)
        names = set(re.findall(r'alertname="(\w+)"', ran.stdout + ran.stderr))
        if ran.returncode and not names:
            sys.exit(f"FAILED: promtool: {ran.stdout}{ran.stderr}")
        return names


# MARK: Faults. Each is a generator that begins the fault, yields, and repairs it.

def tracing(commands):
    tracers = [subprocess.Popen(command) for command in commands]
    try:
        yield
    finally:
        for tracer in tracers:
            tracer.kill()
            tracer.wait()


def syncs(injection, *nodes):
    return lambda cluster: tracing(
        ["strace", "-qqq", "-f", "-o", "/dev/null", "-p", str(cluster.processes[node].pid), "-e", "trace=fsync,fdatasync",
         "-e", f"inject=fsync,fdatasync:{injection}"] for node in nodes)


def hung_state_machine(node):
    def fault(cluster):
        tasks = pathlib.Path(f"/proc/{cluster.processes[node].pid}/task").iterdir()
        thread = next(task.name for task in tasks if (task / "comm").read_text() == "raft-machine\n")
        # PTRACE_SEIZE and PTRACE_INTERRUPT stop one thread, until the tracer exits.
        stop = f"import ctypes, signal; [ctypes.CDLL(None).ptrace(call, {thread}, 0, 0) for call in (0x4206, 0x4207)]; signal.pause()"
        return tracing([[sys.executable, "-c", stop]])
    return fault


def learner(cluster):
    cluster.start(4)
    cluster.must("member", "add", f"4={cluster.peers[4]}", "--learner")
    yield


def broken_link(cluster):
    cluster.cut = {(2, 3), (3, 2)}
    yield
    cluster.cut = set()


def frozen(cluster):
    cluster.processes[1].send_signal(signal.SIGSTOP)
    yield
    cluster.processes[1].send_signal(signal.SIGCONT)


def no_descriptors(cluster):
    process = cluster.processes[3].pid
    limits = resource.prlimit(process, resource.RLIMIT_NOFILE)
    first_free = next(number for number in itertools.count() if not os.path.lexists(f"/proc/{process}/fd/{number}"))
    resource.prlimit(process, resource.RLIMIT_NOFILE, (first_free, limits[1]))
    yield
    resource.prlimit(process, resource.RLIMIT_NOFILE, limits)


def expiring(use):
    def fault(cluster):
        # Only `openssl ca` takes any dates.
        folder = cluster.directory / use
        (folder / "index").touch()
        (folder / "ca.conf").write_text(
            "[ca]\ndefault_ca = ca\ndatabase = index\nserial = serial\nnew_certs_dir = .\npolicy = names\ndefault_md = sha256\n"
            "[names]\ncommonName = optional\n"
            "[member]\nsubjectAltName = URI:raft://check/members/3, IP:127.0.0.1\nextendedKeyUsage = serverAuth, clientAuth\n")
        end = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 7200))
        run("openssl req -new -key member-3.key -subj /CN=3 -out request && openssl ca -batch -notext -config ca.conf -rand_serial "
            f"-cert authorities.pem -keyfile authority.key -startdate 20200101000000Z -enddate {end} -extensions member "
            "-in request -out member-3.pem", shell=True, cwd=folder)
        cluster.processes[3].send_signal(signal.SIGHUP)
        yield
        cluster.issue_certificates(use)
        cluster.processes[3].send_signal(signal.SIGHUP)
    return fault


def stopped_archiver(cluster):
    with cluster.archiving():
        wait_until("the archiver reports", lambda: "\nraft_archiver_failing 0" in cluster.claims(2).metrics, pause=1)
    yield
    cluster.must("archive", "--retire")


def large_state(cluster):
    """Replaces the disk of node 3 with one of 120 MiB, and stores 58 MB."""
    cluster.stop(3)
    run("mount", "-t", "tmpfs", "-o", "size=120m,mode=700", "none", cluster.directory / "3")
    try:
        cluster.start(3)
        cluster.wait_until_healthy()
        connection = Connection(cluster.client_socket(1))
        for key in range(116):
            connection.propose({"statements": [f"INSERT INTO items VALUES ({key}, zeroblob(500000))"]} if cluster.machine == "sql"
                               else put(b"%d" % key, bytes(500_000)))
        yield
        run("mount", "-o", "remount,size=600m", cluster.directory / "3")
        cluster.wait_until_healthy()
    finally:
        cluster.kill(3)
        run("umount", cluster.directory / "3")
    shutil.rmtree(cluster.directory / "3")


def deleted_file(cluster):
    file = cluster.directory / "1" / ("state.sqlite" if cluster.machine == "sql" else "keyvalue/root")
    file.unlink()
    wait_until("the node has repaired itself", file.exists)
    yield


# MARK: The comparison

@dataclasses.dataclass
class Row:
    fault: object
    can_lose: int = 0
    is_writable: bool = True
    sick: tuple = ()  # The nodes that may be more pessimistic than the others.
    silent: tuple = ()  # The nodes that answer no client.
    hung: tuple = ()  # The nodes that a supervisor should restart.
    warning: str = ""  # A part of the problem that the status must have.
    wait: int = LIMIT
    network: str = "unix"


def expect_all(what, surfaces, expected):
    expect(what, surfaces, dict.fromkeys(surfaces, expected))


def compare(cluster, row):
    is_healthy = row.can_lose == 1 and not row.warning
    asked = [node for node in cluster.nodes if node not in row.silent]
    # The claims come first, because a write could be what reveals the fault to the nodes.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        claims = dict(zip(asked, pool.map(cluster.claims, asked)))
    print(f"  {'; '.join(claims[asked[0]].problems) or 'no problems'}", flush=True)
    reads = {node: cluster.read(node) for node in asked}
    expect("a write works", cluster.write(on=2 if 2 in asked else 1), row.is_writable)
    if row.is_writable:
        reads = {node: cluster.read(node) for node in asked}

    for node, claimed in claims.items():
        may_fail = node in row.sick or not row.is_writable
        if not may_fail:
            expect(f"node {node} answers a read", reads[node], True)
        # A node whose disk hangs is not ready, although it serves until the next entry is committed.
        for group in ("raft_serves", "status"), ("/readyz", "STATUS=", "/health", "gRPC"):
            surfaces = {name: claimed.serves[name] for name in group if name in claimed.serves}
            expect_all(f"node {node} serves", surfaces, reads[node] and (surfaces[group[0]] or not may_fail))
        expect_all(f"node {node} says writable", claimed.writable, row.is_writable and (claimed.writable["status"] or not may_fail))
        expect_all(f"node {node} says can lose", claimed.can_lose, row.can_lose)
        expect_all(f"node {node} says healthy", claimed.healthy, is_healthy)
        if row.warning:
            expect(f"node {node} warns '{row.warning}'", any(row.warning in problem for problem in claimed.problems), True)
        if node not in row.hung:
            expect_all(f"node {node} is live", claimed.live, True)
    if row.is_writable:
        unready = [node for node in asked if node <= 3 and not claims[node].is_ready_voter]
        # A broken link fails only one of its ends.
        expect("the number of voters that fail /readyz?voter", len(unready), min(1, len(row.sick)))
        expect("the sound voters that fail /readyz?voter", [node for node in unready if node not in row.sick], [])

    alerts = cluster.alerts(claims)
    print(f"  alerts: {', '.join(sorted(alerts)) or 'none'}", flush=True)
    expect("an alert fires", bool(alerts), not is_healthy)
    expect("RaftNotWritable fires", "RaftNotWritable" in alerts, not row.is_writable)
    if row.is_writable:
        expect("RaftToleranceReduced fires", "RaftToleranceReduced" in alerts, row.can_lose == 0)
    for node in row.hung:
        wait_until(f"the watchdog of node {node} expires", lambda: not cluster.systemd[node].is_pinged(), 60)
        wait_until(f"/livez of node {node} fails", lambda: not get(cluster.path(node, "http"), "/livez"), 60, pause=1)
    if row.can_lose:
        leader = cluster.status(2)[1]["leader"]
        survivor = next(node for node in asked if node != leader and node not in row.sick)
        cluster.kill(leader)
        # The first attempts may time out during the election.
        has_written = any(cluster.write(on=survivor, timeout=5) for _ in range(6))
        expect("a write and a read work without the leader", has_written and cluster.read(survivor), True)
        cluster.start(leader)


def run_row(row, machine):
    known = len(failures)
    with Patients(machine, row.network) as cluster:
        with contextlib.contextmanager(row.fault)(cluster):
            time.sleep(row.wait)
            compare(cluster, row)
        for node in set(cluster.nodes) - set(cluster.running()):
            expect(f"node {node} has exited", node in cluster.processes, node in row.silent and not row.can_lose)
            cluster.start(node)
        cluster.wait_until_healthy()
        if len(failures) > known:
            sys.exit("FAILED: a surface is wrong")


def count_work(cluster, node):
    """Returns how often the threads of a node have slept, and how many bytes it has written to sockets and files."""
    process = pathlib.Path(f"/proc/{cluster.processes[node].pid}")
    wake_ups = collections.Counter()
    for task in (process / "task").iterdir():
        with contextlib.suppress(OSError):
            wake_ups[task.name] = int(re.search(r"(?m)^voluntary_ctxt_switches:\s+(\d+)", (task / "status").read_text())[1])
    return wake_ups, int(re.search(r"wchar: (\d+)", (process / "io").read_text())[1])


def idle(seconds=30):
    def judge(node, cost, count):
        rate = count * HEARTBEAT / (time.monotonic() - start)
        limit = IDLE_BUDGET["leader" if node == 1 else "follower"][cost]
        print(f"  node {node}: {rate:.3g} {cost} per heartbeat interval, with a limit of {limit}")
        # A count of zero means that the measurement is broken.
        expect(f"the {cost} of node {node} are within the budget", 0 < rate <= limit, True)

    if not shutil.which("strace"):
        run("scripts/install-packages.sh", "strace", cwd=ROOT)
    # A stall of the host must not add the work of an election.
    with Patients("keyvalue", timers={"raft.election": TIMERS["raft.election"]}, has_gateway=False) as cluster:
        time.sleep(5)
        start = time.monotonic()
        before = {node: count_work(cluster, node) for node in cluster.nodes}
        time.sleep(seconds)
        for node, (old_wake_ups, old_bytes) in before.items():
            wake_ups, written = count_work(cluster, node)
            judge(node, "wake-ups", (wake_ups - old_wake_ups).total())
            judge(node, "bytes", written - old_bytes)
        # strace adds wake-ups, so syncs are counted afterwards.
        start = time.monotonic()
        with contextlib.contextmanager(tracing)(
                ["strace", "-qqq", "-f", "-o", cluster.path(node, "syncs"), "-p", str(process.pid), "-e", "trace=fsync,fdatasync,msync"]
                for node, process in cluster.processes.items()):
            time.sleep(seconds)
        for node in cluster.nodes:
            judge(node, "syncs", pathlib.Path(cluster.path(node, "syncs")).read_text().count("sync("))


def load(minutes=2):
    def write(node):
        # The frames are made once, and 128 are in flight, so that the nodes are the bottleneck.
        batches = [b"".join(frame(struct.pack("<BQ", Connection.PROPOSE, call) + put(random.randbytes(16), random.randbytes(256)))
                            for call in range(1, 129)) for _ in range(32)]
        connection = Connection(cluster.client_socket(node))
        while not stop.is_set():
            connection.socket.sendall(random.choice(batches))
            written.append(sum(connection.read()[0] == Connection.OUTPUT for _ in range(128)))

    known, stop, written, samples = len(failures), threading.Event(), [], 0
    with Patients("keyvalue", timers={}, has_gateway=False) as cluster:
        cluster.must("store", "limits", "--history-size=64MiB")
        term, start = cluster.status(1)[1]["term"], time.monotonic()
        logs = {node: open(cluster.path(node, "log"), errors="replace") for node in cluster.nodes}
        for log in logs.values():
            log.read()
        writers = [background(write, node) for node in (1, 1, 1, 1, 2, 3)]
        while (elapsed := time.monotonic() - start) < 60 * minutes:
            node = cluster.nodes[samples % 3]
            claimed = cluster.claims(node)
            for question in "serves", "writable", "can_lose", "healthy", "live":
                expect_all(f"after {elapsed:.0f} s, {question} of node {node} {claimed.problems}", getattr(claimed, question), True)
            expect(f"after {elapsed:.0f} s, /readyz?voter of node {node}", claimed.is_ready_voter, True)
            samples += 1
            time.sleep(0.3)
        expect("all clients still write", all(writer.is_alive() for writer in writers) and any(written[-100:]), True)
        stop.set()
        for writer in writers:
            writer.join()
        print(f"  {sum(written) / elapsed:.0f} writes a second, {128 * len(written) - sum(written)} rejected, {samples} samples")
        expect("the term", cluster.status(1)[1]["term"], term)
        # The log also has the alarms between two samples.
        for node, log in logs.items():
            expect(f"the alarms of node {node}", re.findall(r".*raft\.(?:standing\.lost|problem\.[wc]|watchdog\.withheld).*", log.read()), [])
        if len(failures) > known:
            sys.exit("FAILED: there was a false alarm or an election")


HANG = "delay_enter=600s"
ROWS = {
    "learner": Row(learner, can_lose=1),
    "hung-disk": Row(syncs(HANG, 3), sick=(3,), hung=(3,)),
    "hung-disks": Row(syncs(HANG, 2, 3), is_writable=False, hung=(2, 3)),
    "read-only-disk": Row(syncs("error=EROFS", 3), silent=(3,)),
    "read-only-disks": Row(syncs("error=EROFS", 2, 3), is_writable=False, silent=(2, 3)),
    "hung-follower": Row(hung_state_machine(3), can_lose=1, sick=(3,), hung=(3,), warning="node 3"),
    "hung-leader": Row(hung_state_machine(1), can_lose=1, sick=(1,), hung=(1,), warning="node 1", wait=2 * LIMIT),
    "link": Row(broken_link, sick=(2, 3), network="proxied"),
    "frozen": Row(frozen, silent=(1,), hung=(1,)),
    "deleted-file": Row(deleted_file, can_lose=1),
    "certificate": Row(expiring("node"), can_lose=1, warning="node/member-3.pem expires in", network="tls"),
    "gateway-certificate": Row(expiring("gateway"), can_lose=1, warning="gateway/member-3.pem expires in", network="tls"),
    "descriptors": Row(no_descriptors, can_lose=1, silent=(3,), warning="file descriptors are running out"),
    "slow-syncs": Row(syncs("delay_enter=600ms", 3), can_lose=1, warning="an fsync takes", wait=2 * LIMIT),
    "archiver": Row(stopped_archiver, can_lose=1, warning="it has not reported", wait=65),
    "large-state": Row(large_state, can_lose=1, warning="too large to install"),
}
MEASUREMENTS = {"idle": idle, "load": load}


def attempt(title, part, *arguments):
    print(title, flush=True)
    try:
        part(*arguments)
    except SystemExit as failure:
        if failure.code == 128 + signal.SIGTERM:
            raise
        failures.append(title)
        print(f"  {failure}", flush=True)


os.environ["PATH"] += f":{ROOT}/.build/prometheus/usr/bin"
for argument in sys.argv[1:] or [*ROWS, *MEASUREMENTS]:
    name, *numbers = argument.split("=")
    if name in MEASUREMENTS:
        attempt(argument, MEASUREMENTS[name], *map(float, numbers))
        continue
    if name not in ROWS:
        sys.exit(f"unknown row {name}: choose among {', '.join([*ROWS, *MEASUREMENTS])}")
    if not shutil.which("strace") or not shutil.which("curl"):
        run("scripts/install-packages.sh", "strace", "curl", cwd=ROOT)
    if not shutil.which("promtool"):
        # The package is only unpacked, because installing it would start a server.
        run("scripts/install-packages.sh", "--unpack", ".build/prometheus", "prometheus", cwd=ROOT)
    for machine in os.environ.get("MACHINES", "keyvalue sql").split():
        attempt(f"{name}, {machine}", run_row, ROWS[name], machine)
sys.exit("FAILED" if failures else 0)
