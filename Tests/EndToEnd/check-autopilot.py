#!/usr/bin/env python3
"""Checks with real processes that the autopilot needs no command after the bootstrap, and loses no acknowledged write.

usage: check-autopilot.py [SCENARIO]...    as root; by default all

  scale                  3, 5, 3 and 5 nodes, the last with their old volumes; after shrinking, one more node can stop
  replace-start-first    each host is replaced by an empty one with a new id, and stops when that passes /readyz?voter
  replace-same-id        the new host starts first with the id of the old one, and waits until that stops
  auto-bounded           as replace-start-first, with automatic ids and exactly three voters, so that each new host waits as a learner
  restart                a rolling restart of three nodes changes no voter; then all nodes crash at once
  stop-all               five nodes stop together, and return; then they stop one by one, and the last two return
  renew                  the shared certificate is renewed with a new key
  lost                   all volumes are lost: nothing is served, the status says what to do, and a restore works
  embedded               the example Guestbook scales as in the first scenario
  embedded-all-at-once   it is replaced as in all-at-once

The recipes of the guide replace all hosts with default timers. They run one at a time, because no pause may be longer than a failover:

  stateful-set           each host stops, and an empty one starts with its id
  start-first            an autoscaling group: each new host has an automatic id, and starts before an old one stops
  stop-first             the same, but it starts afterwards
  alternating            the same, in both orders by turns
  all-at-once            a service that replaces all tasks: three new hosts start, and then the old ones stop together

All nodes have one settings file and one certificate, find each other by one DNS name, and get a new IP address at each start.
Each scenario has a network of its own, and JOBS (default 4) of them run side by side. BINARIES is the directory of raftd and raftctl,
and EXAMPLES that of Guestbook, all with the trait TLS.
"""
import concurrent.futures, contextlib, itertools, json, os, random, shutil, signal, subprocess, sys, tempfile, time

sys.dont_write_bytecode = True
from lib.checks import check
from lib.client import Connection, put
from lib.cluster import ROOT, background, binaries

SETTINGS = """
cluster: shop
node: { data: /data/raft }
discovery: { addresses: ["tcp:raft:7100"] }
autopilot: { voters: 3..5 }
tls: { certificate: /run/tls/tls.crt, key: /run/tls/tls.key, authorities: /run/tls/ca.crt, members: raft }
transport: { listen: ["tcp:0.0.0.0:7100"] }
clients: { listen: ["unix:/data/admin.sock"] }
metrics: { listen: ["tcp:0.0.0.0:9464"] }
"""
# A failover with default timers, in seconds: an election timeout, and another after a split vote.
FAILOVER = 0.6


class Fleet:
    """Numbered hosts with a volume each, and a client for each that writes all the time."""
    name = "raft"
    timers = {"RAFTD_AUTOPILOT_DEAD_AFTER": "30s", "RAFTD_RAFT_HEARTBEAT": "100ms", "RAFTD_RAFT_ELECTION": "500ms..1s"}
    write_interval = 0.3

    def __init__(self, has_automatic_ids=False, **variables):
        self.has_automatic_ids, self.variables = has_automatic_ids, self.timers | variables
        self.hosts, self.is_writing, self.numbers = {}, True, itertools.count()
        # The time of each acknowledgement, by key.
        self.acknowledged = {}
        make_network()
        self.authority = issue(["authority"])
        self.renew()
        project(WORK / "settings", {"node.yaml": SETTINGS.encode()})

    def renew(self):
        self.secret = issue([f"DNS:{self.name}"], self.authority)
        project(WORK / "tls", self.secret)

    # MARK: Hosts

    def mounts(self, host):
        volume = WORK / f"volume-{host}"
        volume.mkdir(exist_ok=True)
        os.chown(volume, int(USER), int(GROUP))
        return [(volume, "/data", False), (WORK / "settings", "/etc/raftd", True), (WORK / "tls", "/run/tls", True)]

    def launch(self, host, variables, command=None):
        return Container([f"host-{host}", self.name], variables, self.mounts(host), command)

    def start(self, *hosts, id=None, **variables):
        for host in hosts:
            self.hosts[host] = self.launch(host, {
                "RAFTD_NODE_ID": "auto" if self.has_automatic_ids else str(id or host),
                "RAFTCTL_ENDPOINTS": "unix:/data/admin.sock", **self.variables, **variables})
            background(self.write, host, self.hosts[host])

    def stop(self, *hosts, how=signal.SIGTERM):
        for host in hosts:
            self.hosts[host].send(how)
        for host in hosts:
            self.hosts[host].await_exit(30, how)
            del self.hosts[host]

    def probe(self, host, path="/readyz?voter"):
        self.hosts[host].require_running()
        with contextlib.suppress(OSError), unverified.open(f"https://{self.hosts[host].address}:9464{path}", timeout=10):
            return True
        return False

    def await_ready(self, *hosts):
        eventually(f"hosts {hosts} pass /readyz?voter", lambda: all(map(self.probe, hosts)), pause=0.5)

    # MARK: The cluster

    def form(self, *hosts):
        self.start(*hosts)
        eventually("the nodes run", lambda: all((WORK / f"volume-{host}/admin.sock").exists() for host in hosts))
        self.hosts[random.choice(hosts)].raftctl("bootstrap")
        self.await_membership()

    def status(self, host):
        return json.loads(self.hosts[host].execute("raftctl", "status", "--output", "json").stdout or "{}")

    def await_membership(self, voters=None):
        """Waits until the running nodes are the only members, and all of them, or this number, vote."""
        def is_reached():
            members = self.status(random.choice(list(self.hosts))).get("health", {}).get("members", [])
            return (len(members) == len(self.hosts) and all(member["state"] == "ready" for member in members)
                    and sum(member["votes"] for member in members) == (voters or len(self.hosts)))
        eventually(f"the members are hosts {tuple(self.hosts)}", is_reached, pause=2)
        self.await_writes()

    def survive_failure(self):
        host = random.choice(list(self.hosts))
        self.stop(host, how=signal.SIGKILL)
        self.await_writes(f"writes continue after host {host} has crashed")
        return host

    def count_events(self, name):
        return sum(log.read_text().count(name) for log in WORK.glob("host-*.log"))

    @contextlib.contextmanager
    def replacement(self):
        """Forms a cluster of hosts 1 to 3, and checks it after they were replaced."""
        self.form(1, 2, 3)
        yield
        self.await_membership()
        self.survive_failure()
        self.check_writes()

    # MARK: Writes

    def command(self, key):
        return put(key.encode(), b"x")

    def keys(self, container):
        return {line.split("\t")[0] for line in container.raftctl("list").splitlines()}

    def write(self, host, container):
        while self.hosts.get(host) is container:
            with contextlib.suppress(OSError):
                connection = Connection(str(WORK / f"volume-{host}/admin.sock"))
                connection.socket.settimeout(3)
                while self.is_writing:
                    key = f"key-{next(self.numbers)}"
                    connection.propose(self.command(key))
                    self.acknowledged[key] = time.monotonic()
                    time.sleep(self.write_interval)
            time.sleep(0.1)

    def await_writes(self, what="writes are acknowledged"):
        count = len(self.acknowledged)
        eventually(what, lambda: len(self.acknowledged) > count + 5)

    def check_writes(self):
        acknowledged = set(self.acknowledged)
        for host, container in self.hosts.items():
            check(f"host {host} has all {len(acknowledged)} acknowledged writes", acknowledged <= self.keys(container))


class TimedFleet(Fleet):
    """A fleet with default timers, whose pauses are measured. Stopped hosts stay members for longer than it runs."""
    timers = {}
    write_interval = 0.03

    def longest_pause(self, start):
        self.await_writes()
        times = sorted(at for at in [start, *self.acknowledged.values()] if at >= start)
        return max(later - earlier for earlier, later in zip(times, times[1:]))

    @contextlib.contextmanager
    def replacement(self):
        self.form(1, 2, 3)
        start = time.monotonic()
        yield
        pause = self.longest_pause(start)
        check("no node has stopped without its handover", self.count_events("raft.transfer.timeout") == 0)
        eventually("a host leads", lambda: any(host.leads() for host in self.hosts.values()))
        leader = max(self.hosts, key=lambda host: self.hosts[host].leads())
        start = time.monotonic()
        self.stop(leader, how=signal.SIGKILL)
        failover = self.longest_pause(start)
        count = len(self.acknowledged)
        self.check_writes()
        check(f"none of {count} writes is lost; the longest pause is {pause:.2f} s, and a failover takes {failover:.2f} s",
              pause <= max(failover, FAILOVER))


class Guestbooks(Fleet):
    """The example Guestbook, with the settings of raftd under its own prefix."""

    def __init__(self):
        super().__init__(has_automatic_ids=True)

    def launch(self, host, variables, command=None):
        program = (ROOT / os.environ.get("EXAMPLES", ".build-test/debug") / "Guestbook").resolve()
        # Unlike raftd, a debug build loads the Swift runtime.
        libraries = [(folder, folder, True) for folder in library_folders(program)]
        mounts = [*self.mounts(host), *libraries, (program, "/usr/local/bin/Guestbook", True)]
        variables = {name.replace("RAFTD_", "GUESTBOOK_"): value for name, value in variables.items()}
        variables["GUESTBOOK_CONFIG"] = "/etc/raftd/node.yaml"
        return Container([f"host-{host}", self.name], variables, mounts, ["Guestbook"])

    def command(self, key):
        return key

    def keys(self, container):
        return set(json.loads(container.raftctl("query", '"key"')))


def scale(fleet):
    fleet.form(1, 2, 3)
    fleet.start(4, 5)
    fleet.await_membership()
    fleet.stop(4, 5)
    fleet.await_membership()
    fleet.start(fleet.survive_failure())
    fleet.await_membership()
    fleet.start(4, 5)
    fleet.await_membership()
    fleet.check_writes()


def replace(fleet, order, keeps_id=False):
    """Replaces one host at a time. `order` says for each whether the start or the stop comes first."""
    with fleet.replacement():
        for old, new, first in zip((1, 2, 3), (4, 5, 6), itertools.cycle(order)):
            if first == "stop":
                fleet.stop(old)
            fleet.start(new, id=old if keeps_id else new)
            if first == "start" and keeps_id:
                eventually("the new host names the conflict", lambda: "two running nodes have the id" in json.dumps(fleet.status(new)), pause=2)
                check("it is not ready, and the old one is", not fleet.probe(new) and fleet.probe(old))
                fleet.stop(old)
            fleet.await_ready(new)
            if old in fleet.hosts:
                fleet.stop(old)
            fleet.await_writes()


def replace_all_at_once(fleet):
    with fleet.replacement():
        fleet.start(4, 5, 6)
        fleet.await_ready(4, 5, 6)
        fleet.stop(1, 2, 3)


def restart(fleet):
    fleet.form(1, 2, 3)
    before = fleet.count_events("raft.autopilot.decided")
    for host in 1, 2, 3:
        fleet.stop(host)
        fleet.start(host)
        fleet.await_ready(host)
    fleet.await_membership()
    check("no node has waited in vain", fleet.count_events("raft.transfer.timeout") == 0)
    fleet.stop(1, 2, 3, how=signal.SIGKILL)
    fleet.start(1, 2, 3)
    fleet.await_ready(1, 2, 3)
    fleet.await_membership()
    check("the autopilot has changed nothing", fleet.count_events("raft.autopilot.decided") == before > 0)
    fleet.check_writes()


def stop_all(fleet):
    hosts = 1, 2, 3, 4, 5
    fleet.form(*hosts)
    fleet.stop(*hosts)
    fleet.start(*hosts)
    fleet.await_membership()
    for host in hosts:
        fleet.stop(host)
    fleet.start(4, 5)
    fleet.await_writes("two of the last three voters are a quorum")
    fleet.start(1, 2, 3)
    fleet.await_membership()
    fleet.check_writes()


def renew(fleet):
    fleet.form(1, 2, 3)
    old_key = run("sh", "-c", "openssl pkey -pubout -outform DER | sha256sum", input=fleet.secret["tls.key"].decode())[:64]
    fleet.renew()
    eventually("all nodes use the new certificate", lambda: all(host.serves(fleet.secret) for host in fleet.hosts.values()), pause=2)
    fleet.start(4, RAFTD_TLS_REVOKED_KEYS=old_key)
    fleet.await_membership()
    check("a node that rejects the old key has joined", fleet.probe(4))
    fleet.check_writes()


def lost(fleet):
    fleet.form(1, 2, 3)
    fleet.is_writing = False
    # A write that is in flight must be in the backup, or fail.
    fleet.stop(1, 2, 3)
    fleet.start(1, 2, 3)
    fleet.await_ready(1, 2, 3)
    fleet.hosts[1].raftctl("backup", "/data/backup")
    fleet.stop(1, 2, 3)

    fleet.is_writing, count = True, len(fleet.acknowledged)
    fleet.start(4, id=1), fleet.start(5, id=2), fleet.start(6, id=3)
    for host, container in fleet.hosts.items():
        eventually(f"the status of host {host} says what to do", lambda: all(
            words in container.execute("raftctl", "status").stdout for words in ["no node has data", "restore", "bootstrap"]), pause=2)
        check("it is alive, not ready, and serves no read", fleet.probe(host, "/livez") and not fleet.probe(host, "/readyz")
              and container.execute("raftctl", "list", "--timeout", "5s").returncode != 0)
    check("no write was acknowledged", len(fleet.acknowledged) == count)

    fleet.stop(4)
    shutil.rmtree(WORK / "volume-4")
    fleet.mounts(4)
    (WORK / "volume-1/backup").rename(WORK / "volume-4/backup")
    restore = fleet.launch(4, {"RAFTD_NODE_ID": "1"}, ["raftd", "restore", "--config", "/etc/raftd/node.yaml", "/data/backup"])
    check("one node is restored", restore.process.wait(120) == 0)
    restore.remove()
    fleet.start(4, id=1)
    fleet.await_membership()
    fleet.check_writes()


RECIPES = {
    "stateful-set": lambda: replace(TimedFleet(), ["stop"], keeps_id=True),
    "start-first": lambda: replace(TimedFleet(has_automatic_ids=True), ["start"]),
    "stop-first": lambda: replace(TimedFleet(has_automatic_ids=True), ["stop"]),
    "alternating": lambda: replace(TimedFleet(has_automatic_ids=True), ["start", "stop"]),
    "all-at-once": lambda: replace_all_at_once(TimedFleet(has_automatic_ids=True)),
}
SCENARIOS = {
    "scale": lambda: scale(Fleet()),
    "replace-start-first": lambda: replace(Fleet(), ["start"]),
    "replace-same-id": lambda: replace(Fleet(), ["start"], keeps_id=True),
    "auto-bounded": lambda: replace(Fleet(has_automatic_ids=True, RAFTD_AUTOPILOT_VOTERS="3"), ["start"]),
    "restart": lambda: restart(Fleet()),
    "stop-all": lambda: stop_all(Fleet()),
    "renew": lambda: renew(Fleet(RAFTD_TLS_MAXIMUM_AGE="5s")),
    "lost": lambda: lost(Fleet()),
    "embedded": lambda: scale(Guestbooks()),
    "embedded-all-at-once": lambda: replace_all_at_once(Guestbooks()),
    **RECIPES,
}


def run_isolated(name):
    """Runs a scenario in namespaces of its own, and returns whether it has passed."""
    work, start = tempfile.mkdtemp(prefix=f"autopilot.{name}."), time.monotonic()
    with open(f"{work}/steps", "w+") as steps:
        variables = {"WORK": work, "BINARIES": str(binaries()), "PATH": os.environ["PATH"] + ":/usr/sbin:/sbin"}
        status = subprocess.run(["unshare", "--net", "--pid", "--mount-proc", "--kill-child", __file__, "--isolated", name],
                                env=os.environ | variables, stdout=steps, stderr=steps).returncode
        steps.seek(0)
        lines = steps.read().splitlines()
    if status:
        print(f"FAILED: {name}, with logs in {work}", *lines[-15:], sep="\n  ", flush=True)
    else:
        print(f"ok: {name} in {time.monotonic() - start:.0f} s: {lines[-1].removeprefix('ok: ')}", flush=True)
        shutil.rmtree(work)
    return status == 0


if sys.argv[1:2] == ["--isolated"]:
    from lib.containers import (GROUP, USER, WORK, Container, eventually, issue, library_folders, make_network, project, run,
                                unverified)
    os.umask(0o022)
    SCENARIOS[sys.argv[2]]()
elif os.geteuid() != 0 or not SCENARIOS.keys() >= set(sys.argv[1:]):
    sys.exit(__doc__)
else:
    names = sys.argv[1:] or SCENARIOS
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS", 4))) as pool:
        results = list(pool.map(run_isolated, [name for name in names if name not in RECIPES]))
    results += [run_isolated(name) for name in names if name in RECIPES]
    sys.exit(not all(results))
