"""Real nodes with the state machine sql, for the checks in this folder. BINARIES is the directory of the programs."""
import contextlib, json, os, pathlib, subprocess, sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from clients import hrana
from lib.checks import check
from lib.cluster import ROOT, Cluster, binaries, free_addresses, proxy, wait_until

BINARIES = binaries(".build-test/debug")
ADDRESSES = free_addresses(26500)


def wait(what, condition, seconds=90):
    value = wait_until(what, condition, seconds)
    print("ok:", what, flush=True)
    return value


class SQLCluster(Cluster):
    """Processes of raftd with the state machine sql. The first three form the cluster, empty or from a file that node 1 restores."""
    may_crash = True  # The bugs of an old SQLite end nodes.

    def __init__(self, restoring=None):
        super().__init__("sqlite-check", [], BINARIES)
        self.restoring = restoring

    def form(self):
        for node in 1, 2, 3:
            self.start(node)
        if self.restoring:
            wait_until("node 1 has added the others",
                       lambda: 'raft_members{kind="voter"} 3' in self.raftctl("metrics", on=1).stdout)

    def start(self, node, library=None, setting="", program=BINARIES / "raftd"):
        settings = {"transport": {"listen": [f"unix:{self.directory}/{node}.peer"]}, "machine.module": "sql",
                    "raft.heartbeat": "100ms", "raft.election": "1s..2s"}
        if node <= 3:
            settings["members"] = [f"{other}=unix:{self.directory}/{other}.peer" for other in (1, 2, 3)]
            settings["bootstrap"] = not self.restoring
        file = self.write_settings(node, settings, setting)
        if self.restoring and node == 1 and not (self.directory / "1").exists():
            self.restore(file)
        self.launch(node, [program, "run", "--config", file], {"LD_PRELOAD": library} if library else {})

    def restore(self, settings):
        subprocess.run([BINARIES / "raftd", "restore", "--config", settings, self.restoring], check=True)

    def status(self, node):
        return json.loads(self.raftctl("status", "--output=json", on=node, timeout=2).stdout or "{}")

    def rows(self, sql, stale_on=None):
        ran = self.raftctl("sql", "--output=json", *(["--consistency=stale"] if stale_on else []), sql, on=stale_on)
        return json.loads(ran.stdout)["results"][-1]["rows"] if ran.returncode == 0 else None


class GatewayCluster(SQLCluster):
    """Three nodes with the gateway hrana. With `partitions`, they reach each other through proxies that obey `cut`."""
    may_crash = False
    gateway_settings = {"allowInsecureTCP": True}
    election = os.environ.get("ELECTION", "1s..2s")
    token = None
    mutations = {}

    def __init__(self, partitions=False):
        super().__init__()
        self.gateways, self.listening, proxies = ({node: next(ADDRESSES) for node in (1, 2, 3)} for _ in range(3))
        self.urls = {node: f"http://{address}" for node, address in self.gateways.items()}
        self.peers = proxies if partitions else self.listening
        for node in proxies if partitions else []:
            proxy(proxies[node], self.listening[node], lambda port, node=node: self.readers(self.owner(port), node))

    def start(self, node):
        self.launch_raftd(node, self.write_settings(node, {
            "transport": {"listen": [f"tcp:{self.listening[node]}"], "unix": {"allowInsecureTCP": True}},
            "members": [f"{other}=tcp:{address}" for other, address in self.peers.items()],
            "bootstrap": True, "machine.module": "sql", "raft.heartbeat": "100ms", "raft.bootstrapDelay": "0s",
            "raft.election": self.election,
            "gateways": {"hrana": {"listen": [f"tcp:{self.gateways[node]}"], **self.gateway_settings}},
        }), self.mutations)

    def form(self):
        super().form()
        self.wait_for_gateways()

    def wait_for_gateways(self):
        def answers(url):
            with contextlib.suppress(hrana.Failure):
                return hrana.Stream(url, self.token).execute("SELECT 1")
        wait_until("all gateways answer", lambda: all(map(answers, self.urls.values())))

    def leader(self):
        return wait_until("a node leads", lambda: next((n for n in self.running() if self.status(n).get("role") == "leader"), None))

    def verify(self):
        ran = self.raftctl("verify")
        check("raftctl verify finds equal states", ran.returncode == 0, ran.stdout + ran.stderr)
