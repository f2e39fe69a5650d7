"""Runs Kubernetes' kind of load on three raftd for a long time, and fails if something grows. `make soak` calls it.

Eleven faults come at even intervals: the leader or a follower is killed, and the fourth replaces a member. Samples go to
DIRECTORY/soak.json, for `scripts/plot-performance.py --soak`.
"""
import argparse, concurrent.futures, contextlib, datetime, json, os, pathlib, statistics, subprocess, sys, time
from cluster import EtcdCluster

RATE = 400
FAULTS = ["leader", "follower", "leader", "replace", *["leader", "follower"] * 3, "leader"]
# By this factor, the last third of the run may exceed the second. In the first, the history and the log fill up.
GROWTH = {"anonymous_mb": 1.25, "descriptors": 1.25, "disk_mb": 1.25, "p99_ms": 2}


def inject(cluster, fault):
    # Node 0 never ends, for a restart would hide a leak.
    if fault == "leader" and cluster.leader() == 0:
        cluster.must("transfer-leader")
    leader = cluster.leader()
    node = leader if fault == "leader" and leader else 2 if leader == 1 else 1
    if fault == "replace":
        cluster.replace(node)
    else:
        cluster.kill(node)
        time.sleep(5)
        cluster.start(node)
    cluster.leader()
    if fault != "leader":
        cluster.raftctl("transfer-leader", "1")


def sample(cluster):
    """Returns a list for each resource, with None for a node that does not run."""
    row = {key: [None] * 3 for key in ("anonymous_mb", "descriptors", "disk_mb")}
    for node in cluster.nodes:
        with contextlib.suppress(LookupError, OSError):
            row["anonymous_mb"][node] = cluster.anonymous_mb(node)
            row["descriptors"][node] = len(os.listdir(f"/proc/{cluster.processes[node].pid}/fd"))
            row["disk_mb"][node] = sum(file.stat().st_blocks for file in (cluster.directory / str(node)).rglob("*")) * 512 / 1e6
    return row


def run(cluster, minutes):
    """Yields a sample every 10 s."""
    cluster.launch("load", ["load", "-workload", "soak", "-clients", "100", "-rate", str(RATE), "-duration", f"{minutes}m",
                            "-endpoints", ",".join(cluster.addresses)], stdout=subprocess.PIPE)
    cluster.nodes.remove("load")
    load = cluster.processes.pop("load")
    began = time.monotonic()
    faults = []
    with contextlib.ExitStack() as stack:
        stack.callback(load.kill)
        pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1))
        for line in load.stdout:
            row = json.loads(line) | sample(cluster) | {"minute": (time.monotonic() - began) / 60}
            row["p99_ms"] = [row["p99_us"] / 1000]
            if len(faults) < min(len(FAULTS), int(row["minute"] / minutes * (len(FAULTS) + 1))):
                if faults:
                    faults[-1].result()
                row["fault"] = FAULTS[len(faults)]
                print(f"minute {row['minute']:.0f}: {row['fault']}", flush=True)
                faults.append(pool.submit(inject, cluster, row["fault"]))
            yield row
        if load.wait():
            sys.exit(f"FAILED: {cluster.end_of_log('load')}")
        faults[-1].result()
    cluster.must("verify")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=pathlib.Path, metavar="DIRECTORY")
    parser.add_argument("--minutes", type=int, default=60)
    options = parser.parse_args()
    options.directory.mkdir(parents=True, exist_ok=True)
    rows = []
    with EtcdCluster(threads=None) as cluster, open(options.directory / "soak.json", "w") as results:
        for row in run(cluster, options.minutes):
            rows.append(row)
            print(json.dumps(row), file=results, flush=True)

    def level(key, third):
        part = rows[len(rows) * third // 3:len(rows) * (third + 1) // 3]
        return statistics.median(max(value or 0 for value in row[key]) for row in part)
    report = (f"Measured on {datetime.date.today()}: {options.minutes} minutes with {sum(row['updates'] for row in rows):,} "
              f"updates, of which {sum(row['failed'] for row in rows):,} got an error.\n")
    (options.directory / "soak.txt").write_text(report)
    print(report, *(f"{key} in each third: {', '.join(f'{level(key, third):.1f}' for third in range(3))}\n" for key in GROWTH), sep="")
    if grown := [key for key, factor in GROWTH.items() if level(key, 2) > factor * level(key, 1)]:
        sys.exit(f"FAILED: these have grown: {', '.join(grown)}")


main()
