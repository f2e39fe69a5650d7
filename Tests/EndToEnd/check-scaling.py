#!/usr/bin/env python3
"""Operates the example Seats, whose code has no setting of Raft, with a settings file, variables and raftctl alone.

It forms a cluster of three under the autopilot, scales it to five under load, loses two, and restores a backup after
the loss of all data. No paid seat is lost.

usage: Tests/EndToEnd/check-scaling.py DIRECTORY    the directory of Seats and raftctl
"""
import contextlib, http.client, itertools, json, os, pathlib, shutil, subprocess, sys, time

sys.dont_write_bytecode = True
from lib.checks import check
from lib.cluster import Cluster, background, free_addresses, split, wait_until

NODES = [1, 2, 3, 4, 5]


class Seats(Cluster):
    def __init__(self, programs):
        super().__init__("scaling", NODES[:3], programs)
        addresses = free_addresses(28300)
        self.ports = {node: split(next(addresses))[1] for node in NODES}
        self.metrics_ports = {node: split(next(addresses))[1] for node in NODES}
        (self.directory / "raft.yaml").write_text(f"""
cluster: seats
node: {{ id: auto }}
discovery: {{ addresses: {json.dumps([f"unix:{node}.peer.sock" for node in NODES])} }}
autopilot: {{ voters: 3..5, stableAfter: 1s }}
raft: {{ heartbeat: 100ms, election: 1s..2s }}
""")

    def variables(self, node):
        return {"SEATS_RAFT_CONFIG": str(self.directory / "raft.yaml"),
                "SEATS_RAFT_NODE_DATA": str(node),
                "SEATS_RAFT_TRANSPORT_LISTEN": f"unix:{node}.peer.sock",
                "SEATS_RAFT_CLIENTS_LISTEN": f"unix:{self.client_socket(node)}",
                "SEATS_RAFT_METRICS_LISTEN": f"tcp:127.0.0.1:{self.metrics_ports[node]}"}

    def start(self, node):
        self.launch(node, [self.programs / "Seats", "--port", str(self.ports[node])], self.variables(node))

    def run(self, node, *arguments, **variables):
        """Runs the program to its end, with the settings of a node."""
        return subprocess.run([self.programs / "Seats", *arguments], env=os.environ | self.variables(node) | variables,
                              capture_output=True, text=True, timeout=120)

    def request(self, node, path, method="GET", ports=None):
        """Returns the status and the body; None and no bytes if the process does not answer."""
        connection = http.client.HTTPConnection("127.0.0.1", (ports or self.ports)[node], timeout=30)
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read()
        return None, b""

    def paid(self, node):
        body = wait_until(f"process {node} has the plan",
                          lambda: (answer := self.request(node, "/seats"))[0] == 200 and answer[1])
        return json.loads(body)["paid"]

    def await_voters(self, nodes):
        def is_reached():
            status = json.loads(self.raftctl("status", "--output", "json", on=nodes[0]).stdout or "{}")
            members = status.get("health", {}).get("members", [])
            return len(members) == len(nodes) and all(each["votes"] and each["state"] == "ready" for each in members)
        wait_until(f"processes {nodes} are the voters", is_reached, pause=1)
        wait_until(f"processes {nodes} are ready", lambda: all(self.request(node, "/readyz")[0] == 200 for node in nodes))


class Buyer:
    """Buys one seat after another, through the running processes by turns."""

    def __init__(self, cluster):
        self.cluster, self.paid, self.seats = cluster, {}, itertools.count(1)

    def buy(self, node):
        seat = next(self.seats)
        if all(self.cluster.request(node, f"/seats/{seat}/{step}/guest{seat}", "PUT")[0] == 200
               for step in ("reservation", "payment")):
            self.paid[str(seat)] = f"guest{seat}"
            return True
        return False

    @contextlib.contextmanager
    def buying(self):
        is_done = False

        def work():
            for turn in itertools.count():
                if is_done:
                    return
                nodes = list(self.cluster.processes)
                self.buy(nodes[turn % len(nodes)])
                time.sleep(0.3)
        thread = background(work)
        try:
            yield
        finally:
            is_done = True
        thread.join()


def check_mistakes(cluster):
    ran = cluster.run(4, SEATS_RAFT_RAFT_HEARTBEET="50ms")
    check("a misspelled variable gets one line with its correction", ran.returncode == 64
          and ran.stderr.count("\n") == 1 and "did you mean SEATS_RAFT_RAFT_HEARTBEAT?" in ran.stderr, ran)
    ran = cluster.run(4, "raft", "check", "--set", "node.zone=a")
    check("raft check names the origin of each setting", ran.returncode == 0 and all(
        origin in ran.stdout for origin in ("raft.yaml:2:", "variable SEATS_RAFT_NODE_DATA", "--set node.zone=a")), ran)
    ran = cluster.run(4, "raft", "restor")
    check("a misspelled command gets one line with its correction",
          ran.returncode == 64 and ran.stderr.count("\n") == 1 and "restore" in ran.stderr, ran)


def form(cluster):
    wait_until("each process answers that it is not ready",
               lambda: all(cluster.request(node, "/readyz")[0] == 503 for node in NODES[:3]))
    check("a process serves its probes without a quorum",
          cluster.request(1, "/livez", ports=cluster.metrics_ports)[0] == 200)
    cluster.must("bootstrap", on=1)
    cluster.await_voters(NODES[:3])
    check("it serves metrics", b"raft_role" in cluster.request(2, "/metrics", ports=cluster.metrics_ports)[1])
    check("it serves the page", b"<html" in cluster.request(2, "/", ports=cluster.metrics_ports)[1])


def scale(cluster, buyer):
    with buyer.buying():
        wait_until("seats are paid", lambda: len(buyer.paid) >= 5)
        for node in 4, 5:
            cluster.start(node)
        cluster.await_voters(NODES)
    check(f"all five processes have the {len(buyer.paid)} paid seats",
          all(buyer.paid.items() <= cluster.paid(node).items() for node in NODES))
    # Without the votes of the new processes, one of three would be left.
    for node in 1, 2:
        cluster.kill(node)
    wait_until("a seat is sold although two of the first three processes have crashed", lambda: buyer.buy(5))


def restore(cluster, buyer):
    backup = str(cluster.directory / "seats.backup")
    before = cluster.paid(4)
    cluster.must("backup", backup, on=4)
    wait_until("a seat is sold after the backup", lambda: buyer.buy(4))
    check("SIGTERM ends each process without an error", not any([cluster.stop(node) for node in (3, 4, 5)]))
    ran = cluster.run(3, "raft", "inspect")
    check("raft inspect verifies the data of a stopped process", ran.returncode == 0, ran)
    for node in NODES:
        shutil.rmtree(cluster.directory / str(node))
        (cluster.directory / f"{node}.mark").unlink()
    ran = cluster.run(2, "raft", "restore", backup)
    check("raft restore accepts the backup", ran.returncode == 0 and "discovery" in ran.stdout, ran)
    for node in NODES[:3]:
        cluster.start(node)
    cluster.await_voters(NODES[:3])
    check(f"three new processes have exactly the {len(before)} paid seats of the backup",
          all(cluster.paid(node) == before for node in NODES[:3]))
    wait_until("the restored cluster sells a seat", lambda: buyer.buy(3))


if len(sys.argv) != 2:
    sys.exit(__doc__)
with Seats(pathlib.Path(sys.argv[1]).resolve()) as seats:
    customer = Buyer(seats)
    check_mistakes(seats)
    form(seats)
    scale(seats, customer)
    restore(seats, customer)
