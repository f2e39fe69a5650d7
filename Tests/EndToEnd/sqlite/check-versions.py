#!/usr/bin/env python3
"""Checks on real processes what depends on the version of SQLite.

usage: check-versions.py [upgrade] [release] [builds] [bugs]

upgrade  a rolling upgrade of SQLite under load, with a member that misses it and one that joins later
release  each node gets another executable and another SQLite in one restart, as with installed programs; the first is also rolled back
builds   a member whose SQLite fuses multiplications and additions halts; skipped if the processor cannot do that
bugs     a crash and a wrong index of SQLite 3.40, and the steps that raftctl status prints; skipped with a mended SQLite

BINARIES is the directory of a raftd and a raftctl that load the system's SQLite; by default .build-test/debug.
NEW_SQLITE is a libsqlite3.so.0 of another version. By default micromamba gets one from conda-forge.
"""
import itertools, json, os, pathlib, platform, re, shutil, signal, subprocess, sys, threading

sys.dont_write_bytecode = True
from cluster import BINARIES, ROOT, SQLCluster, wait
from lib.checks import check
from lib.client import Connection, get
from lib.cluster import background


def new_sqlite():
    """Returns the path and the version of the second library."""
    path = os.environ.get("NEW_SQLITE")
    if not path:
        folder = ROOT / ".build/new-sqlite"
        path = folder / "lib/libsqlite3.so.0"
        if not path.exists():
            if not shutil.which("micromamba"):
                sys.exit("a second SQLite is missing: set NEW_SQLITE to a libsqlite3.so.0 with the options of "
                         "scripts/sqlite/build-library.sh, or install micromamba, which then gets one from conda-forge")
            subprocess.run(["micromamba", "create", "-q", "-y", "-p", folder, "-c", "conda-forge", "libsqlite"],
                           check=True, stdout=sys.stderr)
    import ctypes
    version = ctypes.CDLL(str(path)).sqlite3_libversion
    version.restype = ctypes.c_char_p
    return os.path.abspath(path), version().decode()


class Writers:
    """Three clients that insert rows whose values depend on the version of SQLite."""

    def __init__(self, cluster):
        cluster.must("sql", "CREATE TABLE item (amount); INSERT INTO item VALUES (0.1), (0.2), (0.3);"
                     "CREATE TABLE total (id INTEGER PRIMARY KEY, amount)")
        self.cluster = cluster
        self.numbers, self.acknowledged, self.refused, self.is_over = itertools.count(1), [], [], threading.Event()
        self.threads = [background(self.write) for _ in range(3)]

    def write(self):
        while not self.is_over.is_set():
            number = next(self.numbers)
            # SQLite rounds this sum differently from 3.43 on.
            code = self.cluster.raftctl("sql", f"INSERT INTO total SELECT {number}, sum(amount) FROM item").returncode
            {0: self.acknowledged, 4: self.refused}.get(code, []).append(number)

    def go_on(self, when):
        before = len(self.acknowledged)
        wait(f"writes succeed {when}", lambda: len(self.acknowledged) >= before + 10)

    def stop(self):
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    def check_rows(self):
        query = "SELECT id, amount FROM total ORDER BY id"
        rows = self.cluster.rows(query)
        stored = {number for number, _ in rows}
        check(f"all {len(self.acknowledged)} acknowledged writes are stored", stored >= set(self.acknowledged))
        check(f"none of {len(self.refused)} refused writes is", not stored & set(self.refused))
        for node in self.cluster.nodes:
            wait(f"node {node} has the same rows, with the sums {sorted({amount for _, amount in rows})}",
                 lambda: self.cluster.rows(query, stale_on=node) == rows)


def upgrade():
    library, version = new_sqlite()
    new = f"SQLite {version}"
    with SQLCluster() as cluster, cluster.archiving() as archive:
        writers = Writers(cluster)
        old = wait("the status names the library", lambda: cluster.status(1).get("library"))
        check(f"there are two versions, {old} and {new}", old != new, "set NEW_SQLITE to another one")

        def works(node):
            status = cluster.status(node)
            return status.get("libraryInUse") == new and not status["halt"]

        writers.go_on("before the upgrade")
        cluster.must("switch-library", new)
        wait("writes are refused during a switch", lambda: writers.refused)
        cluster.must("switch-library", "--cancel")
        writers.go_on("after it was cancelled")

        cluster.stop(2, signal.SIGKILL)
        writers.go_on("without node 2, which will miss the switch")
        cluster.must("switch-library", new)
        check("status names the switch", f"to {new}" in cluster.raftctl("status").stdout)
        check("reads go on", cluster.rows("SELECT count(*) FROM item") == [[3]])
        cluster.must("backup", str(cluster.directory / "backup"))
        wait("node 3 has applied the switch", lambda: cluster.status(3).get("nextLibrary") == new)
        cluster.stop(3)
        cluster.start(3, library)
        writers.go_on("as soon as one voter is upgraded")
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
        writers.go_on("after the upgrade")
        writers.stop()

        end = json.loads(cluster.must("verify", "--output=json"))["index"]
        writers.check_rows()

        def restorable():
            return json.loads(cluster.raftctl("archive", archive, "--verify", "--output=json").stdout)["restorable"]

        wait("the archiver takes a full backup after the switch", lambda: restorable()[-1]["through"] >= end)
        check("no restore crosses the switch", len(restorable()) == 2, restorable())


def release():
    library, version = new_sqlite()
    new = f"SQLite {version}"
    with SQLCluster() as cluster:
        cluster.may_crash = False
        # Nodes tell releases apart by the checksum of the executable.
        with open(shutil.copy(BINARIES / "raftd", cluster.directory), "ab") as program:
            program.write(b"another release")
        upgraded = {"program": program.name, "library": library}

        def established(node):
            reply = Connection(cluster.client_socket(node)).call(Connection.CALL, b"\6\0status{}", Connection.REPLY)
            return json.loads(reply)["membership"].get("stateAudit", {}).get("establishedRelease")

        def health():
            return json.loads(cluster.raftctl("status", "--output=json").stdout or "{}").get("health", {})

        def uses(node, name):
            status = cluster.status(node)
            return status.get("libraryInUse") == name and not status.get("nextLibrary") and not status["halt"]

        def restart(node, **installed):
            """Restarts a node, and waits for its probe, as a rolling update does."""
            socket = f"{cluster.directory}/{node}.http"
            check(f"node {node} shuts down", cluster.stop(node) == 0)
            cluster.start(node, setting=f"metrics.listen: {json.dumps([f'unix:{socket}'])}", **installed)
            wait(f"node {node} passes /readyz?voter", lambda: get(socket, "/readyz?voter"))

        def upgrade_first():
            """Switches the library by upgrading a follower. Returns all nodes, that one first and the former leader last."""
            leader = wait("a node leads", lambda: health().get("leader"))
            first, *others = sorted(cluster.nodes, key=lambda node: node == leader)
            cluster.must("switch-library", new)
            wait(f"node {first} has applied the switch", lambda: cluster.status(first).get("nextLibrary") == new)
            restart(first, **upgraded)
            wait("the switch is complete", lambda: uses(first, new))
            wait("the others have halted", lambda: all(cluster.status(node).get("halt") for node in others))
            writers.go_on("although the established release cannot lead")
            return first, *others

        def await_tolerance():
            wait("the cluster can lose a member", lambda: health().get("canLose") == 1)

        writers = Writers(cluster)
        old = wait("the status names the library", lambda: cluster.status(1).get("library"))
        check(f"there are two versions, {old} and {new}", old != new, "set NEW_SQLITE to another one")
        old_release = wait("the release is established", lambda: established(1))
        writers.go_on("before the upgrade")

        # The upgraded node has the only working state machine, so it must run until the others have its snapshot.
        first, *others = upgrade_first()
        cluster.must("switch-library", old)
        wait("the others complete the switch back", lambda: all(uses(node, old) for node in others))
        restart(first)
        wait(f"node {first} is rolled back", lambda: uses(first, old))
        await_tolerance()
        writers.go_on("after the rollback")
        cluster.must("verify")
        check("the old release is still established", established(first) == old_release)

        for node in upgrade_first()[1:]:
            restart(node, **upgraded)
            await_tolerance()
            writers.go_on(f"after the upgrade of node {node}")
        writers.stop()

        check(f"all nodes use {new}", all(uses(node, new) for node in cluster.nodes))
        cluster.must("verify")
        writers.check_rows()
        wait("the new release is established", lambda: established(1) not in (None, old_release))
        wait("the cluster is healthy", lambda: health().get("level") == "healthy")
        logs = {node: (cluster.directory / f"{node}.log").read_text(errors="replace") for node in cluster.nodes}
        check("the logs name their events", any("raft.machine.halted" in log for log in logs.values()))
        diverged = [node for node, log in logs.items() if "raft.state.diverged" in log]
        check("no node was ever quarantined, and no comparison undecided", not diverged, diverged)


def follow_steps(cluster):
    """Restarts nodes that crash until status prints the steps, and follows them."""
    def restart():
        for node in {1, 2, 3} - set(cluster.running()):
            cluster.start(node)

    def skip():
        # The status prints the steps as soon as one node has halted. Another one may still crash, and must answer first.
        restart()
        ran = cluster.raftctl("skip-entry", entry, "--output=json")
        if ran.returncode and not any(words in ran.stderr for words in ("does not answer", "and retry")):
            sys.exit(f"FAILED: raftctl skip-entry {entry}: {ran.stderr}")
        return ran.returncode == 0 and ran.stdout

    def printed():
        restart()
        text = cluster.raftctl("status", timeout=2).stdout
        return text if re.search(r"skip-entry \d", text) else None

    text = wait("status prints the steps", printed)
    check("it does not advise to move a database away", "away" not in text, text)
    entry = re.search(r"skip-entry (\d+)", text)[1]
    for node in json.loads(wait("the entry is skipped", skip))["needRestart"]:
        cluster.stop(node)
        applied = subprocess.check_output(
            [BINARIES / "raftd", "inspect", "--config", cluster.directory / f"{node}.yaml", "--applied"])
        check(f"inspect prints the position of node {node}", int(applied) > 0, applied)
        cluster.start(node)
    cluster.must("sql", "CREATE TABLE afterwards (a)")
    cluster.must("verify")
    cluster.must("backup", str(cluster.directory / "backup"))
    print("ok: the steps work")


def bugs():
    report = ("SELECT p, (SELECT p + sum(1) OVER ()) FROM day LEFT JOIN (SELECT +price AS p FROM sale) AS s ON true "
              "GROUP BY p ORDER BY p")
    with SQLCluster() as cluster:
        cluster.must("sql", "CREATE TABLE sale (price INT, shop INT); CREATE INDEX by_price ON sale (price);"
                     "INSERT INTO sale VALUES (5, 1), (5, 2), (9, 1); CREATE TABLE day (d INT); INSERT INTO day VALUES (1), (2)")
        ran = cluster.raftctl("sql", report)
        if ran.returncode == 0:
            print("skipped: this SQLite does not crash")
        else:
            wait("a query ends its node", lambda: len(cluster.running()) < 3)
            check("it is not repeated", "is not retried" in ran.stderr and len(cluster.running()) == 2, ran.stderr)
            cluster.start(*{1, 2, 3} - set(cluster.running()))
            # A heavy command would crash only the leader, in its draft. This one is small, so every member runs it.
            cluster.must("sql", "CREATE TABLE report (price, total)")
            cluster.raftctl("sql", f"INSERT INTO report {report}", timeout=10)
            follow_steps(cluster)
    with SQLCluster() as cluster:
        cluster.must("sql", "CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT); CREATE INDEX i ON t (json_quote(body))")
        cluster.must("sql", "INSERT INTO t VALUES (1, json_object('a', 1))")
        if cluster.raftctl("sql", "DELETE FROM t WHERE id = 1", timeout=10).returncode == 0:
            return print("skipped: this SQLite writes no wrong index")
        follow_steps(cluster)
        check("integrity_check names the index", "index i" in str(cluster.rows("PRAGMA integrity_check")))
        cluster.must("sql", "DROP INDEX i; DELETE FROM t WHERE id = 1")
        print("ok: it can be dropped")


def build_sqlite(folder: pathlib.Path, flags: str) -> str:
    """Returns the path of the pinned SQLite as a shared library, compiled with further flags and without optimisation."""
    folder.mkdir(parents=True, exist_ok=True)
    compiler, library = folder / "cc", folder / "libsqlite3.so.0"
    compiler.write_text(f'#!/bin/sh\nexec clang "$@" -O0 {flags}\n')
    compiler.chmod(0o755)
    subprocess.run([ROOT / "scripts/sqlite/build-library.sh", folder], env={**os.environ, "CC": str(compiler)}, check=True)
    subprocess.run(["clang", "-shared", "-o", library, "-Wl,--whole-archive", folder / "libsqlite3.a", "-Wl,--no-whole-archive", "-lm"],
                   check=True)
    return str(library)


def builds() -> None:
    is_x86 = platform.machine() == "x86_64"
    if is_x86 and "fma" not in pathlib.Path("/proc/cpuinfo").read_text().split():
        return print("skipped: this processor has no fused multiply-add")
    plain = build_sqlite(ROOT / ".build/sqlite-plain", "")
    fused = build_sqlite(ROOT / ".build/sqlite-fused", "-ffp-contract=on" + " -mfma" * is_x86)

    class PlainCluster(SQLCluster):
        def start(self, node, library=plain):
            super().start(node, library)

    with PlainCluster() as cluster:
        cluster.must("sql", "CREATE TABLE t (a)")
        name = cluster.status(3)["library"]
        cluster.stop(3)
        cluster.start(3, fused)
        cluster.must("sql", "INSERT INTO t VALUES (strftime('%f', 1800077221.5224843, 'unixepoch'))")
        halt = wait("the member with the other build halts", lambda: cluster.status(3).get("halt"))
        check("it names the cause", f"another build of {name}" in halt["reason"], halt)
        check("the recorded name is that of the version", cluster.status(1)["libraryInUse"] == name)
        wait("status names the remedy", lambda: f"the build of {name}" in " ".join(cluster.raftctl("status").stdout.split()))
        cluster.stop(3)
        cluster.start(3)
        wait("it continues with the cluster's build", lambda: cluster.rows("SELECT a FROM t", stale_on=3) == [["01.523"]])
        cluster.must("verify")


PARTS = {"upgrade": upgrade, "release": release, "builds": builds, "bugs": bugs}
if set(sys.argv[1:]) - set(PARTS):
    sys.exit(__doc__)
for part in sys.argv[1:] or PARTS:
    PARTS[part]()
