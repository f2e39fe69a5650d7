#!/usr/bin/env python3
"""Checks with real processes that an archive gives back what its cluster had.

usage: check-archive.py [PART[=SIZE]]...

  exact=50     entries at which a restore must have the members' digest, while leaders and the archiver are killed
  undo=2000    rows that the commands of the guide "Undoing a mistake" bring back; also keys, and a crashing entry
  loss=10      clusters that lose all their disks under load
  corruption=300   harmed archives, whose restore must be right or refused, as --verify says
  replay=20    commands of which a changed one must be noticed
  fast=60      seconds of puts at full speed; needs optimised programs, a quiet host, and 25 MB of disk for each second

BINARIES is the directory of raftd and raftctl. StockDaemon and FragileDaemon are there too, or in EXAMPLES (default:
.build-test/debug). MACHINES chooses among keyvalue, sql and stock. SEED repeats the random choices.
BRIEF=1 shortens the histories, and does not limit the age of lost writes.
"""
import collections, contextlib, datetime, itertools, json, os, pathlib, random, re, shutil, signal, struct
import subprocess, sys, time

sys.dont_write_bytecode = True
from lib.checks import require
from lib.client import Connection, frame, load, put
from lib.cluster import BRIEF, ROOT, Cluster, binaries, wait_until

BINARIES = binaries()
EXAMPLES = pathlib.Path(os.environ.get("EXAMPLES") or ROOT / ".build-test/debug").resolve()
MACHINES = os.environ.get("MACHINES", "keyvalue sql stock").split()
GUIDE = (ROOT / "Documentation.docc/UndoingAMistake.md").read_text()
os.environ["SWIFT_BACKTRACE"] = "enable=no"


def wait(what, condition):
    return wait_until(what, condition, pause=0.05)


def run(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=3600)


def report_of(ran):
    require(ran.returncode == 0, otherwise=ran)
    return json.loads(ran.stdout)


def moment(seconds):
    """Writes a time in a zone other than UTC."""
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone(datetime.timedelta(hours=-3.5))).isoformat()


def advice(ran):
    """Returns the --before that a refused restore names, or None."""
    require(ran.returncode == 1 and "nothing was restored" in ran.stderr, otherwise=ran)
    return (named := re.search(r"--before (\d+)$", ran.stderr)) and int(named[1])


# MARK: The cluster

class Archived(Cluster):
    """Nodes with one of the state machines, their archiver, and a spare node for restores."""
    SPARE = 9

    def __init__(self, machine, size=3, full_every="1d"):
        super().__init__("archive", range(1, size + 1), BINARIES)
        self.machine = machine
        self.members = list(self.nodes)
        self.full_every = full_every
        self.module = "first" if machine == "stock" else machine
        name = {"stock": "StockDaemon", "counter": "FragileDaemon"}.get(machine, "raftd")
        self.daemon = BINARIES / name if (BINARIES / name).exists() else EXAMPLES / name
        self.archive = self.directory / "archive"
        self.tuning = {"raft.logRetained": 1_000_000}
        if size > 1:
            self.tuning |= {"raft.heartbeat": "100ms", "raft.election": "1s..2s"}

    def settings(self, node):
        settings = {"transport.listen": [f"unix:{self.directory}/{node}.peer"], "machine.module": self.module}
        if node in self.members:
            settings["members"] = [f"{other}=unix:{self.directory}/{other}.peer" for other in self.members]
            settings["bootstrap"] = True
        return self.write_settings(node, settings | self.tuning)

    def start(self, node):
        self.launch(node, [self.daemon, "run", "--config", self.settings(node)])
        self.nodes = list(self.members)

    def start_archiver(self):
        endpoints = [f"--endpoint=unix:{self.client_socket(node)}" for node in self.members]
        self.launch("archiver", [BINARIES / "raftctl", *endpoints, "archive", self.archive, "--keep=1000",
                                 f"--full-every={self.full_every}"])
        self.nodes = list(self.members)

    def form(self):
        super().form()
        self.leader()
        if self.machine == "sql":
            self.must("sql", "CREATE TABLE orders (number, token); CREATE INDEX by_number ON orders (number)")
        if self.full_every:
            self.start_archiver()
            wait("the archive has a backup", self.backups)

    def leader(self):
        def find():
            for node in self.members:
                with contextlib.suppress(OSError):
                    status = json.loads(Connection(self.client_socket(node)).call(0x12, b"\6\0status{}", 0x42))
                    if status["role"] == "leader":
                        return node
        return wait("a node leads", find)

    def command(self, number):
        if self.machine == "keyvalue":
            return put(b"load/%d" % number, b"v" * (number % 7 * 100))
        if self.machine == "sql":
            return {"statements": [f"INSERT INTO orders VALUES ({number}, random())"]}
        return {"deliver": {"item": str(number), "amount": 1}}

    def spare_has(self, write):
        question = {
            "keyvalue": ["get", "--prefix", "--keys-only", "--limit=1", f"load/{write.number}"],
            "sql": ["sql", f"SELECT 'load/' || number FROM orders WHERE number = {write.number}"],
            "stock": ["propose", json.dumps({"deliver": {"item": str(write.number), "amount": 0}})],
        }[self.machine]
        ran = self.raftctl(*question, on=self.SPARE)
        require(ran.returncode == 0, otherwise=ran)
        return ("1" if self.machine == "stock" else f"load/{write.number}") in ran.stdout.split()

    def load(self):
        return load([self.client_socket(node) for node in self.members], self.command)

    def digest(self):
        """Returns an index, and the digest that the members have there."""
        def compare():
            result = json.loads(self.raftctl("verify", "--output=json").stdout or "{}")
            digests = {member.get("digest") for member in result.get("members", [])} - {None}
            require(len(digests) < 2, otherwise=result)
            return digests and (result["index"], digests.pop())
        return wait("the members have a digest", compare)

    def backups(self):
        return sorted(int(file.stem) for file in self.archive.glob("*/*.backup"))

    def restorable(self, archive=None):
        ran = run(BINARIES / "raftctl", "archive", archive or self.archive, "--verify", "--output=json")
        require(ran.returncode in (0, 1), otherwise=ran)
        return [range(span["from"], span["through"] + 1) for span in json.loads(ran.stdout or "{}").get("restorable", [])]

    def wait_for_archive(self, index):
        wait(f"entry {index} is archived", lambda: any(index in span for span in self.restorable()))

    def wait_for_entries_before(self, backup):
        """A full backup is restorable at once, but the entries that lead to it may be written later."""
        first = self.backups()[0]
        wait(f"the entries from {first} to {backup} are archived",
             lambda: any(first in span and backup in span for span in self.restorable()))

    def erase(self, node):
        if node in self.processes:
            self.kill(node)
        shutil.rmtree(self.directory / str(node), ignore_errors=True)
        if node == self.SPARE:
            (self.directory / f"{node}.mark").unlink(missing_ok=True)

    def on_spare(self, command, *options, archive=None):
        return run(self.daemon, command, "--config", self.settings(self.SPARE), archive or self.archive, *options)

    def restore(self, *options, archive=None):
        self.erase(self.SPARE)
        return self.on_spare("restore", "--output=json", *options, archive=archive)

    def follow_guide(self, *sections, **variables):
        """Runs the commands of these sections in one shell, and returns their output."""
        script = f'raftd() {{ exec "{self.daemon}" "$@"; }}\n' if self.daemon.name != "raftd" else ""
        for section in sections:
            script += re.search(rf"(?s)\n## {section}\n.*?```sh\n(.*?)```", GUIDE)[1]
        variables |= {"ARCHIVE": self.archive, "MODULE": self.module, "PATH": f"{BINARIES}:{os.environ['PATH']}",
                      "RAFTCTL_ENDPOINTS": f"unix:{self.client_socket(1)}"}
        shell = subprocess.Popen(["bash", "-euo", "pipefail", "-c", script], cwd=self.directory, text=True,
                                 env=os.environ | {name: str(value) for name, value in variables.items()},
                                 stdout=subprocess.PIPE, start_new_session=True)
        try:
            output = shell.communicate(timeout=180)[0]
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(shell.pid, signal.SIGKILL)
        require(shell.returncode == 0, otherwise=f"the guide's {sections}: {output}")
        return output


# MARK: Exactness, corruption and loss

def make_history(cluster, count):
    """Returns the members' digests at `count` entries of a history with crashes; for Stock also with two upgrades."""
    digests = {}
    upgrades = {count // 3: "second", 2 * count // 3: "third"} if cluster.machine == "stock" else {}
    with cluster.load():
        for step in range(count):
            time.sleep(random.uniform(0, 0.2))
            if step in upgrades:
                cluster.module = upgrades[step]
                for node in cluster.members:
                    cluster.stop(node)
                    cluster.start(node)
                price = json.dumps({"setPrice": {"item": "1", "price": step}})
                wait("the version is raised", lambda: cluster.raftctl("propose", price).returncode == 0)
            if step % 20 == 1:
                cluster.kill(leader := cluster.leader())
                cluster.start(leader)
            if step % 7 == 2:
                cluster.kill("archiver")
                cluster.start_archiver()
            if cluster.machine == "keyvalue":
                cluster.raftctl(*random.choice([["put", "--ttl=2s", f"leased/{step}", "v"], ["store", "compact"],
                                                ["delete", "--prefix", f"load/{step}"]]))
            digests.update([cluster.digest()])
        wait("there is a second backup", lambda: len(cluster.backups()) > 1)
    cluster.wait_for_archive(max(digests))
    cluster.wait_for_entries_before(cluster.backups()[-1])
    for process in list(cluster.processes):
        cluster.kill(process)
    return digests


def exact(count):
    for machine in MACHINES:
        with Archived(machine, full_every="4s" if BRIEF else "10s") as cluster:
            for index, digest in make_history(cluster, count).items():
                reached = report_of(cluster.restore("--before", index + 1))["reached"]
                require((reached["index"], reached["digest"]) == (index, digest), otherwise=f"{index} had {digest}: {reached}")
            cluster.start(cluster.SPARE)
            report_of(cluster.raftctl("verify", "--output=json", on=cluster.SPARE))
            cluster.erase(cluster.SPARE)
            require((ran := cluster.on_spare("replay")).returncode == 0, otherwise=ran)
        yield f"{machine}: {count} restores have the members' digests, and a replay has those of the backups"


def harm(archive):
    """Corrupts a file of an archive. Returns its index, and what was done."""
    kind = random.choice(["flip", "flip", "cut", "remove", "power"])
    files = sorted(archive.glob("*/0*"))
    file = random.choice([file for file in files if kind != "power" or file.suffix == ".entries"])
    data = bytearray(file.read_bytes())
    place = random.randrange(random.choice([len(data), len(data), min(len(data), 100)]))
    if kind == "flip":
        data[place] ^= random.randrange(1, 256)
    else:
        # After a power cut, the last write may have its length, but not all its content.
        data[place:] = bytes(random.randrange(min(512, len(data) - place))) if kind == "power" else b""
    file.write_bytes(data)
    for lost in {"remove": [file], "power": files[files.index(file) + 1:]}.get(kind, []):
        lost.unlink()
    return int(file.stem), f"{kind} {file.name} at {place}"


def corruption(count):
    for position, machine in enumerate(MACHINES):
        outcomes = collections.Counter()
        with Archived(machine, full_every="4s") as cluster:
            digests, copy = make_history(cluster, 1 if BRIEF else 20), cluster.directory / "copy"
            for _ in range(position, count, len(MACHINES)):
                shutil.rmtree(copy, ignore_errors=True)
                first, what = harm(shutil.copytree(cluster.archive, copy))
                # Most targets are those that need the file.
                index = random.choice([index for index in digests if index >= first][:3] + [random.choice(list(digests))])
                spans = cluster.restorable(copy)
                ran = cluster.restore("--before", index + 1, archive=copy)
                require(any(index in span for span in spans) == (ran.returncode == 0), otherwise=f"{what}: {spans}, but {ran}")
                outcomes["refused" if ran.returncode else "right"] += 1
                if ran.returncode == 0:
                    require(report_of(ran)["reached"]["digest"] == digests[index], otherwise=f"{what}: {ran}")
                elif named := advice(ran):
                    found = report_of(cluster.on_spare("restore", "--output=json", "--before", named, archive=copy))
                    intact = report_of(cluster.restore("--before", named))
                    require(found["reached"] == intact["reached"], otherwise=f"{what}: {found}, not {intact}")
                else:
                    require(not spans, otherwise=f"{what}: {spans}, but {ran}")
        yield f"{machine}: {outcomes['right']} restores are right, {outcomes['refused']} refused, and --verify agrees"


def loss(count):
    worst = 0
    for machine in itertools.islice(itertools.cycle(MACHINES), count):
        with Archived(machine) as cluster:
            with cluster.load() as writes:
                if BRIEF:
                    cluster.wait_for_archive(wait("a write is acknowledged", lambda: writes)[0].index)
                time.sleep(random.uniform(1.2, 2))
                middle = time.time()
                time.sleep(random.uniform(1.2, 2))
                end = time.time()
                for process in "archiver", *cluster.members:
                    cluster.erase(process)
            for limit, options in (end, []), (middle, ["--until", moment(middle)]):
                index = report_of(cluster.restore(*options))["reached"]["index"]
                kept = sorted((write for write in writes if write.index <= index), key=lambda write: write.index)
                lost = sorted((write for write in writes if write.index > index), key=lambda write: write.index)
                worst = max([worst, *(limit - write.acknowledged for write in lost)])
                require(BRIEF or worst < 1, otherwise=f"{options}: a write is lost that was acknowledged {worst:.2f} s before")
                require(not options or all(write.sent <= limit for write in kept), otherwise="--until has a later write")
                cluster.start(cluster.SPARE)
                require(cluster.spare_has(kept[0]) and cluster.spare_has(kept[-1]), otherwise=f"the node lacks {kept[-1]}")
                require(not lost or not cluster.spare_has(lost[0]), otherwise=f"the node has {lost[:1]}")
    yield f"{count} lost clusters: the oldest lost write was acknowledged {worst:.2f} s before"


# MARK: Undo and replay

def undo_by_guide(cluster, since, command, section, is_heavy=False):
    last, digest = cluster.digest()
    cluster.wait_for_archive(last)
    require(report_of(cluster.restore("--before", last + 1))["reached"]["digest"] == digest, otherwise="the digest differs")
    line = cluster.follow_guide("Prepare a spare node", "Find the command", SINCE=moment(since)).splitlines()[-1 if is_heavy else 0]
    require(re.fullmatch(rf"\d+  \S+Z  {command}", line), otherwise=line)
    index = line.split()[0]
    cluster.follow_guide("Prepare a spare node", "Restore the state before it", section, "Clean up", INDEX=index)
    return index


def undo_delete():
    with Archived("keyvalue", size=1) as cluster:
        for key in "app/a b", "app/\\n\n\x1b[2J":
            cluster.must("put", key, "secret\n" * 100)
        before, since = cluster.must("list", "app/"), time.time()
        cluster.follow_guide("Overview", REVISION=int(cluster.must("delete", "--prefix", "app/")))
        require(cluster.must("list", "app/") == before, otherwise="the history has not given the keys back")
        cluster.must("delete", "--prefix", "app/")
        index = undo_by_guide(cluster, since, 'delete prefix "app/"', "Copy keys back")
        require(cluster.must("list", "app/") == before, otherwise="the keys are not back")
        log = cluster.on_spare("log").stdout
        require("app/a b" in log and "secret" not in log and "\x1b" not in log, otherwise=log)

        cluster.kill("archiver")
        numbers, leases = [], set()
        for restores in range(3):
            if restores:
                cluster.erase(1)
                cluster.follow_guide("Replace the whole cluster", INDEX=index)
                cluster.start(1)
            numbers += [int(cluster.must("put", "k", "v")),
                        int(cluster.must("lock", "l", "--", "printenv", "RAFTCTL_LOCK_TOKEN"))]
            # A grant without a number, so that the store chooses one.
            Connection(cluster.client_socket(1)).propose(struct.pack("<BBqq", 2, 5, 0, 600 * 10**9))
            leases |= set(cluster.must("lease", "list").split())
        require(numbers == sorted(set(numbers)) and len(leases) == 3, otherwise=f"numbers repeat: {numbers}, {leases}")
    return "deleted keys are back; revisions, tokens and leases do not repeat after two restores"


def undo_drop(rows):
    with Archived("sql", size=1) as cluster:
        def select(sql):
            return json.loads(cluster.must("sql", "--output=json", sql))["results"][0]["rows"]

        cluster.must("sql", f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows}) "
                            "INSERT INTO orders SELECT -i, 'a' || char(10) || random() FROM n")
        schema = "SELECT sql FROM sqlite_schema WHERE tbl_name = 'orders'"
        definitions, since = select(schema), time.time()
        with cluster.load() as writes:
            before = select("SELECT * FROM orders; DROP TABLE orders")
        undo_by_guide(cluster, since, ".*DROP TABLE orders", "Copy a table back", is_heavy=True)
        require(select("SELECT * FROM orders") == before and select(schema) == definitions, otherwise="the table is not back")
        require({write.number for write in writes} <= {row[0] for row in before}, otherwise="an acknowledged row is missing")
    return f"a table that was dropped under load is back, with all its {len(before)} rows"


def undo_poison():
    with Archived("counter", size=1) as cluster:
        total = 2**63 - 1
        cluster.must("propose", str(total))
        with contextlib.suppress(OSError):
            Connection(cluster.client_socket(1)).propose(1)

        def find():
            if 1 not in cluster.running():
                cluster.start(1)
            return re.search(r"(?m)^(\d+)  \S+  1$", cluster.on_spare("log").stdout)

        index = int(wait("the crashing entry is archived", find)[1])
        cluster.kill("archiver")
        cluster.erase(1)
        require(cluster.restore().returncode < 0, otherwise="the entry does not crash the restore")
        require(advice(cluster.on_spare("restore")) == index, otherwise="another entry is named")
        cluster.follow_guide("Replace the whole cluster", INDEX=index)
        cluster.start(1)
        require(int(cluster.must("propose", "0")) == total, otherwise="the state before the entry is not back")
    return "an entry that crashes the program is named, and the state before it is back"


def undo(rows):
    yield undo_delete()
    yield undo_drop(rows)
    yield undo_poison()


def stop_after_backup(cluster, entry):
    """Stops the cluster when a full backup has the entry, and returns the index of that backup."""
    later = wait("a backup has the command", lambda: [index for index in cluster.backups() if index >= entry])[0]
    cluster.wait_for_entries_before(later)
    cluster.kill("archiver")
    cluster.stop(1)
    return later


def replay(count):
    with Archived("sql", size=1, full_every="1s") as cluster:
        connection = Connection(cluster.client_socket(1))
        stop_after_backup(cluster, max(connection.propose(cluster.command(number)) for number in range(count)))
        cluster.follow_guide("Prepare a spare node", "Practise before you need it")
    with Archived("counter", size=1, full_every="1s") as cluster:
        connection = Connection(cluster.client_socket(1))
        number, changed = random.choice([(number, connection.propose(number)) for number in range(1, count + 1)])
        later = stop_after_backup(cluster, changed)
        os.environ["IGNORED_AMOUNT"] = str(number)
        ran = cluster.on_spare("replay")
        del os.environ["IGNORED_AMOUNT"]
        earlier = max(index for index in cluster.backups() if index < changed)
        require(ran.returncode == 1 and f"backups at entries {earlier} and {later}:" in ran.stderr, otherwise=ran)
        ran = run(cluster.daemon, "replay", "--config", cluster.settings(1), cluster.archive)
        require(ran.returncode == 1 and "empty directory" in ran.stderr, otherwise=ran)
    yield "one changed command is noticed, with the backups around it; the directory of a node is refused"


# MARK: Fast

def full_speed(cluster, seconds):
    """Returns the puts in a second, with 10,240 keys, values of 256 bytes, and up to 1,024 calls in flight."""
    puts = [frame(struct.pack("<BQ", Connection.PROPOSE, key) + put(b"%08d" % key, os.urandom(256))) for key in range(10240)]
    parts = itertools.cycle(b"".join(puts[first:first + 128]) for first in range(0, len(puts), 128))
    connection, done, start = Connection(cluster.client_socket(cluster.leader())), 0, time.monotonic()
    connection.socket.sendall(b"".join(itertools.islice(parts, 7)))
    while time.monotonic() < start + seconds:
        connection.socket.sendall(next(parts))
        done += sum(connection.read()[0] == Connection.OUTPUT for _ in range(128))
    return done / (time.monotonic() - start)


def measure_restore(cluster, index):
    """Returns the entries in a second, and the highest memory in MiB."""
    cluster.erase(cluster.SPARE)
    start = time.monotonic()
    process = subprocess.Popen([cluster.daemon, "restore", "--config", cluster.settings(cluster.SPARE), cluster.archive,
                                f"--before={index + 1}"], stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    require(status == 0, otherwise="the restore has failed")
    return (index - cluster.backups()[0]) / (time.monotonic() - start), usage.ru_maxrss >> 10


def fast(seconds):
    cluster = Archived("keyvalue", full_every=None)
    del cluster.tuning["raft.logRetained"]
    with cluster:
        alone = full_speed(cluster, min(seconds, 60))
    with Archived("keyvalue") as cluster:
        archived = full_speed(cluster, seconds)
        yield f"{archived:.0f} puts/s with archive and long log, {alone:.0f} without: {archived / alone:.2f} (goal 0.85)"
        index = cluster.digest()[0]
        cluster.wait_for_archive(index)
        for process in list(cluster.processes):
            cluster.erase(process)
        require(len(spans := cluster.restorable()) == 1, otherwise=f"the archive has gaps: {spans}")
        (_, half), (rate, memory) = measure_restore(cluster, index // 2), measure_restore(cluster, index)
        yield f"no gap in {index} entries; {rate:.0f} restored in a second (goal 200000)"
        yield f"the restore takes {memory} MiB, and {half} MiB for half of the entries (goal: equal, once the history is full)"


PARTS = dict(re.findall(r"(?m)^  (\w+)=(\d+)", __doc__))
chosen = [argument.partition("=") for argument in sys.argv[1:] or PARTS]
if not all(name in PARTS and re.fullmatch(r"([1-9]\d*)?", size) for name, _, size in chosen):
    sys.exit(__doc__)
seed = os.environ.get("SEED") or str(random.randrange(10**9))
print(f"SEED={seed}", *sys.argv, flush=True)
random.seed(seed)
for name, _, size in chosen:
    for result in globals()[name](int(size or PARTS[name])):
        print(f"{name}: {result}", flush=True)
