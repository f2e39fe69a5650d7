#!/usr/bin/env python3
"""Draws throughput and latency against the number of clients. Needs matplotlib (Debian: python3-matplotlib).

usage: scripts/plot-performance.py PICTURE [NAME=]RESULTS...

PICTURE is the file to write, such as writes.svg or writes.png. Each RESULTS is one curve: a file with lines of JSON from
`raft-bench --output json`. A point is the median of all runs with that number of clients. Lines that name a system, as
those of scripts/etcd/compare.sh do, give one curve for each system.
"""
import json
import os
import sys
from pathlib import Path
from statistics import median

if len(sys.argv) < 3:
    print(__doc__, file=sys.stderr)
    sys.exit(64)
try:
    from matplotlib import rcParams, ticker
    from matplotlib.figure import Figure
except ImportError:
    # Debian's package is only for Debian's Python.
    if sys.executable != "/usr/bin/python3" and Path("/usr/lib/python3/dist-packages/matplotlib").exists():
        os.execv("/usr/bin/python3", ["/usr/bin/python3", *sys.argv])
    sys.exit(f"plot-performance: {sys.executable} has no matplotlib: install it, such as with pip install matplotlib")

# Text stays text, and equal results give equal files.
rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "raft", "axes.spines.top": False, "axes.spines.right": False})
figure = Figure(figsize=(9, 3.6), layout="constrained")
throughput, latency = figure.subplots(1, 2)
counts = set()
for argument in sys.argv[2:]:
    name, _, file = argument.rpartition("=")
    try:
        runs = [json.loads(line) for line in Path(file).read_text().splitlines()]
        clients = sorted({run["clients"] for run in runs})
        for system in dict.fromkeys(run.get("system") for run in runs):
            curve = [run for run in runs if run.get("system") == system]
            for axes, key, unit in (throughput, "ops_s", 1), (latency, "p99_us", 1000):
                values = [median(run[key] for run in curve if run["clients"] == count) / unit for count in clients]
                axes.loglog(clients, values, marker="o", label=name or system or Path(file).stem)
    except (OSError, ValueError, LookupError) as error:
        sys.exit(f"plot-performance: cannot read lines of JSON with clients, ops_s and p99_us from {file}: {error}")
    counts.update(clients)
    if "read_ratio" in (run := runs[0]):
        load = {0: "Writes", 1: "Linearizable reads"}.get(run["read_ratio"], "Writes and reads")
        place = "in memory" if run["storage"] == "memory" else "on disk"
        figure.suptitle(f"{load} of {run['size']} bytes, {run['nodes']} nodes on one host, storage {place}")
    elif "client" in run:
        load = {"writes": "Writes", "reads": "Linearizable reads"}[run["workload"]]
        figure.suptitle(f"{load} of 256 bytes through etcd's Go client, 3 nodes on one host, storage on disk")

for axes, title in (throughput, "Operations per second"), (latency, "99th percentile of the latency in ms"):
    axes.set_title(title, fontsize="medium")
    axes.set(xlabel="clients", xticks=sorted(counts))
    axes.minorticks_off()
    axes.yaxis.set_major_locator(ticker.LogLocator(subs=(1, 2, 5)))
    for axis in axes.xaxis, axes.yaxis:
        axis.set_major_formatter("{x:,.10g}")
    axes.grid(axis="y", alpha=0.3)
throughput.legend(frameon=False)
figure.savefig(sys.argv[1], metadata={"Date": None})
