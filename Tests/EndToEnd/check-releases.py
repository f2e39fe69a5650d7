#!/usr/bin/env python3
"""Rolls careless and correct releases out under load, and checks the table of the guide "Incompatible releases".

usage: check-releases.py [PATTERN]...    the rows whose names match, such as changedApply or 'uuid/new-hosts/log'; by default all

A row is a release of Tests/Support/FragileDaemon/Releases.swift, a way to roll it out, and what its first node starts from:

  in-place     each node is restarted with its data, the leader first
  new-hosts    an empty node starts, and an old one stops when that is ready
  log          there is no snapshot, so the new release replays all commands
  snapshot     all nodes have just compacted their logs, so it replays none

As an orchestrator does, the script waits for /readyz?voter and restarts what crashes. Its client uses each node that passes /readyz,
and every balance that it reads must be right. JOBS (default 3) rows run side by side. BINARIES is the directory of raftctl and
FragileDaemon (default: .build-test/debug).
"""
import concurrent.futures, contextlib, itertools, json, os, re, shutil, signal, sys, tempfile, threading, time

sys.dont_write_bytecode = True
from lib.checks import require
from lib.client import Connection, get
from lib.cluster import Cluster, background, binaries, wait_until

BINARIES = binaries(".build-test/debug")
DEPOSIT = 1_000_000  # A wrong release keeps 1 of each, so its balance is no multiple of this.
RECEIPT = {"issueReceipt": {}}
HALTED, DIVERGED = "raft.machine.halted", "raft.state.diverged"


class Rollout(Cluster):
    """Three nodes of the original release with the autopilot, a client, and the steps of an orchestrator."""

    def __init__(self, release, program, is_in_place, has_snapshot):
        super().__init__("releases", programs=BINARIES)
        self.release, self.program, self.is_in_place, self.has_snapshot = release, program, is_in_place, has_snapshot
        self.releases = {}  # The release of each node that has ever run.
        self.sent, self.acknowledged, self.wrong_reads = 0, 0, []
        self.client_lock = threading.RLock()  # Its holder pauses the client.

    def path(self, node, kind):
        return f"{self.directory}/{node}.{kind}"

    def start(self, node, release="original"):
        self.releases[node] = release
        settings = self.write_settings(node, {
            "machine.module": "bank", "raft": {"heartbeat": "250ms", "election": "1500ms..3s", "bootstrapDelay": "0s"},
            "transport.listen": [f"unix:{self.path(node, 'peer')}"], "metrics.listen": [f"unix:{self.path(node, 'http')}"],
            "discovery.addresses": [f"unix:{self.path(host, 'peer')}" for host in range(1, 11)],
            "autopilot": {"voters": "3..5", "stableAfter": "1s", "deadAfter": "5s"}})
        program = BINARIES / "FragileDaemon" if release == "original" else self.program
        self.launch(node, [program, "run", "--config", settings], {"RELEASE": release})

    def form(self):
        super().form()
        self.wait("the nodes listen", lambda: all(os.path.exists(self.client_socket(node)) for node in self.nodes))
        self.must("bootstrap", on=1, timeout=90)
        self.await_ready(1, 2, 3)
        self.deposit(1, note="the quick brown fox")
        background(self.run_client)
        self.wait("the release is established", lambda: "establishedRelease" in self.status(1)["membership"].get("stateAudit", {}), pause=1)
        self.await_writes()

    # MARK: The client

    def propose(self, node, command):
        Connection(self.client_socket(node)).propose(command)

    def deposit(self, node, note=None):
        label = "cents" if "rename" in self.releases[node].lower() else "amount"
        fields = {label: DEPOSIT} | ({"note": note} if note else {})
        with self.client_lock:
            self.sent += 1
            self.propose(node, {"deposit": fields})
            self.acknowledged += 1

    def read(self, node):
        with self.client_lock:
            balance = Connection(self.client_socket(node)).query("balance")
            if balance % DEPOSIT or not self.acknowledged <= balance // DEPOSIT <= self.sent:
                self.wrong_reads.append((node, balance, self.acknowledged))

    def run_client(self):
        while nodes := list(self.processes):
            for node in nodes:
                time.sleep(0.15)
                with self.client_lock, contextlib.suppress(OSError):
                    if self.is_ready(node, "/readyz"):
                        self.read(node)
                        self.deposit(node)

    def await_writes(self):
        count = self.acknowledged
        self.wait("writes are acknowledged", lambda: self.acknowledged >= count + 3)

    # MARK: What an operator sees

    def is_ready(self, node, probe="/readyz?voter"):
        return get(self.path(node, "http"), probe) is not None

    def status(self, node):
        return json.loads(Connection(self.client_socket(node)).call(Connection.CALL, b"\6\0status{}", Connection.REPLY))

    def health(self):
        return json.loads(self.raftctl("--output=json", "status").stdout or "{}").get("health", {})

    def await_problem(self, pattern):
        self.wait(f"the status says '{pattern}'", pause=1,
                  condition=lambda: any(re.search(pattern, problem["message"]) for problem in self.health().get("problems", [])))

    def alarms(self, node):
        log = (self.directory / f"{node}.log").read_text(errors="replace")
        return [event for event in (HALTED, DIVERGED) if event in log]

    # MARK: The orchestrator

    def wait(self, what, condition, pause=0.3):
        def supervise():
            for node in set(self.processes) - set(self.running()):
                require("crash" in self.releases[node].lower(), otherwise=f"node {node} has exited")
                self.start(node, self.releases[node])
            return condition()
        return wait_until(what, supervise, pause=pause)

    def await_ready(self, *nodes):
        self.wait(f"the nodes {nodes} are ready", lambda: all(map(self.is_ready, nodes)))

    def retire(self, node):
        self.stop(node)
        self.nodes.remove(node)

    def begin_replacing(self, old, release):
        """Starts the successor of a node, and returns it. Some writes are acknowledged just before, as always under load."""
        with self.client_lock if self.has_snapshot else contextlib.nullcontext():
            for node in self.nodes if self.has_snapshot else []:
                # A halted or quarantined node takes no snapshot.
                require(self.raftctl("--no-follow", "compact-log", on=node).returncode == 0 or self.alarms(node),
                        otherwise=f"node {node} takes no snapshot")
            if self.is_in_place:
                self.stop(old)
        self.await_writes()
        new = old if self.is_in_place else max(self.releases) + 1
        self.start(new, release)
        return new

    def replace(self, old, release):
        new = self.begin_replacing(old, release)
        self.await_ready(new)
        if new != old:
            self.retire(old)
        return new

    def complete(self):
        for node in list(self.nodes):
            self.replace(node, self.release)

    def await_version(self):
        self.wait("the new version is active", lambda: all(self.status(node)["membership"]["versions"]["machine"] == 2 for node in self.nodes))

    def must_retrying(self, transient, *arguments):
        """Runs raftctl like `must`, but retries it while it fails with the message `transient`."""
        def is_done():
            ran = self.raftctl(*arguments)
            output = ran.stdout + ran.stderr
            require(ran.returncode == 0 or transient in output, otherwise=f"raftctl {' '.join(arguments)}: {output}")
            return ran.returncode == 0
        self.wait(f"raftctl {' '.join(arguments)} succeeds", is_done, pause=1)

    def keep(self, node):
        """Does what the status advises when no state has a majority."""
        self.must("verify", "--keep", str(node))
        self.wait("the others are repaired", pause=1,
                  condition=lambda: sum("equal again" in problem["message"] for problem in self.health().get("problems", [])) == 2)
        self.must("verify", "--clear")

    def verify(self, alarmed=()):
        """Checks that the cluster becomes healthy with the right data, and that no node but these has ever raised an alarm."""
        self.await_ready(*self.nodes)
        self.wait("the cluster is healthy", lambda: self.health().get("level") == "healthy", pause=1)
        self.await_writes()
        for node in self.nodes:
            self.read(node)
        self.must("verify")
        require(not self.wrong_reads, otherwise=f"wrong reads (node, balance, deposits): {self.wrong_reads[:3]}")
        for node in set(self.releases) - set(alarmed):
            require(not self.alarms(node), otherwise=f"node {node} has raised {self.alarms(node)}")


# MARK: Outcomes. Each checks one row, and returns what it has seen.

def never_ready(rollout):
    """The first node stops the rollout, and its rollback needs no command."""
    node = rollout.begin_replacing(1, rollout.release)

    def alarms():
        require(not rollout.is_ready(node, "/readyz") and not rollout.is_ready(node), otherwise="the first node has become ready")
        return rollout.alarms(node)
    seen = rollout.wait("the first node raises an alarm", alarms, pause=0.1)
    rollout.await_problem(f"node {node}.*(halted|quarantined)")
    rollout.await_writes()
    alarms()
    if rollout.is_in_place:
        rollout.replace(node, "original")
    else:
        require(node not in rollout.status(2)["membership"]["voters"], otherwise="it has become a voter")
        rollout.retire(node)
    rollout.verify(alarmed=[node])
    return f"never ready: {seen[0]}"


def undecided_later(rollout):
    """Two nodes pass before the changed command is used. Neither side overrules the other, so the operator rolls back and chooses."""
    upgraded = [rollout.replace(old, rollout.release) for old in (1, 2)]
    rollout.await_writes()
    rollout.deposit(3, note="rare")
    start = time.monotonic()
    rollout.await_problem("diverged and none has a majority")
    seconds = time.monotonic() - start
    with rollout.client_lock:
        # A node with the wrong state does not become ready after its rollback.
        for node in upgraded:
            rollout.stop(node)
            rollout.start(node)
        result = rollout.wait("all states are compared", pause=1,
                              condition=lambda: (ran := rollout.raftctl("verify")).returncode in (0, 6) and "not compared" not in ran.stdout and ran)
        if result.returncode:
            rollout.keep(3)
        # Until then they give wrong answers, as the guide says.
        rollout.wrong_reads = [read for read in rollout.wrong_reads if read[0] not in upgraded]
    rollout.verify(alarmed=rollout.releases)
    return f"reported {seconds:.0f} s after the command"


def command_rejected(rollout):
    """The new command is rejected while most voters are old: a new node that is made the leader yields (T4)."""
    def is_rejected(node):
        ran = rollout.raftctl("propose", json.dumps(RECEIPT), on=node, timeout=5)
        require(ran.returncode, otherwise="the new command was committed")
        return "decode" in ran.stderr

    node = rollout.replace(1, rollout.release)
    rollout.wait("the new command is rejected", lambda: is_rejected(node))
    rollout.raftctl("transfer-leader", str(node))
    rollout.wait("it is rejected after a leadership transfer", lambda: is_rejected(node))
    rollout.replace(node, "original")
    rollout.verify()
    return "the command is rejected"


def all_diverge(rollout):
    """The mistake runs only after the rollout. A scrub reports it, and the operator chooses a state."""
    rollout.complete()
    rollout.await_version()
    rollout.must("propose", json.dumps(RECEIPT))
    start = time.monotonic()
    rollout.await_problem("diverged and none has a majority")
    seconds = time.monotonic() - start
    rollout.keep(rollout.nodes[0])
    rollout.verify(alarmed=rollout.nodes)
    return f"reported {seconds:.0f} s after the command"


def all_halt(rollout):
    """The mistake runs only after the rollout, and halts every node. The operator takes a backup, and skips the entry."""
    def halts():
        pages = (get(rollout.path(node, "http"), "/metrics") or "" for node in rollout.nodes)
        indexes = re.findall(r"(?m)^raft_halted_before_index ([1-9]\d*)", "".join(pages))
        return len(indexes) == 3 and indexes

    rollout.complete()
    rollout.await_version()
    rollout.verify()
    with contextlib.suppress(OSError):
        rollout.propose(rollout.nodes[0], RECEIPT)
    index = rollout.wait("all nodes halt", halts, pause=1)[0]
    rollout.must("backup", "--stale", rollout.path("halted", "backup"))
    # A leader that has just halted may still be transferring its leadership to a node that has halted too.
    rollout.must_retrying("see raftctl status, and retry", "skip-entry", index)
    rollout.verify(alarmed=rollout.nodes)
    return "all halt, and serve again after the skip"


def no_alarm(rollout):
    """The first node is upgraded and rolled back, and then all are upgraded."""
    rollout.replace(rollout.replace(1, rollout.release), "original")
    rollout.complete()
    if rollout.release in ("versionedCommand", "versionedApply", "replacedState"):
        rollout.await_version()
    if rollout.release == "versionedCommand":
        rollout.must("propose", json.dumps(RECEIPT))
    rollout.verify()
    return "no alarm"


def not_compared(rollout):
    """The status says that digests are not comparable. A rollback gets the dropped data from the old nodes."""
    upgraded = rollout.replace(1, rollout.release)
    rollout.await_problem("not comparable")
    require(not any(map(rollout.alarms, rollout.nodes)), otherwise="the upgrade has raised an alarm")
    rollout.replace(upgraded, "original")
    # Only a snapshot of the new release lacks the field.
    repaired = [upgraded] if rollout.is_in_place and rollout.has_snapshot else []
    rollout.verify(alarmed=repaired)
    rollout.complete()
    rollout.verify(alarmed=repaired)
    return "not compared; " + ("repaired after the rollback" if repaired else "no alarm")


OUTCOMES = {
    **dict.fromkeys(["changedApply", "uuid", "date", "dictionaryOrder", "crash", "renamedLabel", "renamedField"], never_ready),
    "changedRareCommand": undecided_later,
    "addedCommand": command_rejected,
    "versionedUUID": all_diverge,
    "versionedCrash": all_halt,
    **dict.fromkeys(["rebuilt", "versionedCommand", "versionedApply", "declaredRename", "replacedState"], no_alarm),
    "droppedField": not_compared,
}


def run_row(row, program):
    """Runs a row, and returns whether it has passed."""
    release, way, origin = row.split("/")
    rollout, start = Rollout(release, program, way == "in-place", origin == "snapshot"), time.monotonic()
    try:
        with rollout:
            try:
                seen = OUTCOMES[release](rollout)
            except BaseException:
                (rollout.directory / "status").write_text(rollout.raftctl("status", timeout=5).stdout)
                raise
    except (SystemExit, Exception) as failure:
        if failure.args == (128 + signal.SIGTERM,):
            raise
        print(f"{row}: {failure}; see {rollout.directory}", flush=True)
        return False
    print(f"ok: {row} in {time.monotonic() - start:.0f} s, {rollout.acknowledged} writes: {seen}", flush=True)
    return True


if __name__ == "__main__":
    rows = map("/".join, itertools.product(OUTCOMES, ["in-place", "new-hosts"], ["log", "snapshot"]))
    rows = [row for row in rows if re.search("|".join(sys.argv[1:]), row)] or sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as folder, concurrent.futures.ProcessPoolExecutor(int(os.environ.get("JOBS", 3))) as pool:
        # Nodes tell releases apart by the checksum of the executable.
        with open(shutil.copy(BINARIES / "FragileDaemon", folder), "ab") as program:
            program.write(b"another release")
        passed = list(pool.map(run_row, rows, itertools.repeat(program.name)))
    sys.exit(0 if all(passed) else f"FAILED: {passed.count(False)} of {len(rows)} rows")
