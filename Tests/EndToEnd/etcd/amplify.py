"""Sends small requests that cause much work to three nodes with small disks and little memory. Needs root.

Each round fills the store with data of one shape, attacks it through all members, and deletes the data. No member may
halt or crash, no election may time out, no request may read much, and each delete must bring the writes back.
`check.sh amplify` calls this.
"""
import argparse, concurrent.futures, contextlib, itertools, pathlib, random, re, resource, subprocess, time
from api import GRPCClient, Refused
from cluster import EtcdCluster
from lib.checks import require
from lib.cluster import wait_until

MB = 1 << 20
ALL = {"key": b"a", "range_end": b"c"}
LEASE = 7
# The lengths of keys and values, and whether the keys have a lease.
SHAPES = {
    "large values": (10, 1_000_000, False),
    "medium values": (10, 20_000, False),
    "long keys": (8000, 20, False),
    "long keys on one lease": (2000, 20, True),
    "many keys on one lease": (200, 200, True),
}


def nest(operations, rand):
    """Returns a transaction that has the operations at a random depth."""
    for _ in range(rand.choice([0, 0, 1, 5])):
        operations = [{"request_txn": {"success": operations}}]
    return {"success": operations}


class Round:
    """The data of one shape, below the two prefixes `a` and `b` in turn, so that both share each segment."""

    def __init__(self, cluster, shape, rand):
        self.cluster, self.rand = cluster, rand
        self.key_bytes, self.value_bytes, self.has_lease = SHAPES[shape]
        self.clients = [GRPCClient(address, 60) for address in cluster.addresses]
        self.count = 0

    def key(self, number):
        return (b"ab"[number % 2:][:1] + b"%09d" % number).ljust(self.key_bytes, b"k")

    def some_keys(self, count):
        return map(self.key, self.rand.sample(range(self.count), min(count, self.count)))

    def send(self, requests):
        """Sends requests side by side to random members, and returns their errors."""
        def call(client, request):
            try:
                client.call(*request)
            except Refused as error:
                return error.args[1]
        with concurrent.futures.ThreadPoolExecutor(48) as pool:
            return [error for error in pool.map(call, [self.rand.choice(self.clients) for _ in requests], requests) if error]

    def fill(self, limit):
        """Puts keys until they have `limit` bytes, or until puts are rejected for five seconds."""
        if self.has_lease:
            self.until_accepted("LeaseGrant", {"ID": LEASE, "TTL": 3600})
        size = self.key_bytes + self.value_bytes
        step, last_success = max(1, min(128, 400_000 // size)), time.monotonic()
        put = {"value": self.rand.randbytes(self.value_bytes), "lease": LEASE if self.has_lease else 0}
        width = 32
        while self.count * size < limit and time.monotonic() - last_success < 5:
            firsts = range(self.count, self.count + width * step, step)
            errors = self.send([
                ("Txn", {"success": [{"request_put": {"key": self.key(first + n), **put}} for n in range(step)]})
                for first in firsts])
            if not errors:
                self.count, last_success = firsts.stop, time.monotonic()
            elif width > 1:
                width //= 2
            else:
                time.sleep(0.2)

    def until_accepted(self, method, request):
        wait_until(f"{method} is accepted", lambda: not self.send([(method, request)]), 60)

    # MARK: Attacks. Each returns one request.

    def keep_values(self):
        count = self.rand.choice([1, 3, max(1, min(100, 500_000 // self.key_bytes))])
        puts = [{"request_put": {"key": key, "ignore_value": True, "ignore_lease": True}} for key in self.some_keys(count)]
        return "Txn", nest(puts, self.rand)

    def compare_values(self):
        relation = self.rand.choice([{"result": "NOT_EQUAL", "value": b"x"}, {"result": "GREATER", "value": b""}])
        span = self.rand.choice([ALL, {"key": self.key(0), "range_end": self.key(80)}, {"key": self.key(0)}])
        inner = {"request_txn": {"compare": [{**span, "target": "VALUE", **relation}] * 20}}
        return "Txn", {"success": [inner, inner, {"request_delete_range": {"key": b"none"}}]}

    def sort_values(self):
        ranges = [{"request_range": {**ALL, "sort_target": "VALUE", "sort_order": "ASCEND", "limit": 1, "keys_only": True}}]
        return "Txn", nest(ranges * 20 + [{"request_delete_range": {"key": b"none"}}], self.rand)

    def roll_back(self):
        delete = {"request_delete_range": {"key": b"a", "range_end": b"b"}}
        return "Txn", nest([delete, {"request_range": ALL}], self.rand)

    def return_previous(self):
        return "Txn", nest([{"request_delete_range": {**ALL, "prev_kv": True}}], self.rand)

    def attack(self):
        attacks = [self.keep_values, self.compare_values, self.sort_values, self.roll_back, self.return_previous]
        for attack in self.rand.sample(attacks, len(attacks)):
            # Values are copied again and again, but the other attacks change nothing, and so must read little.
            if attack == self.keep_values:
                self.send([attack() for _ in range(300)])
            else:
                before = self.bytes_read()
                self.send([attack() for _ in range(12)])
                self.until_accepted("DeleteRange", {"key": b"none"})
                read = (self.bytes_read() - before) // MB
                require(read < 12 * 32 + 2 * self.cluster.disk, otherwise=f"12 requests of {attack.__name__} read {read} MiB")
            self.cluster.check()

    def bytes_read(self):
        return int(pathlib.Path(f"/proc/{self.cluster.processes[0].pid}/io").read_text().split()[1])

    def delete(self):
        """Deletes the data while puts are in flight. Returns the longest time until puts were accepted again."""
        halves = [("DeleteRange", {"key": b"a", "range_end": b"b"}), ("DeleteRange", ALL)]
        whole = ("LeaseRevoke", {"ID": LEASE}) if self.has_lease else ("DeleteRange", ALL)
        longest = 0
        for request in self.rand.choice([[whole], [halves[0], whole]]):
            began = time.monotonic()
            puts = [("Put", {"key": b"c", "value": bytes(300_000)})] * 8
            self.send(puts + [request] + puts)
            wait_until("the delete is applied", lambda: self.is_applied(request), 60)
            # Puts may pass for a moment before a member notices its tombstones.
            for _ in range(3):
                wait_until("puts work after a delete", lambda: self.cluster.check() or not self.send(puts[:1]), 60)
                longest = max(longest, time.monotonic() - began)
                time.sleep(0.3)
        return longest

    def is_applied(self, request):
        self.cluster.check()
        return all("not found" in error for error in self.send([request]))


class SmallCluster(EtcdCluster):
    def __init__(self, disk, memory, stack):
        super().__init__(threads=None)
        self.disk, self.memory = disk, memory
        for node in self.nodes:
            data = self.directory / str(node)
            data.mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={disk}m,mode=700", "none", data], check=True)
            stack.callback(subprocess.run, ["umount", "--lazy", data])

    def launch(self, node, *arguments):
        # A cgroup would also count the files of tmpfs.
        super().launch(node, *arguments, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_DATA, (self.memory * MB,) * 2))

    def events(self, name):
        return sum(len(re.findall(name, (self.directory / f"{node}.log").read_text())) for node in self.nodes)

    def check(self):
        require(self.running() == self.nodes, otherwise="a member has crashed")
        require(not self.events(r"raft\.machine\.halted"), otherwise="a member has halted")

    def term(self):
        return GRPCClient(self.addresses[self.leader()]).call("Status", {})["raftTerm"]

    def peak_memory(self):
        files = [pathlib.Path(f"/proc/{process.pid}/status").read_text() for process in self.processes.values()]
        return max(int(re.search(r"VmHWM:\s*(\d+)", text)[1]) for text in files) >> 10


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 20), help="chooses sizes and requests, but not timing")
    parser.add_argument("--rounds", type=int, default=2 * len(SHAPES))
    options = parser.parse_args()
    rand = random.Random(options.seed)
    disk, memory = rand.choice([256, 400, 640]), rand.choice([768, 1024, 2048])
    print(f"disks of {disk} MiB, {memory} MiB of memory; again: SEED={options.seed} Tests/EndToEnd/etcd/check.sh amplify", flush=True)
    # Every shape comes once on full disks, and once on disks that the attacks must fill.
    plans = rand.sample(list(itertools.product(SHAPES, [disk, disk // 3])), 2 * len(SHAPES))
    with contextlib.ExitStack() as stack:
        cluster = SmallCluster(disk, memory, stack)
        with cluster, stack:
            first_term = cluster.term()
            for shape, limit in itertools.islice(itertools.cycle(plans), options.rounds):
                data = Round(cluster, shape, rand)
                data.fill(limit * MB)
                require(data.count > 0, otherwise="the empty store accepts no puts")
                data.attack()
                print(f"ok: {data.count} keys with {shape}; puts work {data.delete():.1f} s after a delete", flush=True)
                # A leader that is lower on space than the others transfers leadership.
                transfers = cluster.events("this node is low on space")
                require(cluster.term() - first_term <= transfers, otherwise="the requests have caused an election")
            cluster.must("verify")
            print(f"ok: no halt, no election, {transfers} transfers, at most {cluster.peak_memory()} MiB resident")


main()
