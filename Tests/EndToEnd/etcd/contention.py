"""Measures whether reads wait for each other, for `compare.sh --contention`.

Each row starts a new cluster, and yields its results once for each round. Most are the ratio of two measurements of the
same cluster, so they depend little on the host.
"""
import concurrent.futures, pathlib, struct, sys, time
from cluster import Cluster, EtcdCluster, binaries, version, wait_until
from lib.client import Connection, frame

DELAY = 0.020  # Between members, in each direction. The CPU time of a read is small beside it.


def result(workload, value, goal):
    return {"workload": workload, "value": value, "unit": "", "at_most": goal}


def ratio(workload, measured, against, goal):
    return result(workload, measured / against, goal) | {"unit": "×", "of": measured, "against": against}


def wait_until_idle(cluster):
    def is_idle():
        before = sum(map(cluster.cpu_seconds, cluster.nodes))
        time.sleep(0.5)
        return sum(map(cluster.cpu_seconds, cluster.nodes)) - before < 0.05
    wait_until("the nodes use less than a tenth of a core", is_idle)


def lists(system, options):
    shape = ("-keys", 50_000, "-size", 2048)
    with EtcdCluster(system, threads=None) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        cluster.load("fill", 1, 0, *shape)
        wait_until_idle(cluster)
        leader = cluster.leader()
        for _ in range(options.rounds):
            for workload, clients, text in ("lists", 2, "two clients that list 100 MB"), ("hashes", 1, "`HashKV` of 100 MB"):
                # The long reads have their own process, so that its garbage collector does not delay the probes.
                long_reads = pool.submit(cluster.load, workload, clients, options.seconds + 1, *shape, leader=leader)
                time.sleep(0.5)
                times = cluster.load("probes", 1, options.seconds, leader=leader)
                long_reads.result()
                yield ratio(f"ms for a list of 10 keys beside {text}, against a read of one key",
                            times["list_us"] / 1000, times["get_us"] / 1000, goal=3)


def watches(system, options):
    shape = ("-keys", 200_000, "-size", 8)
    with EtcdCluster(system, threads=None) as cluster:
        def resume(count):
            wait_until_idle(cluster)
            return cluster.load("resume", count, 0, *shape)["cpu_us"] / 1000

        cluster.load("fill", 1, 0, *shape)
        resume(1)  # A warm-up.
        for _ in range(options.rounds):
            yield ratio("CPU time in ms of 400 watches that resume 200,000 changes back, against one",
                        resume(400), resume(1), goal=40)


class SQLNode(Cluster):
    def start(self, node):
        self.launch_raftd(node, self.write_settings(node, {
            "members": [f"1=unix:{self.directory}/peer.sock"], "bootstrap": True,
            "machine.module": "sql", "raft.bootstrapDelay": "0s"}))

    def context_switches(self):
        """Returns the voluntary ones. The others depend on what else the host runs."""
        threads = pathlib.Path(f"/proc/{self.processes[1].pid}/task").glob("*/status")
        return sum(int(thread.read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0]) for thread in threads)


def sql(_, options):
    text = b"SELECT value FROM item WHERE id = 1"
    query = bytes([1, 1, len(text)]) + text + b"\0\0"  # Linearizable, and one statement without parameters.
    with SQLNode("sql-reads", [1], binaries()) as node:
        node.must("sql", "CREATE TABLE item (id INTEGER PRIMARY KEY, value); INSERT INTO item VALUES (1, zeroblob(256))")
        connection = Connection(node.client_socket(1))

        def cost(in_flight, seconds):
            """Returns the CPU time in µs and the context switches of one read."""
            requests = b"".join(frame(struct.pack("<BQ", Connection.QUERY, number) + query) for number in range(in_flight))
            switches, used, reads, end = node.context_switches(), node.cpu_seconds(1), 0, time.monotonic() + seconds
            while time.monotonic() < end:
                connection.socket.sendall(requests)
                for _ in range(in_flight):
                    if (reply := connection.read())[0] != Connection.BYTES or len(reply) < 256:
                        sys.exit(f"FAILED: an SQL read did not return its row: {reply}")
                reads += in_flight
            return (node.cpu_seconds(1) - used) * 1e6 / reads, (node.context_switches() - switches) / reads

        cost(64, 0.5)  # A warm-up.
        for _ in range(options.rounds):
            alone, _ = cost(1, options.seconds)
            together, switches = cost(64, options.seconds)
            yield ratio("CPU time in µs of an SQL read with 64 in flight, against one alone", together, alone, goal=0.5)
            yield result("… context switches per read", switches, goal=0.5)


def follower(system, options):
    with EtcdCluster(system, threads=None, delay=DELAY) as cluster:
        def round_trips(node, clients):
            return cluster.load("reads", clients, options.seconds, "-keys", 100, leader=node)["p50_us"] / 1e6 / (2 * DELAY)

        cluster.load("fill", 1, 0, "-keys", 100)
        for _ in range(options.rounds):
            leader = cluster.leader()
            yield result("round trips of a linearizable read at a follower, 1 client", round_trips((leader + 1) % 3, 1), goal=1.2)
            yield result("… 64 clients", round_trips((leader + 1) % 3, 64), goal=1.5)
            # For reference: the protocol needs one.
            yield result("… at the leader, 1 client", round_trips(leader, 1), goal=None)
            if cluster.leader() != leader:
                sys.exit(f"FAILED: {system} changed its leader during the measurement: repeat it on a quieter host")


ROWS = {row.__name__: row for row in (lists, watches, sql, follower)}


def measure(options):
    """Yields the results of the chosen rows, for raftd and for etcd."""
    for row in options.contention or ROWS:
        for system in ["raftd"] if row == "sql" else ["raftd", "etcd"]:
            print(time.strftime("%H:%M:%S"), f" {row}, {system}", file=sys.stderr)
            name = f"etcd {version('etcd')}" if system == "etcd" else system
            for line in ROWS[row](system, options):
                yield {"system": name} | line
