"""Checks the key-value store on disk at sizes that tests cannot afford. Needs root. `check.sh large` calls it."""
import contextlib, os, pathlib, re, subprocess, sys, time
from api import JSONClient, Refused
from cluster import EtcdCluster
from lib.checks import require
from lib.cluster import wait_until

ALL = {"key": b"key-", "range_end": b"key."}


def caller(cluster):
    return JSONClient(cluster.addresses[cluster.leader()]).call


def count(cluster):
    return caller(cluster)("Range", ALL | {"count_only": True}).get("count", 0)


@contextlib.contextmanager
def without_election(cluster, what):
    def term(): return caller(cluster)("Status", {})["header"]["raft_term"]
    before = term()
    began = time.monotonic()
    yield
    require(term() == before, otherwise=f"{what} caused an election")
    print(f"ok: {what}, in {time.monotonic() - began:.1f} s", flush=True)


def make_cgroup(name, limit, stack):
    """Makes a cgroup with a limit of memory, and returns the file that takes its processes."""
    if found := re.search(r":memory:(.*)", pathlib.Path("/proc/self/cgroup").read_text()):
        file = pathlib.Path(f"/sys/fs/cgroup/memory{found[1]}/{name}/memory.limit_in_bytes")
    else:
        file = pathlib.Path(f"/sys/fs/cgroup/{name}/memory.max")
    file.parent.mkdir()
    stack.callback(file.parent.rmdir)
    file.write_text(str(limit))
    return file.with_name("cgroup.procs")


def memory(cluster, stack):
    groups = [make_cgroup(f"raftd-{os.getpid()}-{node}", 1 << 30, stack) for node in cluster.nodes]
    launch = cluster.launch
    cluster.launch = lambda node, *rest: launch(node, *rest, preexec_fn=lambda: groups[node].write_text("0"))
    shape = ("-keys", 1_000_000, "-size", 8600)
    with cluster:
        cluster.must("store", "limits", "--size", "16GiB")
        with without_election(cluster, "8 GiB are written to nodes with 1 GiB of memory"):
            cluster.load("fill", 1, 3600, *shape)
        os.sync()
        for path in cluster.directory.glob("[0-2]/**/*"):
            with contextlib.suppress(OSError), open(path) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        for workload in "reads", "writes":
            with without_election(cluster, f"random {workload} with an empty cache"):
                row = cluster.load(workload, 64, 10, *shape)
                print(f"{row['ops_s']:,.0f} a second, p99 {row['p99_us'] / 1000:.0f} ms, "
                      f"{max(map(cluster.anonymous_mb, cluster.nodes)):.0f} MB of anonymous memory")


def delete(cluster, _):
    with cluster:
        cluster.load("fill", 1, 600, "-keys", 1_000_000, "-size", 300)
        call = caller(cluster)
        with without_election(cluster, "a delete of a million keys"):
            require(call("DeleteRange", ALL)["deleted"] == 1_000_000, otherwise="the delete has missed keys")
        lease = call("LeaseGrant", {"TTL": 600})["ID"]
        for first in range(0, 100_000, 100):
            call("Txn", {"success": [{"request_put": {"key": b"key-%d" % (first + n), "lease": lease}} for n in range(100)]})
        require(count(cluster) == 100_000, otherwise="the lease lacks keys")
        with without_election(cluster, "the end of a lease with 100,000 keys"):
            call("LeaseRevoke", {"ID": lease})
        require(count(cluster) == 0, otherwise="keys have outlived their lease")


def offline(cluster, _):
    with cluster:
        for role, offset in ("a follower", 1), ("the former leader", 0):
            node = (cluster.leader() + offset) % 3
            cluster.kill(node)
            cluster.must("put", "away", role)
            cluster.load("writes", 1024, 100, "-rate", 2000, "-size", 4096, leader=(node + 1) % 3)
            began = time.monotonic()
            cluster.start(node)
            cluster.leader()
            require(re.search(r"^raft_snapshots_installed_total\S* 0$", cluster.must("metrics", on=str(node)), re.M),
                    otherwise=f"{role} needed a snapshot")
            print(f"ok: {role} catches up from the log after two minutes, in {time.monotonic() - began:.1f} s", flush=True)


def full(cluster, stack):
    def put(number):
        try:
            return caller(cluster)("Put", {"key": b"key-%06d" % number, "value": bytes(500_000)})
        except Refused as error:
            # A leader that is low on space first transfers leadership.
            require(error.args[0] in (8, 14), otherwise=f"a put got {error.args}")
            return None if error.args[0] == 8 else put(number)

    for node in cluster.nodes:
        data = cluster.directory / str(node)
        data.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1g,mode=700", "none", data], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", data])
    with cluster, stack:
        # The first refusals pass, when the log has been purged.
        stored = 0
        refusals = 0
        while refusals < 10:
            if put(stored):
                stored += 1
                refusals = 0
            else:
                refusals += 1
                time.sleep(1)
        require(count(cluster) == stored, otherwise="a full store does not have its keys")
        began = time.monotonic()
        caller(cluster)("DeleteRange", {"key": b"key-", "range_end": b"key-%06d" % (stored // 2)})
        wait_until("puts work again", lambda: put(stored))
        print(f"ok: disks of 1 GiB refuse puts at {stored // 2} MB, and take them {time.monotonic() - began:.1f} s after a delete")
        cluster.must("verify")


CASES = {case.__name__: case for case in (memory, delete, offline, full)}
for name in sys.argv[1:] or CASES:
    require(name in CASES, otherwise=f"unknown case '{name}': choose among {', '.join(CASES)}")
    with contextlib.ExitStack() as cleanup:
        CASES[name](EtcdCluster(threads=None), cleanup)
