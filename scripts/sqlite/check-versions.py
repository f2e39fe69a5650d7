#!/usr/bin/env python3
"""Checks on real processes what depends on the version of SQLite.

usage: check-versions.py [upgrade] [bugs]

upgrade  a rolling upgrade of SQLite under load, with a member that misses it and one that joins later
bugs     a crash and a wrong index of SQLite 3.40, and the steps that raftctl status prints; skipped with a mended SQLite

BINARIES is the directory of a raftd and a raftctl that load the system's SQLite; by default .build-test/debug.
NEW_SQLITE is a libsqlite3.so.0 of another version. By default micromamba gets one from conda-forge.
"""
import itertools, json, os, pathlib, re, shutil, signal, subprocess, sys, tempfile, threading, time

ROOT = pathlib.Path(__file__).resolve().parents[2]
BINARIES = pathlib.Path(os.environ.get("BINARIES") or ROOT / ".build-test/debug").resolve()


def check(what, holds, detail=""):
    if not holds:
        sys.exit(f"FAILED: {what}: {detail}")
    print("ok:", what, flush=True)


def wait(what, condition, seconds=90):
    end = time.monotonic() + seconds
    while not (value := condition()) and time.monotonic() < end:
        time.sleep(0.2)
    check(what, value, f"not within {seconds} s")
    return value


def new_sqlite():
    """Returns the path and the version of the second library."""
    path = os.environ.get("NEW_SQLITE")
    if not path:
        folder = ROOT / ".build/new-sqlite"
        path = folder / "lib/libsqlite3.so.0"
        if not path.exists():
            if not shutil.which("micromamba"):
                sys.exit("a second SQLite is missing: set NEW_SQLITE to a libsqlite3.so.0 with the options of "
                         "Plugins/SQLite/README.md, or install micromamba, which then gets one from conda-forge")
            subprocess.run(["micromamba", "create", "-q", "-y", "-p", folder, "-c", "conda-forge", "libsqlite"],
                           check=True, stdout=sys.stderr)
    import ctypes
    version = ctypes.CDLL(str(path)).sqlite3_libversion
    version.restype = ctypes.c_char_p
    return os.path.abspath(path), version().decode()


class Cluster:
    """Processes of raftd with the state machine sql. The first three form the cluster."""

    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        self.directory, self.processes = pathlib.Path(tempfile.mkdtemp(prefix="sqlite-versions.")), {}
        for node in 1, 2, 3:
            self.start(node)
        return self

    def __exit__(self, error, *_):
        for node in self.running():
            self.stop(node, signal.SIGKILL)
        if error:
            print(f"the logs of the nodes are in {self.directory}", file=sys.stderr)
        else:
            shutil.rmtree(self.directory)

    def start(self, node, library=None, setting=""):
        base = self.directory / str(node)
        members = [f"{other}=unix:{self.directory}/{other}.peer" for other in (1, 2, 3)]
        base.with_suffix(".yaml").write_text(f"""
cluster: check
node: {{ id: {node}, data: "{base}" }}
transport: {{ listen: ["unix:{base}.peer"] }}
clients: {{ listen: ["unix:{base}.sock"] }}
machine.module: sql
raft.heartbeat: 100ms
raft.election: 1s..2s
tracing: {{ sink: stderr, level: info }}
{setting}
""" + (f"members: {members}\nbootstrap: true\n" if node <= 3 else ""))
        # A backtrace can take a minute, in which a crash looks like a node that hangs.
        variables = {**os.environ, "SWIFT_BACKTRACE": "enable=no", **({"LD_PRELOAD": library} if library else {})}
        with open(base.with_suffix(".log"), "a") as log:
            self.processes[node] = subprocess.Popen(
                [BINARIES / "raftd", "run", "--config", base.with_suffix(".yaml")], stdout=log, stderr=log, env=variables)

    def stop(self, node, how=signal.SIGTERM):
        self.processes[node].send_signal(how)
        self.processes[node].wait()

    def running(self):
        return [node for node, process in self.processes.items() if process.poll() is None]

    def raftctl(self, *arguments, on=None, timeout=30):
        endpoints = [f"--endpoint=unix:{self.directory}/{node}.sock" for node in ([on] if on else list(self.processes))]
        return subprocess.run([BINARIES / "raftctl", *endpoints, f"--timeout={timeout}s", *arguments],
                              capture_output=True, text=True)

    def must(self, *arguments):
        ran = self.raftctl(*arguments)
        if ran.returncode:
            sys.exit(f"FAILED: raftctl {' '.join(arguments)}: {ran.stdout}{ran.stderr}")
        return ran.stdout

    def status(self, node):
        return json.loads(self.raftctl("status", "--output=json", on=node, timeout=2).stdout or "{}")

    def rows(self, sql, stale_on=None):
        ran = self.raftctl("sql", "--output=json", *(["--consistency=stale"] if stale_on else []), sql, on=stale_on)
        return json.loads(ran.stdout)["results"][-1]["rows"] if ran.returncode == 0 else None


def upgrade():
    library, version = new_sqlite()
    new = f"SQLite {version}"
    with Cluster() as cluster:
        cluster.must("sql", "CREATE TABLE item (amount); INSERT INTO item VALUES (0.1), (0.2), (0.3);"
                     "CREATE TABLE total (id INTEGER PRIMARY KEY, amount)")
        old = cluster.status(1)["library"]
        check(f"there are two versions, {old} and {new}", old != new, "set NEW_SQLITE to another one")
        numbers, acknowledged, refused, is_over = itertools.count(1), [], [], threading.Event()

        def write():
            while not is_over.is_set():
                number = next(numbers)
                # SQLite rounds this sum differently from 3.43 on.
                code = cluster.raftctl("sql", f"INSERT INTO total SELECT {number}, sum(amount) FROM item").returncode
                {0: acknowledged, 4: refused}.get(code, []).append(number)

        def writes_go_on(when):
            before = len(acknowledged)
            wait(f"writes succeed {when}", lambda: len(acknowledged) >= before + 10)

        def works(node):
            status = cluster.status(node)
            return status.get("libraryInUse") == new and not status["halt"]

        writers = [threading.Thread(target=write, daemon=True) for _ in range(3)]
        for writer in writers:
            writer.start()
        writes_go_on("before the upgrade")
        cluster.must("switch-library", new)
        wait("writes are refused during a switch", lambda: refused)
        cluster.must("switch-library", "--cancel")
        writes_go_on("after it was cancelled")

        cluster.stop(2, signal.SIGKILL)
        writes_go_on("without node 2, which will miss the switch")
        cluster.must("switch-library", new)
        check("status names the switch", f"to {new}" in cluster.must("status"))
        check("reads go on", cluster.rows("SELECT count(*) FROM item") == [[3]])
        cluster.must("backup", str(cluster.directory / "backup"))
        wait("node 3 has applied the switch", lambda: cluster.status(3).get("nextLibrary") == new)
        cluster.stop(3)
        cluster.start(3, library)
        writes_go_on("as soon as one voter is upgraded")
        check("node 1 has halted", old in cluster.status(1)["halt"]["reason"])
        check("it answers stale reads", cluster.rows("SELECT count(*) FROM item", stale_on=1) == [[3]])
        cluster.start(2, library)
        wait("node 2 gets a copy", lambda: works(2))
        cluster.stop(1)
        cluster.start(1, library)
        wait("node 1 goes on after its upgrade", lambda: works(1))
        cluster.start(4, library)
        cluster.must("member", "add", f"4=unix:{cluster.directory}/4.peer")
        wait("a new member gets a copy", lambda: works(4))
        writes_go_on("after the upgrade")
        is_over.set()
        for writer in writers:
            writer.join()

        cluster.must("verify")
        rows = cluster.rows("SELECT id, amount FROM total ORDER BY id")
        stored = {number for number, _ in rows}
        check(f"all {len(acknowledged)} acknowledged writes are stored", stored >= set(acknowledged))
        check(f"none of {len(refused)} refused writes is", not stored & set(refused))
        for node in 1, 2, 3, 4:
            wait(f"node {node} has the same rows, with the sums {sorted({amount for _, amount in rows})}",
                 lambda: cluster.rows("SELECT id, amount FROM total ORDER BY id", stale_on=node) == rows)


def follow_steps(cluster):
    """Restarts nodes that crash until status prints the steps, and follows them."""
    def printed():
        for node in {1, 2, 3} - set(cluster.running()):
            cluster.start(node)
        text = cluster.raftctl("status", timeout=2).stdout
        return text if "refuseEntries" in text else None

    text = wait("status prints the steps", printed)
    check("it does not advise to move a database away", "away" not in text, text)
    setting, entry = re.search(r"machine.sql.refuseEntries: \[(\d+)\]", text).group(0, 1)
    for node in 1, 2, 3:
        cluster.stop(node)
    for node in 1, 2, 3:
        applied = subprocess.check_output(
            [BINARIES / "raftd", "inspect", "--config", cluster.directory / f"{node}.yaml", "--applied"])
        check(f"node {node} has not applied entry {entry}", 0 < int(applied) < int(entry), applied)
    for node in 1, 2, 3:
        cluster.start(node, setting=setting)
    cluster.must("sql", "CREATE TABLE afterwards (a)")
    cluster.must("verify")
    cluster.must("backup", str(cluster.directory / "backup"))
    print("ok: the steps work")


def bugs():
    report = ("SELECT p, (SELECT p + sum(1) OVER ()) FROM day LEFT JOIN (SELECT +price AS p FROM sale) AS s ON true "
              "GROUP BY p ORDER BY p")
    with Cluster() as cluster:
        cluster.must("sql", "CREATE TABLE sale (price INT, shop INT); CREATE INDEX by_price ON sale (price);"
                     "INSERT INTO sale VALUES (5, 1), (5, 2), (9, 1); CREATE TABLE day (d INT); INSERT INTO day VALUES (1), (2)")
        ran = cluster.raftctl("sql", report)
        if ran.returncode == 0:
            print("skipped: this SQLite does not crash")
        else:
            wait("a query ends its node", lambda: len(cluster.running()) < 3)
            check("it is not repeated", "is not repeated" in ran.stderr and len(cluster.running()) == 2, ran.stderr)
            cluster.start(*{1, 2, 3} - set(cluster.running()))
            cluster.raftctl("sql", f"DELETE FROM day WHERE 0; CREATE TABLE report AS {report}", timeout=10)
            follow_steps(cluster)
    with Cluster() as cluster:
        cluster.must("sql", "CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT); CREATE INDEX i ON t (json_quote(body))")
        cluster.must("sql", "INSERT INTO t VALUES (1, json_object('a', 1))")
        if cluster.raftctl("sql", "DELETE FROM t WHERE id = 1", timeout=10).returncode == 0:
            return print("skipped: this SQLite writes no wrong index")
        follow_steps(cluster)
        check("integrity_check names the index", "index i" in str(cluster.rows("PRAGMA integrity_check")))
        cluster.must("sql", "DROP INDEX i; DELETE FROM t WHERE id = 1")
        print("ok: it can be dropped")


PARTS = {"upgrade": upgrade, "bugs": bugs}
if set(sys.argv[1:]) - set(PARTS):
    sys.exit(__doc__)
for part in sys.argv[1:] or PARTS:
    PARTS[part]()
