#!/usr/bin/env python3
"""Prints results of measure-performance.sh or etcd/compare.sh as tables in Markdown, and renews the page Performance.

usage: scripts/show-performance.py DIRECTORY PART [RUN]

DIRECTORY has the results, and PART is a part of one of these scripts. RUN says when and where it was measured. With it, the
tables of this part replace those of the page. So does the plot of the part `comparison`, which needs matplotlib.
"""
import json
import pathlib
import re
import subprocess
import sys
from statistics import median

SCRIPTS = pathlib.Path(__file__).resolve().parent
PAGE = SCRIPTS.parent / "Documentation.docc/Performance.md"


def read(name):
    return [json.loads(line) for line in (results / f"{name}.json").read_text().splitlines()]


def table(head, rows):
    lines = ["| " + " | ".join(row) + " |" for row in (head, *rows)]
    return "\n".join([lines[0], "|" + "---|" * len(head), *lines[1:]])


def number(value):
    """Returns a number with two or three digits that count."""
    if value is None:
        return "not measured"
    return f"{value:,.0f}" if value >= 100 else f"{value:.{3 if value >= 10 else 2}g}"


def require_no_errors(lines):
    if any(line["errors"] for line in lines):
        sys.exit(f"show-performance: some calls of the part {part} have failed: see {results}/{part}.json")
    return lines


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


def compared(workload):
    """Yields each number of clients, with the runs of raftd and those of etcd."""
    lines = [line for line in read("comparison") if line["workload"] == workload]
    for clients in sorted({line["clients"] for line in lines}):
        yield clients, *([line for line in lines if line["clients"] == clients and line["system"].startswith(system)]
                         for system in ("raftd", "etcd"))


def etcd_release(lines):
    return next((line["system"] for line in lines if line["system"].startswith("etcd")), "etcd")


def show_embedded():
    peer = (results / "embedded.peer").read_text().strip()
    return table(["workload", "callers", "calls/s", f"× {peer}", "latency in µs", "CPU time in µs"], [
        [line["workload"], f"{line['clients']:,}", f"{line['ops_s']:,.0f} ±{line['deviation'] * 100:.0f}\u00a0%",
         f"{line['ratio']:.2f}" if line["ratio"] else "", f"{number(line['p50_us'])} / {number(line['p99_us'])}",
         number(line["cpu_us"])]
        for line in require_no_errors(read("embedded")) if not line["workload"].startswith("etcd")])


def show_modules():
    runs = {(line["storage"], line["transport"], line["clients"]): line for line in require_no_errors(read("modules"))}
    return table(["storage", "transport", "writes/s, 1 client", "writes/s, 64 clients", "CPU time in µs, 64 clients"], [
        [*key[:2], number(runs[(*key[:2], 1)]["ops_s"]), number(line["ops_s"]), f"{line['cpu_us']:,.0f}"]
        for key, line in runs.items() if key[2] == 64])


def show_calls(workload):
    rows = []
    for clients, ours, others in compared(workload):
        costs = [median(line["cpu_us"] for line in lines) for lines in (ours, others)]
        rows.append([
            f"{clients:,}", spread(ours), spread(others), f"{throughput(ours) / throughput(others):.1f}",
            latency(ours), latency(others), *(f"{cost:,.0f}" for cost in costs)])
    etcd = etcd_release(read("comparison"))
    return table(["clients", f"{workload}/s", etcd, "ratio", "latency in ms", "etcd", "CPU time in µs", "etcd"], rows)


def show_events():
    return table(["", "raftd", "etcd"], [
        [name, *(f"{latency(lines, 'p50_us')} ms" for lines in both)]
        for workload, name in (("watchers", "a write, until 1,000 watchers have it"),
                               ("failover", "leader killed, until a write succeeds, with default timers"))
        for _, *both in compared(workload)])


def show_tradeoffs():
    lines = read("tradeoffs")

    def both(key): return [[line[key] for line in lines if line["system"] == system and key in line] for system in ("raftd", "etcd")]
    def row(name, key, factor=1): return [name, *(number(median(runs) * factor) for runs in both(key))]

    return table(["", "raftd", f"etcd {both('version')[1][0]}"], [
        row("failover in ms, both with etcd's timers", "failover_ms"),
        ["puts during a failover that need no retry", *(f"{sum(runs)} of {len(runs)}" for runs in both("first_succeeded"))],
        row("idle: MB a day to each disk", "idle_disk", 86_400 / 3 / 1e6),
        row("idle: bytes/s between the nodes", "idle_network"),
        row("round trips of a put of 256 KiB after a pause", "round_trips")])


def show_steady():
    runs = {system: found for system in ("raftd", "before", "etcd")
            if (found := [line for line in read("steady") if line["system"] == system])}
    rows = [["latency in ms: median / 99 % / 99.9 %", *(latency(run, "p50_us", "p99_us", "p999_us") for run in runs.values())]]
    for name, key in (("CPU time of a put in µs", "cpu_us"), ("anonymous memory of a node in MB", "anonymous_mb"),
                      ("seconds from a kill until the node answers", "restart_s"),
                      ("seconds until an empty node votes", "join_s")):
        rows.append([name, *(number(median(line[key] for line in run) if key in run[0] else None) for run in runs.values())])
    return table(["", *runs], rows)


def show_costs():
    lines = read("costs")
    others = [system for system in ("before", "etcd") if any(line["system"] == system for line in lines)]

    def runs(system, load): return [line for line in lines if (line["system"], line["load"]) == (system, load)]
    def middle(key, *run): return median(line[key] for line in runs(*run))
    def threads(line, prefix): return [cost for key, cost in line.items() if re.match(rf"thread \d+ {prefix}", key)]

    rows = []
    for name, load, key in (("CPU time of a put in µs", "puts", "cpu_us"), ("CPU time of a read in µs", "reads", "cpu_us"),
                            ("puts/s", "puts", "ops_s"), ("reads/s", "reads", "ops_s"),
                            ("puts/s with etcd's Go client", "go", "ops_s"), ("Kubernetes: updates/s", "kubernetes", "ops_s"),
                            ("Kubernetes: CPU time of an update in µs", "kubernetes", "cpu_us"),
                            ("Kubernetes: ms until the watchers have caught up", "kubernetes", "lag_ms")):
        ours, *theirs = (middle(key, system, load) for system in ("raftd", *others))
        rows.append([name, number(ours), *(cell for other in theirs for cell in (number(other), f"{ours / other:.2f}" if other else ""))])
    calls = table(["1,024 clients", "raftd", *(cell for other in others for cell in (other, "ratio"))], rows)

    # NIO only numbers its groups of threads. The gateway's is the last one.
    gateway = max(found[0] for key in runs("raftd", "reads")[0] if (found := re.search(r"NIO-ELT-\d+-", key)))
    kinds = {"gateway": gateway, "Raft": f"(?!{gateway})NIO-ELT", "state machine": "raft-machine",
             "storage and all others": "(?!NIO-ELT|raft-machine)"}
    return calls + "\n\n" + table(["CPU time of the leader in µs", *kinds], [
        [name + ", before" * (system == "before"),
         *(number(median(sum(threads(line, prefix)) for line in runs(system, load))) for prefix in kinds.values())]
        for name, load in (("a put", "puts"), ("a read", "reads"), ("an update of Kubernetes", "kubernetes"))
        for system in ("raftd", "before") if runs(system, load)])


def show_contention():
    lines = read("contention")

    def cell(workload, system):
        runs = [line for line in lines if line["workload"] == workload and line["system"].startswith(system)]
        if not runs:
            return ""
        value, unit = median(run["value"] for run in runs), runs[0]["unit"]
        if unit != "×":
            return f"{value:.2f}"
        return f"{number(value)} × ({' / '.join(number(median(run[key] for run in runs)) for key in ('of', 'against'))})"

    rows = []
    for workload, limit in {line["workload"]: line["at_most"] for line in lines}.items():
        ours = median(line["value"] for line in lines if (line["workload"], line["system"]) == (workload, "raftd"))
        rows.append([workload, cell(workload, "raftd"), cell(workload, "etcd"),
                     f"at most {limit:g}{': not reached' * (ours > limit)}" if limit else ""])
    return table(["", "raftd", etcd_release(lines), "goal"], rows)


def replace_block(page, name, mark, text):
    page, count = re.subn(rf"(?s)<!-- generated: {name}\b.*?<!-- end -->",
                          lambda _: f"<!-- generated: {mark} -->\n\n{text}\n\n<!-- end -->", page)
    if count != 1:
        sys.exit(f"show-performance: {PAGE} must have one block '{name}'")
    return page


def describe_runs(page):
    """Returns the origin of the page's tables. The mark of each table says when and where it was measured."""
    runs = {}
    for name, run in re.findall(r"<!-- generated: ([\w-]+); (.*?) -->", page):
        runs.setdefault(run, []).append(name.replace("-", " "))
    if len(runs) == 1:
        return f"All figures were measured on {next(iter(runs))}."
    return "\n".join(["The tables come from different runs:", "", *(f"- {', '.join(names)}: {run}" for run, names in runs.items())])


# The tables of each part, by the names of their blocks on the page.
PARTS = {
    "embedded": {"embedded": show_embedded},
    "modules": {"modules": show_modules},
    "comparison": {"writes": lambda: show_calls("writes"), "reads": lambda: show_calls("reads"), "watchers": show_events},
    "tradeoffs": {"tradeoffs": show_tradeoffs},
    "steady": {"steady": show_steady},
    "round-trips": {"round-trips": lambda: (results / "round-trips.md").read_text().strip()},
    "width": {"width": lambda: (results / "width.md").read_text().strip()},
    "costs": {"costs": show_costs},
    "contention": {"contention": show_contention},
}

if len(sys.argv) not in (3, 4) or sys.argv[2] not in PARTS:
    sys.exit(f"usage: scripts/show-performance.py DIRECTORY {'|'.join(PARTS)} [RUN]")
results, part = pathlib.Path(sys.argv[1]), sys.argv[2]
try:
    tables = {name: show() for name, show in PARTS[part].items()}
except FileNotFoundError as error:
    sys.exit(f"show-performance: {error.filename} is missing")
print("\n\n".join(tables.values()))
if len(sys.argv) == 4:
    page = PAGE.read_text()
    for name, text in tables.items():
        page = replace_block(page, name, f"{name}; {sys.argv[3]}", text)
    if part == "comparison":
        subprocess.run([SCRIPTS / "plot-performance.py", PAGE.with_name("performance-writes.svg"), results / "comparison.json"], check=True)
    PAGE.write_text(replace_block(page, "runs", "runs", describe_runs(page)))
