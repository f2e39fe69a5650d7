#!/usr/bin/env python3
"""Runs random migrations, bulk updates, deletes and index builds on three nodes with small disks of different sizes.

Each statement must be applied, or be rejected with nothing changed. No member may halt, the states must be equal, and the
full database must shrink. Needs root, for its own mounts. SEED replays a run, and ROUNDS sets its length.

usage: check-small-disks.py [PART...]    by default, both

  serial      one statement at a time
  concurrent  many statements of 2,000 to 4,000 rows at once, on disks that are ample at first, until they are full.
              The disks take 6 GB of memory.
"""
import collections, concurrent.futures as futures, os, random, subprocess, sys, time

if os.environ.get("HAS_OWN_MOUNTS") != "1":
    os.execvpe("unshare", ["unshare", "--mount", sys.executable, *sys.argv], {**os.environ, "HAS_OWN_MOUNTS": "1"})

from clients import hrana
from cluster import ADDRESSES, SQLCluster, wait_until
from lib.checks import check

SEED = int(os.environ.get("SEED") or random.randrange(1 << 32))
ROUNDS = int(os.environ.get("ROUNDS", 100))
TABLES = "a", "b", "c"
COLUMNS = "id INTEGER PRIMARY KEY, k INT, body"
chance = random.Random(SEED)
outcomes = collections.Counter()


class SmallDisks(SQLCluster):
    may_crash = False
    unchanged = None  # The summary, if the last command was rejected.

    def __init__(self, *mebibytes):
        super().__init__()
        self.mebibytes = mebibytes
        self.gateways = {node: next(ADDRESSES) for node in (1, 2, 3)}

    def start(self, node):
        super().start(node, setting=f'gateways.hrana: {{ listen: ["tcp:{self.gateways[node]}"], allowInsecureTCP: true }}')

    def form(self):
        self.history = open(self.directory / "statements.log", "w")
        for node, size in zip((1, 2, 3), chance.sample(self.mebibytes, 3)):
            (self.directory / str(node)).mkdir()
            subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}m,mode=700", "none", self.directory / str(node)], check=True)
        super().form()

    def __exit__(self, *error):
        # A running node would stop by itself when its disk goes away.
        for node in self.running():
            self.kill(node)
        for node in 1, 2, 3:
            subprocess.run(["umount", "--lazy", self.directory / str(node)])
        super().__exit__(*error)

    def summary(self):
        """Returns values that every statement of this check changes, if it changes anything."""
        sums = ", ".join(f"(SELECT count(*) || ' ' || total(k) || ' ' || total(length(body)) FROM {table})" for table in TABLES)
        return wait_until("a query is answered", lambda: self.rows(f"SELECT {sums}, group_concat(sql) FROM sqlite_master"))

    def require_no_halt(self, sql):
        for node in self.nodes:
            if "machine.halted" in (self.directory / f"{node}.log").read_text(errors="replace"):
                sys.exit(f"FAILED: node {node} has halted at: {sql}\n{self.end_of_log(node)}")

    def write(self, sql):
        """Runs a command on any member, and returns whether it was applied."""
        before = self.unchanged or self.summary()
        self.unchanged = None
        node = chance.choice(self.nodes)
        # A client retries until its timeout while the cluster is low on space. So a write without an effect asks first.
        ran = None if sql.startswith(("DELETE", "DROP")) else self.raftctl("sql", "UPDATE a SET k = k WHERE 0", on=node, timeout=2)
        if not ran or "only commands that free space" not in ran.stderr:
            ran = self.raftctl("sql", sql, on=node, timeout=60)
        print(f"{sql[-90:]}: {ran.stderr.strip()[:130] or 'applied'}", file=self.history, flush=True)
        self.require_no_halt(sql)
        if ran.returncode == 0:
            outcomes["applied"] += 1
            return True
        # A draft names the space that it needs. Admission rejects a command while the disks are low on space.
        kind = "too large" if "database or disk is full" in ran.stderr else "low on space"
        if kind == "low on space" and not any(words in ran.stderr for words in ("low on space", "disk space")):
            sys.exit(f"FAILED: {sql}: {ran.stderr}")
        if self.summary() != before:
            sys.exit(f"FAILED: a rejected command has changed the database: {sql}: {ran.stderr}")
        self.unchanged = before
        outcomes[kind] += 1
        return False


def insert(table, rows, size, blob="randomblob"):
    return (f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) "
            f"INSERT INTO {table} (k, body) SELECT random() % 100000, {blob}({size}) FROM n")


def rebuild(table):
    """Returns a migration that needs twice the table's size at its peak, although the used pages do not grow."""
    return (f"CREATE TABLE new ({COLUMNS}); INSERT INTO new SELECT id, k, body FROM {table}; DROP TABLE {table}; "
            f"ALTER TABLE new RENAME TO {table}")


def statement(number):
    table, other = chance.sample(TABLES, 2)
    step, size = chance.choice((1, 2, 7, 50)), chance.choice((300, 900, 3000))
    index = f"{table}_{chance.randrange(2)}"
    return chance.choice([
        *[insert(table, (chance.choice((1, 4, 12, 40)) << 20) // (size + 100), size)] * 4,
        insert(table, chance.choice((1, 100)), size),
        f"INSERT INTO {table} (k, body) SELECT k, body FROM {other} WHERE id % {step} = 0 ORDER BY body",
        f"UPDATE {table} SET k = k + 1 WHERE id % {step} = 0",
        f"UPDATE {table} SET k = k + 1, body = randomblob({size}) WHERE id % {step} = 0",
        f"DELETE FROM {table} WHERE id % {step} = 0",
        f"CREATE INDEX IF NOT EXISTS {index} ON {table} ({chance.choice(('k', 'body', 'k, body'))})",
        f"DROP INDEX IF EXISTS {index}",
        f"ALTER TABLE {table} ADD COLUMN c{number} INT; UPDATE {table} SET c{number} = 1",
        rebuild(table),
    ])


def fill(cluster):
    """Inserts ever fewer rows until they are rejected. The last commands are within the small budget, and have no draft."""
    # That budget has 512 entries, and a row has one in its table and in up to two indexes.
    for rows in 8000, 2000, 400, 150:
        while cluster.write(insert(chance.choice(TABLES), rows, 1000)):
            pass
    status = cluster.raftctl("status").stdout
    check("the status names the smallest disk", "has outgrown the disk of node" in status, status)


def shrink(cluster):
    """Deletes all rows as the guide says: in parts, which get smaller while they do not fit."""
    for table in TABLES:
        rows = 1 << 15
        while cluster.rows(f"SELECT 1 FROM {table} LIMIT 1") != []:
            if not cluster.write(f"DELETE FROM {table} WHERE id IN (SELECT id FROM {table} LIMIT {rows})"):
                rows //= 4
                if not rows:
                    sys.exit("FAILED: not even one row of the full database can be deleted")


def serial(cluster):
    for table in TABLES:
        cluster.must("sql", insert(table, 12000, 1000), timeout=120)
    check("a rewrite that no disk can hold is rejected", not cluster.write("UPDATE a SET body = zeroblob(20000)"))
    # The table grows in small steps, so that one rebuild would fit if only its write-ahead log counted.
    while cluster.write(rebuild("a")) and cluster.write(insert("a", 3000, 1000)):
        pass
    for number in range(ROUNDS):
        cluster.write(statement(number))
        if number % 15 == 14:
            cluster.raftctl("transfer-leader", str(chance.choice(cluster.nodes)))
    check(f"no member has halted: {dict(outcomes)}", True)
    fill(cluster)
    cluster.must("verify", timeout=120)
    check("the members have equal states when the disks are full", True)
    shrink(cluster)
    # With an index on their body, the next rows would not fit the disks.
    cluster.must("sql", "DROP INDEX IF EXISTS a_0; DROP INDEX IF EXISTS a_1", timeout=60)
    # The file keeps its size, so each write must still fit the little space that is left for the write-ahead log.
    for _ in range(60):
        wait_until("writes resume", lambda: cluster.write(insert("a", 400, 1000)) or time.sleep(1))
    cluster.must("verify", timeout=120)
    check(f"the full database has shrunk, and takes writes again: {dict(outcomes)}", True)


def concurrent(cluster, clients=16):
    """Fills the disks with commands that exceed the small budget. While space is ample, they need no write lock."""
    deadline = time.monotonic() + 600
    results = []  # The outcome of each command, and the number of rows that it inserts.

    def write_until_full(client):
        stream, choices = hrana.Stream(cluster.gateways[client % 3 + 1]), random.Random(SEED + client)
        # The clients start one by one, because most commands of a burst would fall back to the write lock.
        wait_until("the earlier clients have written", lambda: len(results) >= 8 * (client - 1), 300)
        rejections = 0
        while rejections < 3:
            rows, is_insert = choices.randint(2000, 4000), choices.random() < 0.7
            # An update of scattered rows is the worst case for the write-ahead log: each row changes another page.
            sql = insert("a", rows, choices.choice((900, 3900, 3900)), "zeroblob") if is_insert else (
                f"WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) UPDATE a SET k = k + 1 "
                "WHERE id IN (SELECT abs(random() % (SELECT max(id) FROM a)) FROM n)")
            try:
                choices.choice((stream.execute, stream.batch))(sql)
                outcome = "applied"
            except hrana.Failure as error:
                outcome = error.code
                if any(words in str(error) for words in ("disk is full", "low on space", "disk space")):
                    rejections += is_insert
                elif outcome not in ("SQLITE_BUSY", "TRANSACTION_TIMEOUT", "OUTCOME_UNKNOWN"):
                    raise
                print(f"{sql[-90:]}: {error}", file=cluster.history, flush=True)
                time.sleep(0.5)
            results.append((outcome, rows * is_insert))
            cluster.require_no_halt(sql)
            if time.monotonic() > deadline:
                sys.exit("FAILED: the disks are not full after 10 minutes")

    with futures.ThreadPoolExecutor(clients) as threads:
        list(threads.map(write_until_full, range(clients)))
    cluster.must("verify", timeout=300)
    cluster.require_no_halt("the last commands")
    check(f"no member has halted, and the states are equal: {dict(collections.Counter(outcome for outcome, _ in results))}", True)
    (stored, size), = wait_until("a query is answered", lambda: cluster.rows("SELECT count(*), sum(length(body)) >> 20 FROM a"))
    applied, unknown = (sum(rows for outcome, rows in results if outcome == kind) for kind in ("applied", "OUTCOME_UNKNOWN"))
    check("acknowledged rows are stored, and rejected ones are not", applied <= stored <= applied + unknown, (applied, stored, unknown))
    check(f"the rows fill most of the smallest disk: {size} of {min(cluster.mebibytes)} MiB", size > min(cluster.mebibytes) / 2)


# Each part, and the sizes of its disks in MiB. Admission requires about 800 MiB for each command with the large budget.
PARTS = {"serial": (serial, (96, 128, 192)), "concurrent": (concurrent, (1792, 1920, 2048))}
print(f"replay with SEED={SEED} ROUNDS={ROUNDS} {' '.join(sys.argv)}", flush=True)
for name in sys.argv[1:] or PARTS:
    if name not in PARTS:
        sys.exit(__doc__)
    part, mebibytes = PARTS[name]
    with SmallDisks(*mebibytes) as cluster:
        wait_until("the cluster answers", lambda: cluster.rows("SELECT 1"))
        cluster.must("sql", "; ".join(f"CREATE TABLE {table} ({COLUMNS})" for table in TABLES))
        part(cluster)
