"""Real nodes with the state machine sql, for the checks in this folder. BINARIES is the directory of the programs."""
import json, os, pathlib, shutil, signal, subprocess, sys, tempfile, time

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


class Cluster:
    """Processes of raftd with the state machine sql. The first three form the cluster, or join one that has a file's data."""

    def __init__(self, restoring=None):
        self.restoring = restoring

    def __enter__(self):
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        self.directory, self.processes = pathlib.Path(tempfile.mkdtemp(prefix="sqlite-check.")), {}
        for node in 1, 2, 3:
            self.start(node)
            if self.restoring and node > 1:
                self.must("member", "add", f"{node}=unix:{self.directory}/{node}.peer")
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
""" + (f"members: {members}\nbootstrap: true\n" if node <= 3 and not self.restoring else ""))
        if self.restoring and node == 1 and not base.exists():
            subprocess.run([BINARIES / "raftd", "restore", "--config", base.with_suffix(".yaml"), self.restoring], check=True)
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
