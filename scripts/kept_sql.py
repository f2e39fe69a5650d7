"""The SQL commands that keep-formats.py logs, so that a later release notices if it changes their outcome."""
from collections.abc import Callable

SCHEMA = """
    CREATE TABLE applied (name, number DEFAULT (random()), token DEFAULT (hex(randomblob(12))), time DEFAULT CURRENT_TIMESTAMP);
    CREATE TABLE filler (value);
    CREATE TABLE indexed (value UNIQUE);
    CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE TABLE child (parent REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
    CREATE TABLE fact (name, value);
    INSERT INTO fact (rowid, name) VALUES (7, 'after a gap in the row ids')
"""

# These show the effects of all commands.
QUERIES = [
    "SELECT rowid, * FROM applied ORDER BY rowid",
    "SELECT rowid, name, quote(value) FROM fact ORDER BY rowid",
    "SELECT rowid, * FROM child ORDER BY rowid",
    "SELECT group_concat(name) FROM (SELECT name FROM sqlite_schema WHERE name NOT LIKE '%raft%' ORDER BY name)",
    "SELECT rowid, * FROM search('word') ORDER BY rowid",
]


def numbers(count: int) -> str:
    return f"WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count})"


def counting(count: int) -> str:
    return f"{numbers(count)} SELECT count(*) FROM n"


def rows(count: int) -> str:
    return f"{numbers(count)} INSERT INTO filler SELECT NULL FROM n"


def inserts(count: int) -> str:
    return "INSERT INTO filler VALUES (1);" * count


def dump(count: int) -> str:
    return f"BEGIN; {inserts(count)} COMMIT"


def blobs(size: int) -> str:
    """Returns statements that write `size` bytes, in values that are below the limit of one."""
    part = 3 << 20
    return "".join(f"UPDATE filler SET value = zeroblob({min(part, size - start)}) WHERE rowid = 1;" for start in range(0, size, part))


def tables(count: int) -> str:
    return "".join(f"CREATE TABLE t{count}_{number} (a);" for number in range(count))


def columns(count: int) -> str:
    return f"CREATE TABLE wide ({', '.join(f'c{number}' for number in range(count))}); DROP TABLE wide"


Limit = tuple[Callable[[int], str], int]

# Each limit has its command, and the largest size that is within it. A command over a budget is logged again with a
# larger one, and a command over any other limit is refused. The sizes are those of the present release.
LIMITS: dict[str, Limit] = {
    "steps": (counting, 14_704),
    "rows": (rows, 511),
    "rows, large budget": (rows, 8191),
    "index entries": (lambda count: f"{numbers(count)} INSERT INTO indexed SELECT {count} * 1000 + i FROM n", 255),
    "statements": (inserts, 511),
    "dump, large budget": (dump, 8191),
    "bytes": (blobs, 1_048_488),
    "bytes, large budget": (blobs, 16_777_074),
    "definitions": (tables, 63),
    "steps beside a definition": (lambda count: f"CREATE VIEW v{count} AS SELECT 1; {counting(count)}", 14_473),
    "result bytes": (lambda size: f"SELECT zeroblob({size})", 262_080),
    "result bytes, heavy": (lambda size: f"{'SELECT zeroblob(4000000);' * 4} SELECT zeroblob({size})", 776_956),
    "result count": (lambda count: "DELETE FROM parent WHERE 0;" * count, 16_383),
    "returned rows": (lambda count: f"{rows(count)} RETURNING value, zeroblob(600)", 425),
    "value bytes": (lambda size: f"SELECT length(zeroblob({size}))", 4 << 20),
    "pattern bytes": (lambda size: f"SELECT 'a' LIKE '{'a' * size}'", 500),
    "columns": (columns, 1999),
}

# The outputs of these commands are kept too, so none may exceed the budget.
RULES = {
    "random values": "SELECT random(), hex(randomblob(3)), hex(randomblob(20)), random()",
    "time": "SELECT datetime('now'), strftime('%f', 1800077221.5224843, 'unixepoch')",
    "infinity": "INSERT INTO fact VALUES ('infinity', 9e999), ('no number', 9e999 - 9e999) RETURNING quote(value)",
    "invalid text": "SELECT CAST(x'ff' AS TEXT)",
    "line ends": "INSERT INTO fact VALUES ('line ends', 'a\r\nb');\r\nSELECT hex('\r\n');\r\n",
    "counters": "INSERT INTO fact VALUES ('counters', changes() || ' ' || total_changes() || ' ' || last_insert_rowid())",
    "check without a violation": "PRAGMA foreign_key_check",
    "check of a violation": "INSERT INTO child VALUES (1); PRAGMA foreign_key_check; INSERT INTO parent VALUES (1)",
    "check as a table": "SELECT * FROM pragma_foreign_key_check",
    "keys as a table": "PRAGMA foreign_keys = OFF; SELECT * FROM pragma_foreign_keys",
    "tuning pragma": "PRAGMA journal_mode = DELETE; PRAGMA synchronous = OFF",
    "violation": "INSERT INTO child VALUES (2)",
    "or fail": "INSERT OR FAIL INTO indexed VALUES (1), (1)",
    "rounding function": "SELECT sin(1)",
    "local time": "SELECT datetime('now', 'localtime')",
    "savepoint": "SAVEPOINT a; RELEASE a",
    "largest row id": "INSERT INTO parent VALUES (9223372036854775807)",
    "definition of the sequences": "PRAGMA writable_schema=ON; CREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq); PRAGMA writable_schema=OFF",
    "byte order mark": "SELECT 1; \ufeffSELECT 2",
    "shell command": "\n.bail on\n",
}

# A virtual table changes how all later commands run, so these come last.
SEARCH = "CREATE VIRTUAL TABLE search USING fts5 (text)"
LIMITS_BESIDE_SEARCH: dict[str, Limit] = {
    "steps of statements beside FTS5": (lambda count: f"{inserts(100)} {counting(count)}", 14_651),
    "rows of FTS5": (lambda count: f"{numbers(count)} INSERT INTO search SELECT iif(i = 1, 'word', 'other') FROM n", 252),
}
RULES_BESIDE_SEARCH = {
    "counters beside FTS5": "INSERT INTO filler VALUES (1), (2); SELECT changes(), total_changes(); SELECT changes()",
    "hidden column": "SELECT search FROM search",
    "rank": "SELECT rank FROM search('word')",
}

# These exceed the budget, so only their effects are kept.
HEAVY = {
    "changes after a drop": "CREATE TABLE gone AS SELECT 1; INSERT INTO filler VALUES (1), (2); DROP TABLE gone;"
                            "INSERT INTO fact VALUES ('changes after a drop', changes())",
    "failure in the draft": "CREATE TABLE never AS SELECT 1; INSERT INTO child VALUES (3)",
}

# The statements of a connection, with an interactive transaction. It leaves an orphan, which `ORPHAN_RULES` then check.
TRANSACTION = [
    "PRAGMA foreign_keys = OFF",
    "BEGIN IMMEDIATE",
    "INSERT INTO applied (name) VALUES ('transaction') RETURNING number",
    "INSERT INTO child VALUES (4)",
    "INSERT INTO fact VALUES ('transaction', random() || ' ' || changes())",
    "COMMIT",
    "INSERT INTO fact VALUES ('connection', random() || ' ' || changes() || ' ' || last_insert_rowid())",
]
ORPHAN_RULES = {"check of an older violation": "PRAGMA foreign_key_check(child)"}

# This keeps the database small.
SUMMARY = """
    INSERT INTO fact SELECT 'filler', count(*) || ' ' || sum(length(value)) FROM filler;
    INSERT INTO fact SELECT 'indexed', count(*) || ' ' || sum(value) FROM indexed;
    DELETE FROM filler;
    DELETE FROM indexed
"""
