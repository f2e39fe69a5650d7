#!/usr/bin/env python3
"""Draws results of raft-bench. Needs matplotlib (Debian: python3-matplotlib).

usage: scripts/plot-performance.py [--growth | --soak | --timeline] PICTURE [NAME=]RESULTS...

PICTURE is the file to write, such as writes.svg or writes.png. RESULTS is a file with lines of JSON from
`raft-bench --output json`.

Without an option, it draws throughput and latency against the number of clients. Each RESULTS is one curve, and a point
is the median of all runs with that number of clients, with a bar from the lowest to the highest. Lines that name a system,
as those of Tests/EndToEnd/etcd/compare.sh do, give one curve for each system.

--growth    draws the cost of a write against keys, size of values and nodes, from `raft-bench --table growth`
--soak      draws resources and latency over time with the faults marked, from `make soak`
--timeline  draws the latency over time with the snapshots marked, from `raft-bench --table large` or `--snapshots`.
            It has thousands of points, and each spike counts, so its PICTURE must be a PNG
"""
import json
import os
import sys
from pathlib import Path
from statistics import median

arguments = sys.argv[1:]
kind = arguments.pop(0) if arguments[:1] in (["--growth"], ["--soak"], ["--timeline"]) else None
if len(arguments) < 2 or arguments[0].startswith("--"):
    print(__doc__, file=sys.stderr)
    sys.exit(64)
if kind == "--timeline" and not arguments[0].endswith(".png"):
    sys.exit(f"plot-performance: a timeline has too many points for {arguments[0]}: name a file that ends in .png")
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
        elif "client" in run:
            load = {"writes": "Writes", "reads": "Linearizable reads"}[run["workload"]]
            figure.suptitle(f"{load} of 256 bytes through etcd's Go client, 3 nodes on one host, storage on disk")
    for axes, title in (throughput, "Operations per second"), (latency, "99th percentile of the latency in ms"):
        axes.set_title(title, fontsize="medium")
        axes.loglog()
        axes.set(xlabel="clients", xticks=sorted(counts))
        plain_numbers(axes)
    throughput.legend(frameon=False)
    figure.supxlabel("Points are medians. Bars reach from the lowest run to the highest.", fontsize="small")


def draw_growth(figure, files):
    labels = {"keys": "keys", "size": "size of a value", "nodes": "nodes"}
    rows = [row for row in labels if any(line["row"] == row for _, _, lines in files for line in lines)]
    figure.set_size_inches(9, 5)
    figure.suptitle("The cost of a write, with all nodes on one host")
    grid = figure.subplots(2, len(rows), sharex="col", squeeze=False)
    for column, row in zip(grid.T, rows):
        for axes, key, title in zip(column, ("ops_s", "cpu_us"), ("writes per second", "CPU time in µs")):
            for name, file, lines in files:
                points = sorted({line["details"][row]: line["details"][key] for line in lines if line["row"] == row}.items())
                axes.plot(*zip(*points), marker="o", label=name or Path(file).stem)
            axes.set(xscale="linear" if row == "nodes" else "log", yscale="log" if row == "size" else "linear")
            axes.set(xticks=[count for count, _ in points], ylabel=title if row == rows[0] else "")
            if row != "size":
                axes.set_ylim(0, axes.get_ylim()[1] * 1.05)
            plain_numbers(axes)
        if row == "size":
            column[1].xaxis.set_major_formatter(
                lambda size, _: f"{size / 2**20:g} MiB" if size >= 2**20 else f"{size / 1024:g} KiB" if size >= 1024 else f"{size:g} B")
        column[1].set_xlabel(labels[row])
        column[1].tick_params(axis="x", labelsize="small")
    if len(files) > 1:
        grid[0, 0].legend(frameon=False)


def draw_timelines(figure, files):
    # A row of a table has its numbers in "details", and those of a run to compare with begin with "small_".
    runs = {}
    for name, _, lines in files:
        for line in lines:
            timeline, numbers = line.get("timeline", {}), line.get("details", line)
            for prefix in "", "small_":
                if prefix + "time_s" in timeline:
                    series = {key: timeline[prefix + key] for key in timeline if prefix + key in timeline}
                    runs[numbers[prefix + "keys"], name] = numbers[prefix + "ops_s"], series
    figure.set_size_inches(9, 0.8 + 2 * len(runs))
    figure.suptitle("Latency in ms, for each 100 ms. A bar shows when a node finished a snapshot.")
    column = figure.subplots(len(runs), 1, sharey=True, squeeze=False)[:, 0]
    for axes, ((keys, name), (rate, series)) in zip(column, sorted(runs.items())):
        axes.set_title(f"{name + ': ' if name else ''}{keys:,.0f} keys, {rate:,.0f} writes per second", fontsize="medium")
        for key, label in ("p99_us", "99th percentile"), ("p50_us", "median"):
            axes.semilogy(series["time_s"], [time / 1000 for time in series[key]], linewidth=0.8, label=label)
        # Each node has a lane at the top. The edge keeps the shortest snapshots visible.
        for node, start, end in zip(series["snapshot_node"], series["snapshot_start_s"], series["snapshot_end_s"]):
            axes.axvspan(start, end, 1 - 0.05 * node, 1.04 - 0.05 * node, color="0.25", linewidth=0.8)
            axes.axvspan(start, end, color="0.5", alpha=0.12, linewidth=0)
        axes.set_xlim(left=0)
    lowest, highest = column[0].get_ylim()
    column[0].set_ylim(lowest, highest * (highest / lowest) ** 0.2)
    for axes in column:
        plain_numbers(axes)
    column[-1].set_xlabel("seconds")
    column[-1].legend(frameon=False, ncols=2, loc="upper right", bbox_to_anchor=(1, -0.15), borderaxespad=0)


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
    draw = {None: draw_clients, "--growth": draw_growth, "--soak": draw_soak, "--timeline": draw_timelines}[kind]
    draw(picture, [read(argument) for argument in arguments[1:]])
except (OSError, ValueError, LookupError) as error:
    sys.exit(f"plot-performance: {' '.join(arguments[1:])} has no results for this drawing: {error!r}")
picture.savefig(arguments[0], dpi=150, metadata={"Date": None})
