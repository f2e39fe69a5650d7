"""Measures three raftd and three etcd through etcd's API, with its Go client, in turns. A round takes about 2 minutes.

Each turn starts a new cluster with default settings, on TCP, with its data in DIRECTORY. The results are lines of JSON in
DIRECTORY/comparison.json, for scripts/show-performance.py. BINARIES is the directory of raftd.
"""
import argparse, json, os, pathlib, re, statistics, subprocess, sys, tempfile, time
import contention
from api import JSONClient
from cluster import ROOT, EtcdCluster, version

KEY = b"key-000000000000"
ETCD_TIMERS = {"raft": {"heartbeat": "100ms", "election": "1s..2s"}}  # The defaults of etcd, as settings of raftd.


def output(*command):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    if result.returncode:
        sys.exit(f"compare: {' '.join(map(str, command))} has failed: {result.stderr[-1000:]}")
    return result.stdout


def go(cluster, workload, clients, seconds, *options):
    return cluster.load(workload, clients, seconds, *options)


def clusters(options, threads=None, settings={}, delay=0, rounds=None):
    """Yields the name and a new running cluster for each system in each round. `threads` is for this raftd's gateway."""
    names = ["before", "raftd", "etcd"] if options.before else ["raftd", "etcd"]
    rounds = rounds or options.rounds
    for number in range(rounds):
        for name in names[::-1] if number % 2 else names:
            print(time.strftime("%H:%M:%S"), f" round {number + 1} of {rounds}, {name}", file=sys.stderr)
            cluster = EtcdCluster("etcd" if name == "etcd" else "raftd", delay=delay)
            cluster.settings = settings
            cluster.threads = threads if name == "raftd" else None
            if name == "before":
                cluster.programs = options.before.resolve()
            with cluster:
                yield name, cluster


def measure_comparison(options):
    """Yields writes and reads for each number of clients, a write with many watchers, and a failover."""
    loads = [(workload, count) for workload in ("writes", "reads") for count in options.clients]
    for name, cluster in clusters(options):
        go(cluster, "fill", 1, 0)
        system = f"{name} {version(cluster.program)}"
        for workload, count in [*loads, ("watchers", 1000), ("failover", 1)]:
            yield {"system": system, "workload": workload, "clients": count} | go(cluster, workload, count, options.seconds)
        cluster.kill(next(node for node, process in cluster.processes.items() if process.poll() is not None))


def measure_costs(options):
    """Yields the results of 1,024 clients for this raftd, for an earlier one, and for etcd."""
    loads = {"puts": ["writes", "-bare", 8], "reads": ["reads", "-bare", 8], "go": ["writes"], "kubernetes": ["kubernetes"]}
    for name, cluster in clusters(options, threads=1):
        go(cluster, "fill", 1, 0)
        for load, (workload, *flags) in loads.items():
            yield {"system": name, "load": load} | go(cluster, workload, 1024, options.seconds, *flags)


def measure_steady(options):
    """Yields the latency at a constant rate, the memory and the time of a restart, for a million keys."""
    shape = ("-keys", 1_000_000, "-size", 1024)
    for name, cluster in clusters(options):
        go(cluster, "fill", 1, 600, *shape)
        os.sync()
        row = {"system": name} | go(cluster, "writes", 1024, options.seconds, "-rate", 2000, *shape)
        row["anonymous_mb"] = max(map(cluster.anonymous_mb, cluster.nodes))
        follower = (cluster.leader() + 1) % 3
        cluster.kill(follower)
        began = time.monotonic()
        cluster.start(follower)
        cluster.leader()
        row["restart_s"] = time.monotonic() - began
        yield row if name == "etcd" else row | {"join_s": cluster.replace(follower)}


def written_bytes(cluster):
    """Returns the bytes that the nodes have written to disk, and those of the packets that they have sent to each other."""
    files = "".join(pathlib.Path(f"/proc/{process.pid}/io").read_text() for process in cluster.processes.values())
    ports = " or ".join(f"{end} {address}" for address in cluster.listening for end in ("src", "dst"))
    sockets, header_bytes = output("ss", "--tcp", "--info", ports), 52  # IPv4, and TCP with timestamps.

    def total(name, text): return sum(map(int, re.findall(rf"\b{name}: ?(\d+)", text)))
    return total("write_bytes", files), total("bytes_sent", sockets) + header_bytes * total("segs_out", sockets)


def measure_tradeoffs(options):
    """Yields what an idle cluster costs; and with equal timers, failovers and a large put after a pause."""
    for name, cluster in clusters(options, rounds=1):  # Idle traffic does not depend on the speed of the host.
        time.sleep(25)  # The first checkpoints after a start write more.
        before, seconds = written_bytes(cluster), 30  # A multiple of the intervals of raftd's pulses and checkpoints.
        time.sleep(seconds)
        disk, network = ((new - old) / seconds for new, old in zip(written_bytes(cluster), before))
        yield {"system": name, "version": version(cluster.program), "idle_disk": disk, "idle_network": network}

    for name, cluster in clusters(options, settings=ETCD_TIMERS):
        for _ in range(3):
            leader = cluster.leader()
            row = cluster.load("failover", 1, 0, leader=leader)
            yield {"system": name, "failover_ms": row["p50_us"] / 1000, "first_succeeded": row["first_succeeded"]}
            cluster.kill(leader)
            cluster.start(leader)

    round_trip = 0.2
    for name, cluster in clusters(options, settings=ETCD_TIMERS, delay=round_trip / 2):
        client = JSONClient(cluster.addresses[cluster.leader()])
        time.sleep(1.5)
        began = time.monotonic()
        client.call("Put", {"key": KEY, "value": os.urandom(256 << 10)})
        yield {"system": name, "round_trips": (time.monotonic() - began) / round_trip}


def enable_authentication(cluster):
    call = JSONClient(cluster.addresses[0]).call
    call("RoleAdd", {"name": "app"})
    call("RoleGrantPermission", {"name": "app", "perm": {"permType": "READWRITE", "key": b"a", "range_end": b"z"}})
    for name in ("root", "app"):
        call("UserAdd", {"name": name, "password": name})
        call("UserGrantRole", {"user": name, "role": name})
    call("AuthEnable", {})
    cluster.token = call("Authenticate", {"name": "root", "password": "root"})["token"]


def measure_authentication(options):
    """Prints what a user's token and a flood of logins cost 64 clients. Each run has a new cluster."""
    cases = {"off": [], "on": ["-user", "app"], "flood": ["-user", "app", "-logins", 32]}
    runs = {(workload, case): [] for workload in ("writes", "reads") for case in cases}
    for _ in range(options.rounds):
        for (workload, case), rows in runs.items():
            with EtcdCluster(threads=None) as cluster:
                go(cluster, "fill", 1, 0)
                if case != "off":
                    enable_authentication(cluster)
                rows.append(go(cluster, workload, 64, options.seconds, *cases[case]))

    def median(name, *run): return statistics.median(row.get(name, 0) for row in runs[run])
    for run in runs:
        print("{:6} {:5}".format(*run), *(f"{median(name, *run):8.0f} {name}" for name in ("ops_s", "cpu_us", "p99_us", "logins_s")))
    for workload in ("writes", "reads"):
        speed = median("ops_s", workload, "on") / median("ops_s", workload, "off")
        delay = median("p99_us", workload, "flood") / median("p99_us", workload, "on")
        print(f"{workload} keep {speed:.2f} of their speed with authentication; logins multiply their p99 by {delay:.2f}")


def main():
    parser = argparse.ArgumentParser("compare.sh", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("directory", type=pathlib.Path, metavar="DIRECTORY", help="on the disk to measure")
    parser.add_argument("--rounds", type=int, help="the number of runs for each median (5; with --contention 3)")
    parser.add_argument("--seconds", type=float, help="the duration of a run (5; with --steady 15; with --contention 2; with --costs or --authentication 1.5)")
    parser.add_argument("--clients", type=int, nargs="+", default=[1, 64, 1024], help="the numbers of clients (1 64 1024)")
    parser.add_argument("--authentication", action="store_true",
                        help="only print what authentication and a flood of logins cost raftd; takes 2 minutes")
    parser.add_argument("--costs", action="store_true",
                        help="instead measure and print the cost of calls, of each thread, and Kubernetes' load, into costs.json")
    parser.add_argument("--steady", action="store_true",
                        help="instead measure tails at a constant rate, memory and restarts, into steady.json; 4 minutes a round")
    parser.add_argument("--tradeoffs", action="store_true",
                        help="instead measure an idle cluster, failover with equal timers, and a large put after a pause,\n"
                             "into tradeoffs.json; 2 minutes, and 1 more a round")
    parser.add_argument("--before", type=pathlib.Path, metavar="BINARIES", help="with --costs or --steady: also measure this earlier raftd")
    parser.add_argument("--contention", nargs="*", choices=list(contention.ROWS), metavar="ROW",
                        help="instead measure reads that could wait for each other, into contention.json; 3 minutes.\n"
                             f"By default all rows: {', '.join(contention.ROWS)}")
    options = parser.parse_args()
    part = ("costs" if options.costs else "steady" if options.steady else "tradeoffs" if options.tradeoffs
            else "authentication" if options.authentication else "comparison" if options.contention is None else "contention")
    options.seconds = options.seconds or {"comparison": 5, "steady": 15, "contention": 2}.get(part, 1.5)
    options.rounds = options.rounds or (3 if part == "contention" else 5)
    options.directory.mkdir(parents=True, exist_ok=True)
    tempfile.tempdir = str(options.directory.resolve())
    file_system = output("df", "--output=fstype", options.directory).split()[-1]
    if file_system == "tmpfs":
        sys.exit(f"compare: {options.directory} is in memory: choose a directory on a disk")
    if options.authentication:
        return measure_authentication(options)
    measure = {"comparison": measure_comparison, "costs": measure_costs, "steady": measure_steady,
               "tradeoffs": measure_tradeoffs, "contention": contention.measure}[part]
    with open(options.directory / f"{part}.json", "w") as results:
        for row in measure(options):
            print(json.dumps(row), file=results, flush=True)
    print(output(ROOT / "scripts/show-performance.py", options.directory, part))


main()
