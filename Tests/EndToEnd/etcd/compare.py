"""Measures three raftd and three etcd through etcd's API, with the same clients, in turns. Takes about 6 minutes.

Each turn starts a new cluster with default settings, on TCP, with its data in DIRECTORY. The results are lines of JSON in
DIRECTORY/comparison.json, for scripts/show-performance.py. BINARIES is the directory of raftd.
"""
import argparse, datetime, json, os, pathlib, re, statistics, subprocess, sys, tempfile, time
import contention
from api import JSONClient, encode
from cluster import ROOT, EtcdCluster, version

KEY, VALUE = b"key-000000000000", b"v" * 256
H2LOAD = {"writes": (1, 64, 1024), "reads": (64, 1024)}  # The numbers of clients that h2load measures too.
ETCD_TIMERS = {"raft": {"heartbeat": "100ms", "election": "1s..2s"}}  # The defaults of etcd, as settings of raftd.


def output(*command):
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True)
    if result.returncode:
        sys.exit(f"compare: {' '.join(map(str, command))} has failed: {result.stderr[-1000:]}")
    return result.stdout


def processor_time(cluster):
    """Returns the microseconds that all nodes have used."""
    rows = (pathlib.Path(f"/proc/{process.pid}/stat").read_text().rpartition(")")[2].split()
            for process in cluster.processes.values())
    return sum(int(row[11]) + int(row[12]) for row in rows) * 1e6 / os.sysconf("SC_CLK_TCK")


def go(cluster, workload, clients, seconds, *options):
    return cluster.load(workload, clients, seconds, *options)


def h2load(cluster, workload, clients, seconds):
    method, request = ("Put", {"key": KEY, "value": VALUE}) if workload == "writes" else ("Range", {"key": KEY})
    body, log, data = cluster.directory / "request", cluster.directory / "times", encode(method, request)
    body.write_bytes(len(data).to_bytes(5, "big") + data)
    log.unlink(missing_ok=True)
    leader, connections = cluster.leader(), min(clients, 8)

    def revision(): return JSONClient(cluster.addresses[leader]).call("Range", {"key": KEY})["header"]["revision"]
    first, before = revision(), processor_time(cluster)
    report = output(
        "h2load", "--data", body, "--header", "content-type: application/grpc", "--header", "te: trailers",
        "--clients", connections, "--max-concurrent-streams", clients // connections, "--log-file", log,
        "--duration", f"{seconds * 1000:.0f}ms", f"{cluster.urls[leader]}/etcdserverpb.KV/{method}")
    used = processor_time(cluster) - before
    times = sorted(int(line.split()[2]) for line in log.read_text().splitlines())
    # The status of HTTP is 200 even for a refused call. So count what the calls have caused.
    done = revision() - first if workload == "writes" else int(re.search(r"\((\d+)\) data", report)[1]) // len(VALUE)
    if not times or done < len(times):
        sys.exit(f"compare: {cluster.system} has served only {done} of {len(times)} {workload} of h2load")
    return {"ops_s": len(times) / seconds, "cpu_us": used / len(times),
            "p50_us": times[len(times) // 2], "p99_us": times[len(times) * 99 // 100]}


def turn(system, options):
    """Yields one result for each row."""
    with EtcdCluster(system, threads=None) as cluster:
        name = f"{system} {version(cluster.program)}"
        go(cluster, "fill", 1, 0)
        rows = [(go, workload, count) for workload in H2LOAD for count in options.clients]
        rows += [(h2load, workload, count) for workload in H2LOAD for count in H2LOAD[workload] if count in options.clients]
        for client, workload, count in rows + [(go, "watchers", 1000), (go, "failover", 1)]:
            row = {"system": name, "client": client.__name__, "workload": workload, "clients": count}
            yield row | client(cluster, workload, count, options.seconds)
            if workload == "failover":
                cluster.kill(next(node for node, process in cluster.processes.items() if process.poll() is not None))


def clusters(options, threads=None, settings={}, delay=0):
    """Yields the name and a new running cluster for each system in each round. `threads` is for this raftd's gateway."""
    names = ["before", "raftd", "etcd"] if options.before else ["raftd", "etcd"]
    for number in range(options.rounds):
        for name in names[::-1] if number % 2 else names:
            print(time.strftime("%H:%M:%S"), f" round {number + 1} of {options.rounds}, {name}", file=sys.stderr)
            cluster = EtcdCluster("etcd" if name == "etcd" else "raftd", delay=delay)
            cluster.settings = settings
            cluster.threads = threads if name == "raftd" else None
            if name == "before":
                cluster.programs = options.before.resolve()
            with cluster:
                yield name, cluster


def measure_chart(options):
    """Yields the writes of the README's chart."""
    for name, cluster in clusters(options):
        go(cluster, "fill", 1, 0)
        row = {"system": f"{name} {version(cluster.program)}", "client": "go", "workload": "writes"}
        for count in options.clients:
            yield row | {"clients": count} | go(cluster, "writes", count, options.seconds)


def measure_costs(options):
    """Yields the results of 1,024 clients for this raftd, for an earlier one, and for etcd."""
    loads = {"puts": ["writes", "-bare", 8], "reads": ["reads", "-bare", 8], "go": ["writes"], "kubernetes": ["kubernetes"]}
    for name, cluster in clusters(options, threads=1):
        go(cluster, "fill", 1, 0)
        for load, (workload, *flags) in loads.items():
            yield {"system": name, "load": load} | go(cluster, workload, 1024, options.seconds, *flags)


def measure_steady(options):
    """Yields the latency at a constant rate, the memory and the time of a restart, for a small and a large store."""
    for load, keys, size in ("small", 10_000, 4096), ("large", 1_000_000, 1024):
        for name, cluster in clusters(options):
            shape = ("-keys", keys, "-size", size)
            go(cluster, "fill", 1, 600, *shape)
            os.sync()
            row = {"system": name, "load": load} | go(cluster, "writes", 1024, options.seconds, "-rate", 2000, *shape)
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
    """Yields what an idle cluster and a put cost; and with equal timers, failovers and large puts after a pause."""
    for name, cluster in clusters(options):
        time.sleep(25)  # The first checkpoints after a start write more.
        before, seconds = written_bytes(cluster), 30  # A multiple of the intervals of raftd's pulses and checkpoints.
        time.sleep(seconds)
        disk, network = ((new - old) / seconds for new, old in zip(written_bytes(cluster), before))
        yield {"system": name, "version": version(cluster.program), "idle_disk": disk, "idle_network": network}
        go(cluster, "fill", 1, 0)
        for count in 1, 64:
            yield {"system": name, f"cpu_us_{count}": go(cluster, "writes", count, options.seconds)["cpu_us"]}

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
        for size in 12, 64, 256:
            time.sleep(1.5)
            began = time.monotonic()
            client.call("Put", {"key": KEY, "value": os.urandom(size << 10)})
            yield {"system": name, f"trips_{size}": (time.monotonic() - began) / round_trip}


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
    parser.add_argument("--seconds", type=float, help="the duration of a run (1.5; with --chart 10; with --steady 15; with --contention 2)")
    parser.add_argument("--clients", type=int, nargs="+", help="the numbers of clients (1 4 16 64 256 1024; with --chart 1 64 1024)")
    parser.add_argument("--chart", action="store_true", help="instead measure only writes, in longer runs, into chart.json; 7 minutes")
    parser.add_argument("--authentication", action="store_true",
                        help="only print what authentication and a flood of logins cost raftd; takes 2 minutes")
    parser.add_argument("--costs", action="store_true",
                        help="instead measure and print the cost of calls, of each thread, and Kubernetes' load, into costs.json")
    parser.add_argument("--steady", action="store_true",
                        help="instead measure tails at a constant rate, memory and restarts, into steady.json; 6 minutes a round")
    parser.add_argument("--tradeoffs", action="store_true",
                        help="instead measure an idle cluster, the CPU time of a put, and failover with equal timers,\n"
                             "into tradeoffs.json; 3 minutes a round")
    parser.add_argument("--before", type=pathlib.Path, metavar="BINARIES", help="with --costs or --steady: also measure this earlier raftd")
    parser.add_argument("--contention", nargs="*", choices=list(contention.ROWS), metavar="ROW",
                        help="instead measure reads that could wait for each other, into contention.json; 3 minutes.\n"
                             f"By default all rows: {', '.join(contention.ROWS)}")
    options = parser.parse_args()
    part = ("chart" if options.chart else "costs" if options.costs else "steady" if options.steady
            else "tradeoffs" if options.tradeoffs else "comparison" if options.contention is None else "contention")
    options.seconds = options.seconds or {"chart": 10, "steady": 15, "contention": 2}.get(part, 1.5)
    options.clients = options.clients or ([1, 64, 1024] if options.chart else [1, 4, 16, 64, 256, 1024])
    options.rounds = options.rounds or (3 if part == "contention" else 5)
    options.directory.mkdir(parents=True, exist_ok=True)
    tempfile.tempdir = str(options.directory.resolve())
    file_system = output("df", "--output=fstype", options.directory).split()[-1]
    if file_system == "tmpfs":
        sys.exit(f"compare: {options.directory} is in memory: choose a directory on a disk")
    if options.authentication:
        return measure_authentication(options)
    commit = subprocess.run(["git", "-C", ROOT, "rev-parse", "--short", "HEAD"], capture_output=True, text=True).stdout
    (options.directory / f"{part}.txt").write_text(
        f"Measured on {datetime.date.today()}, commit {commit.strip() or 'unknown'}: medians of {options.rounds} runs of "
        f"{options.seconds:g} s. The host has {len(os.sched_getaffinity(0))} cores, and {file_system} on its disk.\n")
    if part != "comparison":
        measure = {"chart": measure_chart, "costs": measure_costs, "steady": measure_steady, "tradeoffs": measure_tradeoffs,
                   "contention": contention.measure}[part]
        with open(options.directory / f"{part}.json", "w") as results:
            for row in measure(options):
                print(json.dumps(row), file=results, flush=True)
        return print(output(ROOT / "scripts/show-performance.py", options.directory))
    with open(options.directory / "comparison.json", "w") as results:
        for number in range(options.rounds):
            for system in ("etcd", "raftd") if number % 2 else ("raftd", "etcd"):
                print(time.strftime("%H:%M:%S"), f" round {number + 1} of {options.rounds}, {system}", file=sys.stderr)
                for row in turn(system, options):
                    print(json.dumps(row), file=results, flush=True)


main()
