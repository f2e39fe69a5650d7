#!/usr/bin/env python3
"""Checks with real processes that the autopilot needs no command after the bootstrap, and loses no acknowledged write.

usage: check-autopilot.py [SCENARIO]...    as root; by default all

  scale                  3, 5, 3 and 5 nodes, the last with their old volumes; after shrinking, one more node can stop
  replace-stop-first     each host is replaced by an empty one with the same id, as soon as the last one passes /readyz?voter
  replace-start-first    the same, but the new host has a new id, and starts before the old one stops
  replace-same-id        the new host starts first with the id of the old one, and waits until that stops
  auto-stop-first        as replace-stop-first, with automatic ids
  auto-start-first       as replace-start-first, with automatic ids
  auto-bounded           the same with exactly three voters, so that each new host waits as a learner
  restart                a rolling restart changes no voter; then all nodes crash at once
  renew                  the shared certificate is renewed with a new key
  lost                   all volumes are lost: nothing is served, the status says what to do, and a restore works
  embedded               the example Guestbook scales as in the first scenario

All nodes have one settings file and one certificate, find each other by one DNS name, and get a new IP address at each start.
Each scenario has a network of its own, and JOBS (default 4) of them run side by side. BINARIES is the directory of raftd and raftctl,
and EXAMPLES that of Guestbook, all with the trait TLS.
"""
import concurrent.futures, contextlib, itertools, json, os, random, shutil, signal, subprocess, sys, tempfile, time

sys.dont_write_bytecode = True
from lib.client import Connection, put
from lib.cluster import ROOT, background, binaries

SETTINGS = """
cluster: shop
node: { data: /data/raft }
discovery: { addresses: ["tcp:raft:7100"] }
autopilot: { voters: 3..5, deadAfter: 30s }
tls: { certificate: /run/tls/tls.crt, key: /run/tls/tls.key, authorities: /run/tls/ca.crt, members: raft }
transport: { listen: ["tcp:0.0.0.0:7100"] }
clients: { listen: ["unix:/data/admin.sock"] }
metrics: { listen: ["tcp:0.0.0.0:9464"] }
raft: { heartbeat: 100ms, election: 500ms..1s }
"""


class Fleet:
    """Numbered hosts with a volume each, and a client that writes to them all the time."""
    name = "raft"

    def __init__(self, has_automatic_ids=False, **variables):
        self.has_automatic_ids, self.variables = has_automatic_ids, variables
        self.hosts, self.acknowledged, self.is_writing = {}, [], True
        make_network()
        self.authority = issue(["authority"])
        self.renew()
        project(WORK / "settings", {"node.yaml": SETTINGS.encode()})
        background(self.write)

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

    def stop(self, *hosts, how=signal.SIGTERM):
        for host in hosts:
            self.hosts.pop(host).stop(60, how)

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

    # MARK: Writes

    def command(self, key):
        return put(key.encode(), b"x")

    def keys(self, container):
        return {line.split("\t")[0] for line in container.raftctl("list").splitlines()}

    def write(self):
        keys = (f"key-{number}" for number in itertools.count())
        while True:
            with contextlib.suppress(OSError, IndexError):
                connection = Connection(str(WORK / f"volume-{random.choice(list(self.hosts))}/admin.sock"))
                connection.socket.settimeout(3)
                for key in itertools.islice(keys, 10):
                    time.sleep(0.1)
                    if self.is_writing:
                        connection.propose(self.command(key))
                        self.acknowledged.append(key)
            time.sleep(0.1)

    def await_writes(self, what="writes are acknowledged"):
        count = len(self.acknowledged)
        eventually(what, lambda: len(self.acknowledged) > count + 5)

    def check_writes(self):
        acknowledged = set(self.acknowledged)
        for host, container in self.hosts.items():
            check(f"host {host} has all {len(acknowledged)} acknowledged writes", acknowledged <= self.keys(container))


class Guestbooks(Fleet):
    name = "guestbook"

    def launch(self, host, variables, command=None):
        program = (ROOT / os.environ.get("EXAMPLES", ".build-test/debug") / "Guestbook").resolve()
        # Unlike raftd, a debug build loads the Swift runtime.
        libraries = [(folder, folder, True) for folder in library_folders(program)]
        mounts = [*self.mounts(host), *libraries, (program, "/usr/local/bin/Guestbook", True)]
        return Container([f"host-{host}", self.name], variables, mounts, ["Guestbook", "/data", "--dead-after", "30"])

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


def replace(fleet, starts_first, keeps_id=False):
    fleet.form(1, 2, 3)
    for old, new in (1, 4), (2, 5), (3, 6):
        if not starts_first:
            fleet.stop(old)
        fleet.start(new, id=old if keeps_id else new)
        if starts_first and keeps_id:
            eventually("the new host names the conflict", lambda: "two running nodes have the id" in json.dumps(fleet.status(new)), pause=2)
            check("it is not ready, and the old one is", not fleet.probe(new) and fleet.probe(old))
            fleet.stop(old)
        fleet.await_ready(new)
        if old in fleet.hosts:
            fleet.stop(old)
        fleet.await_writes()
    fleet.await_membership()
    fleet.survive_failure()
    fleet.check_writes()


def restart(fleet):
    def decisions():
        return sum(log.read_text().count("raft.autopilot.decided") for log in WORK.glob("host-*.log"))

    fleet.form(1, 2, 3, 4)
    before = decisions()
    for host in 1, 2, 3, 4:
        fleet.stop(host)
        fleet.start(host)
        fleet.await_ready(host)
    fleet.await_membership()
    fleet.stop(1, 2, 3, 4, how=signal.SIGKILL)
    fleet.start(1, 2, 3, 4)
    fleet.await_ready(1, 2, 3, 4)
    fleet.await_membership()
    check("the autopilot has changed nothing", decisions() == before > 0)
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


SCENARIOS = {
    "scale": lambda: scale(Fleet()),
    "replace-stop-first": lambda: replace(Fleet(), starts_first=False, keeps_id=True),
    "replace-start-first": lambda: replace(Fleet(), starts_first=True),
    "replace-same-id": lambda: replace(Fleet(), starts_first=True, keeps_id=True),
    "auto-stop-first": lambda: replace(Fleet(has_automatic_ids=True), starts_first=False),
    "auto-start-first": lambda: replace(Fleet(has_automatic_ids=True), starts_first=True),
    "auto-bounded": lambda: replace(Fleet(has_automatic_ids=True, RAFTD_AUTOPILOT_VOTERS="3"), starts_first=True),
    "restart": lambda: restart(Fleet()),
    "renew": lambda: renew(Fleet(RAFTD_TLS_MAXIMUM_AGE="5s")),
    "lost": lambda: lost(Fleet()),
    "embedded": lambda: scale(Guestbooks()),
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
    from lib.containers import (GROUP, USER, WORK, Container, check, eventually, issue, library_folders, make_network, project, run,
                                unverified)
    os.umask(0o022)
    SCENARIOS[sys.argv[2]]()
elif os.geteuid() != 0 or not SCENARIOS.keys() >= set(sys.argv[1:]):
    sys.exit(__doc__)
else:
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS", 4))) as pool:
        sys.exit(not all(list(pool.map(run_isolated, sys.argv[1:] or SCENARIOS))))
