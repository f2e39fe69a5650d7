#!/usr/bin/env python3
"""Writes the README's headline figures from the tables of the page Performance.

usage: scripts/copy-headlines.py [--check]

With --check it changes nothing, and exits with 1 if the README has other figures than the page.
"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
PAGE, README = ROOT / "Documentation.docc/Performance.md", ROOT / "README.md"


def block(file: Path, name: str) -> re.Match[str]:
    found = re.search(rf"(?s)<!-- generated: {name}\b.*?-->(.*?)<!-- end -->", file.read_text())
    return found or sys.exit(f"{file}: add the lines <!-- generated: {name} --> and <!-- end -->, and run {sys.argv[0]}")


def figure(table: str, row: str, column: int) -> float:
    """Returns the number in a column, counted from 0, of the first row that begins with `row`."""
    for line in block(PAGE, table)[1].splitlines():
        if line.startswith(f"| {row}"):
            return float(line.split("|")[column + 1].split()[0].replace(",", ""))
    sys.exit(f"{PAGE}: the table '{table}' has no row '{row}'")


def rounded(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.10g}"


def headlines() -> str:
    one, many = (rounded(figure("embedded", f"LMDB and Unix sockets | {callers} |", 2)) for callers in (1, 64))
    alone, together = (figure("writes", f"{clients} |", 3) for clients in (1, 64))
    failover = figure("tradeoffs", "failover", 1) / figure("tradeoffs", "failover", 2)
    ours, postgres = (rounded(figure("round-trips", "`BEGIN`", column)) for column in (1, 3))
    return f"""

- An embedded cluster commits about {one} writes a second for one caller, and {many} for 64.
- Through etcd's API, `raftd` writes {alone:.1f} times as fast as etcd for one client, and {together:.1f} times for 64.
  With equal timers, a failover takes {failover:.1f} times as long.
- Interactive SQL transactions are far behind PostgreSQL's: {ours} commits per round trip between members, against {postgres}.

"""


if sys.argv[1:] not in ([], ["--check"]):
    sys.exit("usage: scripts/copy-headlines.py [--check]")
old, new = block(README, "headlines"), headlines()
if old[1] != new:
    if sys.argv[1:]:
        sys.exit(f"{README}: its headlines differ from {PAGE.name}: run scripts/copy-headlines.py")
    README.write_text(old.string[: old.start(1)] + new + old.string[old.end(1) :])
