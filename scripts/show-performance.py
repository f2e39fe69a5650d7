#!/usr/bin/env python3
"""Prints the results of measure-performance.sh as tables in Markdown, or renews the page Performance.

usage: scripts/show-performance.py DIRECTORY [PAGE]

DIRECTORY has the results. PAGE is Performance.md: its tables are replaced, and the drawings are copied beside it.
"""
import json
import pathlib
import re
import shutil
import sys
from statistics import median

results = pathlib.Path(sys.argv[1])
text = [(results / "system.txt").read_text()]


def read(name):
    return [json.loads(line) for line in (results / f"{name}.json").read_text().splitlines()]


def table(title, head, rows):
    lines = ["| " + " | ".join(row) + " |" for row in (head, *rows)]
    text.append("\n".join([f"### {title}", "", lines[0], "|" + "---|" * len(head), *lines[1:], ""]))


def throughput(lines):
    return median(line["ops_s"] for line in lines)


def spread(lines):
    """Returns the median, with the greatest difference of a run from it. U+00A0 is a space at which no line ends."""
    middle = throughput(lines)
    lowest = min(line["ops_s"] for line in lines)
    highest = max(line["ops_s"] for line in lines)
    if lowest == highest:
        return f"{middle:,.0f}"
    return f"{middle:,.0f} ±{max(highest - middle, middle - lowest) / middle * 100:.0f}\u00a0%"


def latency(lines, *keys):
    times = [median(line[key] for line in lines) / 1000 for key in keys or ("p50_us", "p99_us")]
    return " / ".join(f"{time:.2f}" if time < 10 else f"{time:,.0f}" for time in times)


for workload in "writes", "reads":
    own, etcd = read(workload), read(f"etcd-{workload}")
    rows = []
    for clients in sorted({line["clients"] for line in own}):
        ours, others = ([line for line in lines if line["clients"] == clients] for lines in (own, etcd))
        rows.append([
            f"{clients:,}", spread(ours), spread(others), f"{throughput(ours) / throughput(others):.1f}",
            latency(ours), latency(others), f"{median(line['ratio'] for line in ours) * 100:.0f} %",
        ])
    table(
        workload.capitalize(),
        ["clients", f"{workload}/s", etcd[0]["system"], "ratio", "latency in ms", "etcd", "of the limit"], rows)

half = read("half")
table(
    "Writes at half of the highest load", ["clients", "writes/s", "latency in ms: median / 99 % / 99.9 %"],
    [[f"{half[0]['clients']:,}", spread(half), latency(half, "p50_us", "p99_us", "p999_us")]])

default = throughput(read("default"))
table("Costs", ["64 clients", "writes/s", "relative", "latency in ms: median / 99 % / 99.9 %"], [
    [name, spread(lines), f"{throughput(lines) / default * 100:.0f} %", latency(lines, "p50_us", "p99_us", "p999_us")]
    for name, lines in (
        ("default settings", read("default")), ("without snapshots", read("no-snapshots")),
        ("TCP between the nodes", read("tcp")), ("TCP with TLS between the nodes", read("tls")),
        ("storage in memory", read("memory")))])

rows = []
for line in read("recoveries"):
    key, unit = ("ms", "ms") if "ms" in line else ("mb_s", "MB/s")
    rows.append([line["workload"], *(f"{line[kind + key]:,.0f} {unit}" for kind in ("", "lowest_", "highest_"))])
table("Recovery", ["", "median", "lowest", "highest"], rows)

limit = read("limit")[0]["limit"]
table("Parts of the limit", ["", "time"], [[name, f"{limit[key]:,.0f}\u00a0µs"] for name, key in (
    ("one sync of a small write, on three nodes at the same time", "fdatasync_us"),
    ("two syncs, one after the other, as LMDB needs without a write-ahead log", "paged_commit_us"),
    ("a round trip between two processes over a Unix socket", "peer_round_trip_polling_us"),
    ("waking a thread", "wake_up_us"))])

if len(sys.argv) == 2:
    print("\n".join(text))
else:
    page = pathlib.Path(sys.argv[2])
    start, end = "<!-- generated: measurements -->", "<!-- end -->"
    section = "\n".join([f"{start}\n", *text, end])
    page.write_text(re.sub(f"{start}.*?{end}", lambda _: section, page.read_text(), flags=re.DOTALL))
    for drawing in results.glob("performance-*.svg"):
        shutil.copy(drawing, page.parent)
