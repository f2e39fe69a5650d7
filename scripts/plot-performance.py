#!/usr/bin/env python3
"""Draws results of raft-bench. Needs matplotlib (Debian: python3-matplotlib).

usage: scripts/plot-performance.py [--soak] PICTURE [NAME=]RESULTS...

PICTURE is the file to write, such as writes.svg or writes.png. RESULTS is a file with lines of JSON from
`raft-bench --output json`.

Without an option, it draws throughput and latency against the number of clients. Each RESULTS is one curve, and a point
is the median of all runs with that number of clients, with a bar from the lowest to the highest. Lines that name a system,
as those of Tests/EndToEnd/etcd/compare.sh do, give one curve for each system, and only their writes are drawn.

With --soak, it draws resources and latency over time with the faults marked, from `make soak`.
"""
import json
import os
import sys
from pathlib import Path
from statistics import median

arguments = sys.argv[1:]
is_soak = arguments[:1] == ["--soak"]
arguments = arguments[is_soak:]
if len(arguments) < 2 or arguments[0].startswith("--"):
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


def plain_numbers(axes):
    """Labels both axes without powers of ten."""
    axes.minorticks_off()
    if axes.get_yscale() == "log":
        lowest, highest = axes.get_ylim()
        axes.yaxis.set_major_locator(ticker.LogLocator(subs=(1, 2, 5) if highest / lowest < 300 else (1,)))
    for axis in axes.xaxis, axes.yaxis:
        axis.set_major_formatter("{x:,.10g}")
    axes.grid(axis="y", alpha=0.3)


def draw_clients(figure, files):
    figure.set_size_inches(9, 3.6)
    throughput, latency = figure.subplots(1, 2)
    counts = set()
    for name, file, runs in files:
        runs = [run for run in runs if "system" not in run or run["workload"] == "writes"]
        clients = sorted({run["clients"] for run in runs})
        for system in dict.fromkeys(run.get("system") for run in runs):
            curve = [run for run in runs if run.get("system") == system]
            for axes, key, unit in (throughput, "ops_s", 1), (latency, "p99_us", 1000):
                points = [[run[key] / unit for run in curve if run["clients"] == count] for count in clients]
                bars = [[abs(end(point) - median(point)) for point in points] for end in (min, max)]
                axes.errorbar(clients, list(map(median, points)), bars, marker="o", markersize=4, capsize=5,
                              label=name or system or Path(file).stem)
        counts.update(clients)
        if "read_ratio" in (run := runs[0]):
            load = {0: "Writes", 1: "Linearizable reads"}.get(run["read_ratio"], "Writes and reads")
            place = "in memory" if run["storage"] == "memory" else "on disk"
            figure.suptitle(f"{load} of {run['size']} bytes, {run['nodes']} nodes on one host, storage {place}")
        elif "system" in run:
            figure.suptitle("Writes of 256 bytes through etcd's Go client, 3 nodes on one host, storage on disk")
    for axes, title in (throughput, "Operations per second"), (latency, "99th percentile of the latency in ms"):
        axes.set_title(title, fontsize="medium")
        axes.loglog()
        axes.set(xlabel="clients", xticks=sorted(counts))
        plain_numbers(axes)
    throughput.legend(frameon=False)
    figure.supxlabel("Points are medians. Bars reach from the lowest run to the highest.", fontsize="small")


def draw_soak(figure, files):
    samples = files[0][2]
    titles = {"anonymous_mb": "Anonymous memory in MB", "descriptors": "File descriptors",
              "disk_mb": "Data directory in MB", "p99_ms": "99th percentile of updates in ms, for each 10 s"}
    figure.set_size_inches(9, 5.5)
    figure.suptitle("Three nodes under Kubernetes' load. A grey line is a kill, a red one a replaced member.")
    for axes, (key, title) in zip(figure.subplots(2, 2, sharex=True).flat, titles.items()):
        axes.plot([sample["minute"] for sample in samples], [sample[key] for sample in samples], linewidth=0.9)
        axes.set_title(title, fontsize="medium")
        axes.set(**{"yscale": "log"} if key == "p99_ms" else {"ylim": (0, axes.get_ylim()[1] * 1.1)})
        for sample in samples:
            if "fault" in sample:
                axes.axvline(sample["minute"], color="red" if sample["fault"] == "replace" else "0.8", linewidth=0.8, zorder=0)
        plain_numbers(axes)
    figure.supxlabel("minutes", fontsize="medium")


def read(argument):
    name, _, file = argument.rpartition("=")
    return name, file, [json.loads(line) for line in Path(file).read_text().splitlines()]


# Text stays text, and equal results give equal files.
rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "raft", "axes.spines.top": False, "axes.spines.right": False})
picture = Figure(layout="constrained")
try:
    draw = draw_soak if is_soak else draw_clients
    draw(picture, [read(argument) for argument in arguments[1:]])
except (OSError, ValueError, LookupError) as error:
    sys.exit(f"plot-performance: {' '.join(arguments[1:])} has no results for this drawing: {error!r}")
picture.savefig(arguments[0], dpi=150, metadata={"Date": None})
