#!/usr/bin/env python3
"""Prints the results of measure-performance.sh or etcd/compare.sh as tables in Markdown, and renews the page Performance.

usage: scripts/show-performance.py DIRECTORY [PAGE]

DIRECTORY has the results. PAGE is Performance.md, which shows `embedded`, `chart`, `tradeoffs` and an excerpt of `comparison` and
`steady`: its tables are replaced, and so is the plot beside it, which the README shows too and which needs matplotlib. Without PAGE,
all results are printed in full. The files large.json and growth.json can also come
from `raft-bench --table large --save DIRECTORY/large.json`, and likewise for growth.
"""
import itertools
import json
import pathlib
import re
import subprocess
import sys
from statistics import median

results = pathlib.Path(sys.argv[1])
text = []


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


def compared(part, client, workload):
    """Yields each number of clients, with the runs of raftd and those of etcd."""
    lines = [line for line in read(part) if (line["client"], line["workload"]) == (client, workload)]
    for clients in sorted({line["clients"] for line in lines}):
        yield clients, *([line for line in lines if line["clients"] == clients and line["system"].startswith(system)]
                         for system in ("raftd", "etcd"))


def etcd_release(part):
    return next(line["system"] for line in read(part) if line["system"].startswith("etcd"))


def show_calls(part, client, workload):
    rows = []
    for clients, ours, others in compared(part, client, workload):
        if page and clients not in (1, 64, 1024):
            continue
        costs = [median(line["cpu_us"] for line in lines) for lines in (ours, others)]
        rows.append([
            f"{clients:,}", spread(ours), spread(others), f"{throughput(ours) / throughput(others):.1f}",
            latency(ours), latency(others), *(f"{cost:,.0f}" for cost in costs), f"{costs[0] / costs[1]:.2f}"])
    head = [f"{workload}/s", etcd_release(part), "ratio", "latency in ms", "etcd", "CPU time in µs", "etcd", "ratio"]
    name = "etcd's Go client" if client == "go" else client
    table(f"{workload.capitalize()} with {name}", ["clients", *head], rows)


def show_embedded():
    describe_host("embedded")
    text.append("### Calls in one process\n\n" + (results / "embedded.md").read_text())


def show_chart():
    describe_host("chart")
    show_calls("chart", "go", "writes")
    if page:
        plot = pathlib.Path(__file__).with_name("plot-performance.py")
        subprocess.run([plot, page.parent / "performance-writes.svg", results / "chart.json"], check=True)


def show_comparison():
    describe_host("comparison")
    for client, workload in [("go", "reads")] if page else itertools.product(("go", "h2load"), ("writes", "reads")):
        show_calls("comparison", client, workload)
    rows = []
    for workload, name in (("watchers", "one write to 1,000 watchers, until the last one has it"),
                           ("failover", "leader killed, until the next write succeeds, with default timers")):
        for _, *both in compared("comparison", "go", workload):
            ours, others = (median(line["p50_us"] for line in lines) for lines in both)
            rows.append([name, *(f"{latency(lines, 'p50_us')} ms" for lines in both), f"{ours / others:.2f}"])
    table("Watches and failover", ["", "raftd", etcd_release("comparison"), "ratio"], rows)


def show_tradeoffs():
    describe_host("tradeoffs")
    lines = read("tradeoffs")

    def both(key): return [[line[key] for line in lines if line["system"] == system and key in line] for system in ("raftd", "etcd")]

    def row(name, key):
        ours, others = map(median, both(key))
        return [name, number(ours), number(others), f"{ours / others:.2f}" if others else ""]

    table("Advantages and costs", ["", "raftd", f"etcd {both('version')[1][0]}", "ratio"], [
        row("CPU time of a put in µs, 1 client", "cpu_us_1"),
        row("CPU time of a put in µs, 64 clients", "cpu_us_64"),
        row("failover in ms, both with etcd's timers", "failover_ms"),
        ["puts sent during a failover that succeed without a retry",
         *(f"{sum(runs)} of {len(runs)}" for runs in both("first_succeeded")), ""],
        row("idle: bytes/s to the three disks", "idle_disk"),
        row("idle: bytes/s between the nodes", "idle_network"),
        *(row(f"round trips of a put of {size} KiB after a pause", f"trips_{size}") for size in (12, 64, 256))])


def show_costs():
    describe_host("costs")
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
    table("Calls", ["1,024 clients", "raftd", *(cell for other in others for cell in (other, "ratio"))], rows)

    # NIO only numbers its groups of threads. The gateway's is the last one.
    gateway = max(found[0] for key in runs("raftd", "reads")[0] if (found := re.search(r"NIO-ELT-\d+-", key)))
    kinds = {"gateway": gateway, "Raft": f"(?!{gateway})NIO-ELT", "state machine": "raft-machine",
             "storage and all others": "(?!NIO-ELT|raft-machine)"}
    table("Threads of the leader", ["CPU time in µs", *kinds], [
        [name + ", before" * (system == "before"),
         *(number(median(sum(threads(line, prefix)) for line in runs(system, load))) for prefix in kinds.values())]
        for name, load in (("a put", "puts"), ("a read", "reads"), ("an update of Kubernetes", "kubernetes"))
        for system in ("raftd", "before") if runs(system, load)])


def show_steady():
    describe_host("steady")
    for load, title in ("small", "10,000 keys of 4 KiB"), ("large", "A million keys of 1 KiB"):
        if page and load != "large":
            continue
        lines = [line for line in read("steady") if line["load"] == load]
        runs = {system: found for system in ("raftd", "before", "etcd")
                if (found := [line for line in lines if line["system"] == system])}
        rows = [["latency in ms: median / 99 % / 99.9 %", *(latency(run, "p50_us", "p99_us", "p999_us") for run in runs.values())]]
        for name, key in (("CPU time of a put in µs", "cpu_us"), ("anonymous memory of a node in MB", "anonymous_mb"),
                          ("seconds from a kill until the node answers", "restart_s"),
                          ("seconds until an empty node votes", "join_s")):
            rows.append([name, *(number(median(line[key] for line in run) if key in run[0] else None) for run in runs.values())])
        table(title, ["2,000 puts a second", *runs], rows)


def show_contention():
    describe_host("contention")
    lines = read("contention")
    etcd = next((line["system"] for line in lines if line["system"].startswith("etcd")), "etcd")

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
                     goal({"value": ours, "at_most": limit}) if limit else ""])
    table("Goals of reads", ["", "raftd", etcd, "goal"], rows)


def number(value):
    """Returns a number with two or three digits that count."""
    if value is None:
        return "not measured"
    return f"{value:,.0f}" if value >= 100 else f"{value:.{3 if value >= 10 else 2}g}"


def latest(name):
    """Returns the rows of a table of raft-bench. A row that was measured again replaces the earlier one."""
    return list({(line["row"], line["workload"]): line for line in read(name)}.values())


def describe_host(name):
    if (results / f"{name}.txt").exists():
        text.append((results / f"{name}.txt").read_text())


def measured(line):
    """Returns the value of a row. Failed operations are not part of it, so they are named."""
    errors = sum(count for key, count in line["details"].items() if key.endswith("errors"))
    return f"{number(line['value'])} {line['unit']}" + (f", and {errors:,} errors" if errors else "")


def goal(line):
    if "at_least" not in line and "at_most" not in line:
        return line.get("goal", "")
    if "at_least" in line:
        return f"at least {line['at_least']:g}" + ("" if line["value"] >= line["at_least"] else ": not reached")
    return f"at most {line['at_most']:g}" + ("" if line["value"] <= line["at_most"] else ": not reached")


def show_goals(name, title):
    describe_host(name)
    table(title, ["", "measured", "goal"], [[line["workload"], measured(line), goal(line)] for line in latest(name)])


def show_large():
    show_goals("large", "Goals")
    lines = latest("large")
    tails = [{key: line["details"][prefix + key] for key in line["details"] if prefix + key in line["details"]}
             for line in lines for prefix in ("", "small_") if prefix + "snapshots" in line["details"]]
    if tails:
        table("Tails", ["keys", "writes/s", "latency in ms: median / 99 % / 99.9 %", "steal time", "seconds",
                        "snapshots of each node"], [
            [f"{tail['keys']:,}", f"{tail['ops_s']:,.0f}", " / ".join(number(tail[f"p{rank}_ms"]) for rank in (50, 99, 999)),
             f"{tail['steal'] * 100:.0f} %", f"{tail['duration_s']:,.0f}", f"{tail['snapshots']}"]
            for tail in sorted(tails, key=lambda tail: tail["keys"])])


def show_growth():
    describe_host("growth")
    lines = latest("growth")
    head = ["clients", "writes/s", "latency in ms", "CPU time in µs", "bytes to disk", "leader's memory in MB"]
    for row, title, name in (("keys", "More keys", "keys"), ("size", "Larger values", "bytes"),
                             ("nodes", "More nodes", "nodes")):
        if runs := [line["details"] for line in lines if line["row"] == row]:
            table(title, [name, *head], [
                [f"{run[row]:,}", f"{run['clients']:,}", spread([{"ops_s": run[key]} for key in ("lowest", "ops_s", "highest")]),
                 f"{number(run['p50_ms'])} / {number(run['p99_ms'])}",
                 *(number(run[key]) for key in ("cpu_us", "disk_bytes", "leader_mb"))] for run in runs])


def show_measurements():
    describe_host("measurements")
    for workload in "writes", "reads":
        rows = []
        for clients in sorted({line["clients"] for line in read(workload)}):
            ours = [line for line in read(workload) if line["clients"] == clients]
            rows.append([f"{clients:,}", spread(ours), latency(ours)])
        table(workload.capitalize(), ["clients", f"{workload}/s", "latency in ms"], rows)

    default = throughput(read("default"))
    table("Costs", ["64 clients", "writes/s", "relative", "latency in ms"], [
        [name, spread(lines), f"{throughput(lines) / default * 100:.0f} %", latency(lines)]
        for name, lines in (
            ("default settings", read("default")), ("without snapshots", read("no-snapshots")),
            ("TCP between the nodes", read("tcp")), ("TCP with TLS between the nodes", read("tls")),
            ("storage in memory", read("memory")))])

    rows = []
    for line in read("recoveries"):
        key, unit = ("ms", "ms") if "ms" in line else ("mb_s", "MB/s")
        rows.append([line["workload"], *(f"{line[kind + key]:,.0f} {unit}" for kind in ("", "lowest_", "highest_"))])
    table("Recovery", ["", "median", "lowest", "highest"], rows)


page = pathlib.Path(sys.argv[2]) if len(sys.argv) > 2 else None
parts = [part for part in (("embedded", "embedded.md", show_embedded),
                           ("chart", "chart.json", show_chart),
                           ("comparison", "comparison.json", show_comparison),
                           ("tradeoffs", "tradeoffs.json", show_tradeoffs),
                           ("costs", "costs.json", show_costs),
                           ("steady", "steady.json", show_steady),
                           ("contention", "contention.json", show_contention),
                           ("measurements", "measurements.txt", show_measurements),
                           ("large", "large.json", show_large),
                           ("keyvalue", "keyvalue.json", lambda: show_goals("keyvalue", "Goals of the store")),
                           ("sql", "sql.json", lambda: show_goals("sql", "Goals of SQLite")),
                           ("growth", "growth.json", show_growth)) if (results / part[1]).exists()]
if not parts:
    sys.exit(f"show-performance: {results} has no results")
for name, _, show in parts:
    text.clear()
    show()
    if page:
        start, end = f"<!-- generated: {name} -->", "<!-- end -->"
        section = "\n".join([f"{start}\n", *text, end])
        page.write_text(re.sub(f"{start}.*?{end}", lambda _: section, page.read_text(), flags=re.DOTALL))
    print("\n".join(text))
