#!/usr/bin/env python3
"""Measures the CPU time of large requests, at a usual size and at ten times that, beside plain SQLite or etcd.

usage: scripts/measure-width.py [ROW...]

Prints a table in Markdown, by default with all rows. A row that fails shows its error, and makes the exit status 1.
Each run has a new server with one member, and its files in TMPDIR. The CPU time is that of the server, and of the
command-line program or the driver if the row has one. It installs etcd, sqlite3 and the driver if they are missing.

  BINARIES   the directory of optimised raftd, raftctl and raft-bench, with the traits Etcd and SQLite;
             by default .build/release
  RUNS       the number of runs for each median; by default 3
  PORT       the servers listen on loopback, on free ports above this one; by default 27500
"""

import base64
import contextlib
import functools
import http.client
import importlib
import json
import os
import random
import resource
import shutil
import sqlite3
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1] / "Tests/EndToEnd"))
from lib.cluster import ROOT, Cluster, binaries, free_addresses, wait_until

BINARIES = binaries(".build/release")
ADDRESSES = free_addresses(27500)
TIMEOUT = 120  # For one request or command, in seconds.
KEY_PREFIX = b"/registry/pods/"
Statement = tuple[str, Sequence[int | str]]


class Failure(Exception):
    """An error or a wrong result of the measured system."""


def expect(found: int, wanted: int) -> None:
    if found != wanted:
        raise Failure(f"{found:,} rows instead of {wanted:,}")


@functools.cache
def etcd_program() -> str:
    script = '. "$0"; get_etcd sid; command -v etcd'
    return subprocess.check_output(["bash", "-c", script, ROOT / "Tests/EndToEnd/etcd/common.sh"], text=True).strip()


@functools.cache
def driver() -> Any:
    """Returns the working tree's Python driver. Its dependencies are installed into a virtual environment."""
    package, environment = ROOT / "Plugins/SQLite/Python", ROOT / ".build/width"
    if not any(environment.glob("lib/*/site-packages/swift_raft_sql*")):
        if subprocess.run([sys.executable, "-c", "import ensurepip"], capture_output=True, check=False).returncode:
            subprocess.run([ROOT / "scripts/install-packages.sh", "python3-venv"], stdout=sys.stderr, check=True)
        subprocess.run([sys.executable, "-m", "venv", "--clear", environment], check=True)
        pip = [str(environment / "bin/pip"), "--quiet", "--disable-pip-version-check"]
        subprocess.run([*pip, "install", "--editable", package], check=True)
    sys.path += map(str, [package, *environment.glob("lib/*/site-packages")])
    return importlib.import_module("swift_raft_sql")


# MARK: Systems


class System(Cluster):
    """A server or a library with new files, and the CPU time of its work."""

    may_crash = True  # The request fails then, and with it the row.
    name = "raftd"
    is_in_process = False  # Whether the work of this script counts, because it runs a library or a driver.
    seconds = 0.0

    def __init__(self) -> None:
        super().__init__("width", [1], BINARIES)
        self.address = next(ADDRESSES)
        self.http = http.client.HTTPConnection(self.address, timeout=TIMEOUT)

    def server_seconds(self) -> float:
        return sum(map(self.cpu_seconds, self.running()), 0.0)

    def total_seconds(self) -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        own = time.process_time() if self.is_in_process else 0
        return self.server_seconds() + commands.ru_utime + commands.ru_stime + own

    @contextlib.contextmanager
    def measured(self) -> Iterator[None]:
        """Measures the block, once the background work of the setup is complete."""

        def is_idle() -> bool:
            before = self.server_seconds()
            time.sleep(0.2)
            return self.server_seconds() - before < 0.01

        wait_until("the server is idle", is_idle, pause=0)
        start = self.total_seconds()
        yield
        self.seconds = self.total_seconds() - start

    def post(self, path: str, body: object) -> http.client.HTTPResponse:
        self.http.request("POST", path, json.dumps(body).encode())
        response = self.http.getresponse()
        if response.status != 200:
            raise Failure(f"status {response.status}: {response.read().decode()}")
        return response

    def start_raftd(self, module: str, gateway: str) -> None:
        settings = {
            "members": [f"1=unix:{self.directory}/peer"],
            "bootstrap": True,
            "raft.bootstrapDelay": "0s",
            "raft.scrubInterval": "0s",
            "machine.module": module,
            f"gateways.{gateway}": {"listen": [f"tcp:{self.address}"], "allowInsecureTCP": True},
        }
        self.launch_raftd(1, self.write_settings(1, settings))
        self.wait_until_healthy()

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            if not self.running():
                raise Failure(self.end_of_log(1).splitlines()[-1])
            with contextlib.closing(self.http), contextlib.suppress(OSError, http.client.HTTPException):
                self.http.request("GET", "/health")
                return self.http.getresponse().status == 200
            return False

        wait_until("the server is healthy", is_healthy, pause=0.05)

    def count_lines(self, *command: str | Path) -> int:
        """Runs a command, and returns the number of lines that it has printed."""
        with open(self.directory / "output", "w+b") as output:
            ran = subprocess.run(command, stdout=output, stderr=subprocess.PIPE, timeout=TIMEOUT, check=False)
            if ran.returncode:
                raise Failure(ran.stderr.decode())
            output.seek(0)
            return sum(1 for _ in output)


class KeyValue(System):
    """The key-value store, through the JSON form of etcd's API."""

    def start(self, node: int) -> None:
        self.start_raftd("keyvalue", "etcd")

    def list_by_revision(self) -> int:
        """Reads all keys and values through the system's own client, and returns their number."""
        return self.count_lines(BINARIES / "raft-bench", f"--list-by-revision=unix:{self.client_socket(1)}")


class Etcd(KeyValue):
    name = "etcd"

    def start(self, node: int) -> None:
        clients, peers = f"http://{self.address}", f"http://{next(ADDRESSES)}"
        urls = [f"--listen-client-urls={clients}", f"--advertise-client-urls={clients}", f"--listen-peer-urls={peers}"]
        self.launch(node, [etcd_program(), f"--data-dir={self.directory}/1", "--log-level=error", *urls])
        self.wait_until_healthy()

    def list_by_revision(self) -> int:
        options = [f"--endpoints={self.address}", f"--command-timeout={TIMEOUT}s", "--prefix", "--sort-by=MODIFY"]
        # A value may have any number of line breaks, so the keys are counted.
        self.count_lines(Path(etcd_program()).with_name("etcdctl"), "get", "", *options)
        return (self.directory / "output").read_bytes().count(KEY_PREFIX)


class SQL(System):
    """Replicated SQLite, through Hrana."""

    baton: str | None = None
    in_transaction = False

    def start(self, node: int) -> None:
        self.start_raftd("sql", "hrana")

    def pipeline(self, *requests: object) -> list[Any]:
        """Returns the result of each request, which may be an error."""
        closing = [] if self.in_transaction else [{"type": "close"}]
        reply = json.load(self.post("/v3/pipeline", {"baton": self.baton, "requests": [*requests, *closing]}))
        self.baton = reply["baton"]
        return list(reply["results"][: len(requests)])

    def request(self, **request: object) -> Any:
        (result,) = self.pipeline(request)
        if "error" in result:
            raise Failure(result["error"]["message"])
        return result["response"].get("result")

    def execute(self, sql: str) -> int:
        """Returns the number of rows of a statement."""
        return len(self.request(type="execute", stmt={"sql": sql})["rows"])

    def transaction(self, statements: Sequence[str]) -> None:
        """Runs statements in one transaction, with a request for each. It skips duplicates."""
        self.in_transaction = True
        for sql in "BEGIN", *statements:
            self.skip_duplicates([sql])
        self.in_transaction = False
        self.execute("COMMIT")

    def script(self, sql: str) -> None:
        self.request(type="sequence", sql=sql)

    def batch(self, statements: Sequence[Statement]) -> None:
        """Runs statements in one transaction, which the first error aborts."""
        steps: list[dict[str, object]] = [{"stmt": {"sql": "BEGIN"}}]
        for previous, (sql, values) in enumerate([*statements, ("COMMIT", ())]):
            args = [{"type": "integer" if isinstance(value, int) else "text", "value": str(value)} for value in values]
            steps.append({"stmt": {"sql": sql, "args": args}, "condition": {"type": "ok", "step": previous}})
        for error in filter(None, self.request(type="batch", batch={"steps": steps})["step_errors"]):
            raise Failure(error["message"])

    def skip_duplicates(self, statements: Sequence[str]) -> None:
        """Runs statements in order, also after one has violated a constraint."""
        for result in self.pipeline(*({"type": "execute", "stmt": {"sql": sql}} for sql in statements)):
            if "error" in result and "UNIQUE" not in result["error"]["message"]:
                raise Failure(result["error"]["message"])

    def stream(self, sql: str) -> int:
        """Returns the number of rows of a query, without holding them."""
        rows = 0
        for entry in map(json.loads, self.post("/v3/cursor", {"batch": {"steps": [{"stmt": {"sql": sql}}]}})):
            if "error" in entry:
                raise Failure(entry["error"]["message"])
            rows += entry.get("type") == "row"
        return rows

    def shell(self, sql: str) -> int:
        """Returns the number of rows that the command-line program prints for a query."""
        options = [f"--endpoint=unix:{self.client_socket(1)}", f"--timeout={TIMEOUT}s"]
        return self.count_lines(BINARIES / "raftctl", *options, "sql", sql) - 1

    def connect(self) -> Any:
        """Returns a connection of Python's DB-API."""
        self.is_in_process = True
        return driver().connect(f"http://{self.address}", request_timeout=TIMEOUT)


class SQLite(SQL):
    """Plain SQLite in this process, with a write-ahead log that each commit syncs."""

    name = "SQLite"
    is_in_process = True

    def start(self, node: int) -> None:
        if not shutil.which("sqlite3"):
            subprocess.run([ROOT / "scripts/install-packages.sh", "sqlite3"], stdout=sys.stderr, check=True)
        self.database = self.connect()
        self.database.isolation_level = None

    def execute(self, sql: str) -> int:
        return len(self.database.execute(sql).fetchall())

    def script(self, sql: str) -> None:
        self.database.executescript(sql)

    def batch(self, statements: Sequence[Statement]) -> None:
        for sql, values in [("BEGIN", ()), *statements, ("COMMIT", ())]:
            self.database.execute(sql, values)

    def skip_duplicates(self, statements: Sequence[str]) -> None:
        for sql in statements:
            with contextlib.suppress(sqlite3.IntegrityError):
                self.database.execute(sql)

    def stream(self, sql: str) -> int:
        return sum(1 for _ in self.database.execute(sql))

    def shell(self, sql: str) -> int:
        return self.count_lines("sqlite3", self.directory / "plain.db", sql)

    def connect(self) -> sqlite3.Connection:
        connection = sqlite3.connect(self.directory / "plain.db")
        connection.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON")
        return connection


# MARK: Workloads. They also count their rows, so that an incomplete one does not look fast.

SALES = "CREATE TABLE sale (id INTEGER PRIMARY KEY, amount INT, name TEXT UNIQUE, note TEXT)"
WORDS = "CREATE VIRTUAL TABLE word USING fts5 (text)"
INSERT, SELECT = "INSERT INTO sale VALUES (?, ?, ?, ?)", "SELECT * FROM sale"


def sales(count: int) -> list[tuple[int, int, str, str]]:
    return [(number, number % 1000, f"customer {number}", "x" * 60) for number in range(count)]


def insert_sales(first: int, end: int) -> str:
    numbers = f"WITH RECURSIVE n (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i + 1 < {end})"
    return f"{numbers} INSERT INTO sale SELECT i, i % 1000, 'customer ' || i, '{'x' * 60}' FROM n"


def fill_sales(system: SQL, size: int) -> None:
    system.execute(SALES)
    for first in range(0, size, 10_000):
        system.execute(insert_sales(first, min(size, first + 10_000)))


@contextlib.contextmanager
def inserting(system: SQL, size: int) -> Iterator[None]:
    """Measures a block that fills the empty table."""
    system.execute(SALES)
    with system.measured():
        yield
    expect(system.stream("SELECT id FROM sale"), size)


def create_tables(system: SQL, size: int) -> None:
    for number in range(size):
        columns = f"id INTEGER PRIMARY KEY, parent INT REFERENCES t{number // 4}, name TEXT NOT NULL, amount REAL"
        system.execute(f"CREATE TABLE t{number} ({columns})")
        system.execute(f"CREATE INDEX i{number} ON t{number} (parent)")


def cursor(system: SQL, size: int) -> None:
    fill_sales(system, size)
    with system.measured():
        expect(system.stream(SELECT), size)


def shell(system: SQL, size: int, first_name: str = "short") -> None:
    fill_sales(system, size)
    system.execute(f"UPDATE sale SET name = '{first_name}' WHERE id = 0")
    system.is_in_process = False
    with system.measured():
        expect(system.shell(SELECT), size)


def long_cell(system: SQL, size: int) -> None:
    shell(system, size, first_name="x" * 20 * size)


def fetch(system: SQL, size: int) -> None:
    fill_sales(system, size)
    with contextlib.closing(system.connect()) as connection, system.measured():
        expect(sum(1 for _ in connection.execute(SELECT)), size)


def execute_many(system: SQL, size: int) -> None:
    rows = list(sales(size))
    with contextlib.closing(system.connect()) as connection, inserting(system, size):
        connection.executemany(INSERT, rows)
        connection.commit()


def batch(system: SQL, size: int) -> None:
    statements = [(INSERT, row) for row in sales(size)]
    with inserting(system, size):
        system.batch(statements)


def script(system: SQL, size: int, query: str = "") -> None:
    text = "".join(f"INSERT INTO sale VALUES {row};\n" for row in sales(size))
    with inserting(system, size):
        system.script(f"BEGIN;\n{text}{query}COMMIT;")


def returning(system: SQL, size: int) -> None:
    with inserting(system, size):
        expect(system.execute(f"{insert_sales(0, size)} RETURNING *"), size)


def duplicates(system: SQL, size: int) -> None:
    system.execute(WORDS)
    statements = [f"INSERT INTO sale VALUES {row}" for row in sales(size) for _ in range(1 + row[0] % 2)]
    with inserting(system, size):
        system.skip_duplicates(["BEGIN IMMEDIATE", *statements, "COMMIT"])


def create(system: SQL, size: int) -> None:
    with system.measured():
        create_tables(system, size)


def drop(system: SQL, size: int) -> None:
    create_tables(system, size)
    with system.measured():
        for number in range(size - 10, size):
            system.execute(f"DROP TABLE t{number}")


def triggers(system: SQL, size: int) -> None:
    create_tables(system, size)
    system.execute(WORDS)
    system.execute(SALES)
    system.execute("CREATE TRIGGER search AFTER INSERT ON sale BEGIN INSERT INTO word VALUES (new.name); END")
    statements = [f"INSERT INTO sale VALUES {row}" for row in sales(size) for _ in range(2)]
    with system.measured():
        system.transaction(statements)
    expect(system.stream("SELECT text FROM word"), size)


def transactions(system: SQL, size: int) -> None:
    create_tables(system, size)
    system.execute(WORDS)
    with inserting(system, 100):
        for row in sales(100):
            system.transaction([f"{SELECT} WHERE id = 0", f"INSERT INTO sale VALUES {row}"])


def put_keys(system: KeyValue, size: int) -> None:
    generator = random.Random(1)
    pairs = [(KEY_PREFIX + b"%016x" % generator.getrandbits(64), generator.randbytes(512)) for _ in range(size)]
    puts = [{"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()} for key, value in pairs]
    puts += puts[: size // 4]  # These keys also have a history.
    for first in range(0, len(puts), 100):
        system.post("/v3/kv/txn", {"success": [{"request_put": put} for put in puts[first : first + 100]]}).read()


def hash_keys(system: KeyValue, size: int) -> None:
    put_keys(system, size)
    with system.measured():
        system.post("/v3/maintenance/hashkv", {}).read()


def sort_keys(system: KeyValue, size: int) -> None:
    put_keys(system, size)
    with system.measured():
        expect(system.list_by_revision(), size)


class Row(NamedTuple):
    text: str
    size: int
    workload: Callable[[Any, int], None]
    systems: tuple[type[System], type[System]] = (SQL, SQLite)


ROWS = {
    "cursor": Row("rows from `/v3/cursor`", 100_000, cursor),
    "raftctl": Row("rows from `raftctl sql`", 100_000, shell),
    "long-cell": Row("rows from `raftctl sql`, one of them long", 500, long_cell),
    "driver": Row("rows from the Python driver", 100_000, fetch),
    "executemany": Row("rows by `executemany`", 3_000, execute_many),
    "batch": Row("`INSERT`s in a batch", 2_000, batch),
    "script": Row("`INSERT`s in a script", 2_000, script),
    "script-query": Row("`INSERT`s and a query in a script", 2_000, functools.partial(script, query="SELECT 1;")),
    "returning": Row("rows with `RETURNING *`", 2_000, returning),
    "duplicates": Row("`INSERT`s with duplicates, beside FTS5", 1_500, duplicates),
    "create": Row("tables with an index, one by one", 50, create),
    "drop": Row("tables, of which ten are dropped", 75, drop),
    "triggers": Row("tables, and duplicates with an FTS5 trigger", 50, triggers),
    "transactions": Row("tables and FTS5, beside 100 transactions", 50, transactions),
    "hashkv": Row("keys in `HashKV`", 20_000, hash_keys, (KeyValue, Etcd)),
    "sorted": Row("keys by revision, through `RaftClient`", 20_000, sort_keys, (KeyValue, Etcd)),
}


# MARK: The table


def milliseconds(row: Row, kind: type[System], size: int) -> float:
    try:
        with kind() as system:
            row.workload(system, size)
            return float(system.seconds * 1000)
    except (Exception, SystemExit) as error:
        # The harness exits with a text after a timeout, and with a number after SIGTERM.
        if isinstance(error, SystemExit) and isinstance(error.code, int):
            raise
        raise Failure(f"{kind.name} at {size:,}: {' '.join(str(error).split())[:200]}") from error


def measure(row: Row, sizes: Sequence[int], runs: int) -> list[str]:
    """Returns the cells for raftd, its peer and their ratio. The systems alternate, so that noise affects both."""
    columns: list[list[str]] = [[], [], []]
    for size in sizes:
        samples = [[milliseconds(row, kind, size) for kind in row.systems] for _ in range(runs)]
        ours, theirs = map(statistics.median, zip(*samples, strict=True))
        for column, value in zip(columns, (ours, theirs, ours / theirs), strict=True):
            column.append(f"{value:,.0f}" if value >= 10 else f"{value:#.2g}")
    return [" / ".join(column) for column in columns]


def main() -> int:
    if unknown := [name for name in sys.argv[1:] if name not in ROWS]:
        sys.exit(f"measure-width: there is no row '{unknown[0]}': use {', '.join(ROWS)}")
    if not (runs := os.environ.get("RUNS", "3")).isdecimal() or int(runs) < 1:
        sys.exit(f"measure-width: RUNS is '{runs}', but must be a positive number")
    if missing := [name for name in ("raftd", "raftctl") if not (BINARIES / name).exists()]:
        sys.exit(f"measure-width: {BINARIES} has no {missing[0]}: run `make bench TABLE=width`, or set BINARIES")
    print("| workload | sizes | raftd in ms | peer in ms | ratio |\n|---|---|---|---|---|", flush=True)
    status = 0
    for row in (ROWS[name] for name in sys.argv[1:] or ROWS):
        sizes = row.size, 10 * row.size
        try:
            cells = measure(row, sizes, int(runs))
        except Failure as error:
            cells = [f"FAILED: {error}", "", ""]
            status = 1
        print(f"| {row.text} | {sizes[0]:,} / {sizes[1]:,} | {' | '.join(cells)} |", flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main())
