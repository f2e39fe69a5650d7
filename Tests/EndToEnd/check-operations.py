#!/usr/bin/env python3
"""Checks that the programs tell an operator the truth about everyday mistakes and faults.

usage: check-operations.py [PART]…

  ignored    edited settings without effect are logged once, with a command that has an effect
  check      `raftd check` and `raftd run` reject the same settings, with exit code 64, or 1 if `run` lacks a file
  scanner    probes of any port cause few lines, which name their sender, and hide no other sender
  restarts   the shipped alerts see a crash loop in the metrics of a node that answers every scrape; needs promtool
  raftctl    all commands reject an unknown member with exit code 4, and a snapshot has no made-up size

BINARIES is the directory of raftd and raftctl.
"""
import contextlib, json, os, re, shutil, signal, socket, subprocess, sys, urllib.request

sys.dont_write_bytecode = True
from lib.checks import check, expect
from lib.cluster import ROOT, Cluster, binaries, free_addresses, split, wait_until

ADDRESSES = free_addresses(23500)


class Single(Cluster):
    """A cluster of node 1, with further settings."""

    def __init__(self, settings={}):
        super().__init__("operations", nodes=[1], programs=binaries())
        self.settings = {"members": [self.member(1)], "raft.bootstrapDelay": "0s", **settings}

    def member(self, node):
        return f"{node}=unix:{self.directory}/{node}.peer"

    def start(self, node):
        self.launch_raftd(node, self.write_settings(node, self.settings))

    def form(self):
        self.start(1)
        self.must("bootstrap")
        self.must("put", "key", "value")

    def lines(self, text):
        return [line for line in (self.directory / "1.log").read_text(errors="replace").splitlines() if text in line]


def ignored():
    with Single() as cluster:
        expect("settings that match the cluster get no warning", cluster.lines("raft.settings.ignored"), [])
        cluster.settings |= {"members": [cluster.member(1), cluster.member(2)], "metrics.hosts": ["raft.example.org"]}
        cluster.write_settings(1, cluster.settings)
        cluster.processes[1].send_signal(signal.SIGHUP)
        reloaded, = wait_until("the node reloads", lambda: cluster.lines("raft.settings.reloaded"))
        check("a reload does not promise that a restart adds the node", "raftctl member add" in reloaded, reloaded)

        cluster.stop(1)
        cluster.start(1)
        cluster.start(2)
        command = f"raftctl member add {cluster.member(2)}"
        wait_until("the log names the command", lambda: cluster.lines(command))
        ran = cluster.raftctl("bootstrap", on=1)
        check("another bootstrap is rejected, and names it too", ran.returncode == 4 and command in ran.stderr, ran)
        cluster.must(*command.split()[1:], timeout=90)
        cluster.must("bootstrap", on=1)
        cluster.must("member", "remove", "2")
        expect("a bootstrap stays idempotent after a removal", cluster.raftctl("bootstrap", on=1).returncode, 0)
        reports = [line for line in cluster.lines("raft.settings.ignored") if command in line]
        expect("the members were reported once", len(reports), 1)
        expect("so was the other setting", len(cluster.lines("metrics.hosts: has no effect")), 1)


def check_and_run():
    port = split(next(ADDRESSES))[1]
    insecure = [f"{section}.allowInsecureTCP=true" for section in ("transport.unix", "clients", "metrics")]
    mistakes = [
        ([f"members=1=tcp:raft-1.example:{port}"], f"set it to [tcp:0.0.0.0:{port}]"),
        ([f"transport.listen=tcp:raft-1.example:{port}"], f"tcp:0.0.0.0:{port}"),
        ([f"clients.listen=tcp:raft-1.example:{port}"], f"tcp:0.0.0.0:{port}"),
        ([f"clients.listen=tcp:127.0.0.1:{port}", f"metrics.listen=tcp:0.0.0.0:{port}"], "overlaps with"),
        (["clients.advertise=" + ",".join(f"tcp:{'a' * 200}:{each}" for each in range(1, 30))], "limit of 4 KiB"),
        (["tracing.otlp.headersFile=/missing", "tracing.spans=otlp"], "not a readable file"),
        (["storage.module=memory"], "has the storage lmdb"),
        (["cluster=other"], 'belongs to node 1 of cluster "check"'),
        (["node.id=2", f"transport.listen=tcp:127.0.0.1:{port}"], 'belongs to node 1 of cluster "check"'),
    ]
    with Single() as cluster:
        def raftd(command, settings):
            options = [f"--set={setting}" for setting in insecure + settings]
            return subprocess.run([cluster.programs / "raftd", command, "--config", cluster.directory / "1.yaml", *options],
                                  capture_output=True, text=True, timeout=90)

        expect("check accepts the settings of a node that runs", raftd("check", []).returncode, 0)
        cluster.stop(1)
        copied = [f"node.mark={cluster.directory}/1.mark", "node.id=2", f"node.data={cluster.directory}/2"]
        mistakes.append(([*copied, f"transport.listen=tcp:127.0.0.1:{port}"], "a mark of its own"))
        for settings, words in mistakes:
            for command in "check", "run":
                ran = raftd(command, settings)
                # A missing file may only be late, so the service manager must retry.
                code = 1 if command == "run" and "/missing" in settings[0] else 64
                check(f"{command} rejects {settings[0][:60]}", ran.returncode == code and words in ran.stderr, ran.stderr[-500:])


def scanner():
    def probe(address, sender):
        with socket.create_connection(split(address), 90, (sender, 0)) as link, contextlib.suppress(ConnectionError):
            link.sendall(os.urandom(3) + b"\x7f" + bytes(96))  # A length above every limit.
            link.recv(4096)

    ports = {"raft.frame.rejected": next(ADDRESSES), "raft.client.rejected": next(ADDRESSES)}
    peer, client = ports.values()
    cluster = Single({"members": [f"1=tcp:{peer}"], "transport.unix.allowInsecureTCP": True})
    cluster.settings["clients"] = {"listen": [f"tcp:{client}", f"unix:{cluster.client_socket(1)}"], "allowInsecureTCP": True}
    with cluster:
        for event, address in ports.items():
            for _ in range(200):
                probe(address, "127.0.0.77")
            probe(address, "127.0.0.78")
            wait_until(f"{event} names the second sender", lambda: any("127.0.0.78" in line for line in cluster.lines(event)))
            lines = cluster.lines(event)[:-1]
            # The probes may fall into two minutes.
            check(f"200 probes cause few of {event}", 1 <= len(lines) <= 20, len(lines))
            check("each names the sender", all("127.0.0.77" in line for line in lines), lines)


def restarts():
    if not shutil.which("promtool"):
        # The package is only unpacked, because installing it would start a server.
        subprocess.run(["scripts/install-packages.sh", "--unpack", ".build/prometheus", "prometheus"], cwd=ROOT, check=True)
    promtool = shutil.which("promtool") or ROOT / ".build/prometheus/usr/bin/promtool"
    address = next(ADDRESSES)

    def scrape():
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{address}/metrics", timeout=30) as reply:
            return re.search(r"(?m)^process_start_time_seconds (\S+)", reply.read().decode())[1]

    def expect_alerts(what, samples, count):
        file = cluster.directory / "case.json"
        file.write_text(json.dumps({"rule_files": [str(ROOT / "packaging/prometheus/raftd.rules.yaml")], "tests": [{
            "interval": "1m",
            "input_series": [{"series": 'up{job="raftd"}', "values": f"1x{len(samples)}"},
                             {"series": 'process_start_time_seconds{job="raftd"}', "values": " ".join(samples)}],
            "promql_expr_test": [{"expr": 'count(ALERTS{alertstate="firing"}) or vector(0)', "eval_time": f"{len(samples)}m",
                                  "exp_samples": [{"labels": "{}", "value": count}]}]}]}))
        ran = subprocess.run([promtool, "test", "rules", file], capture_output=True, text=True)
        check(what, ran.returncode == 0, ran)

    with Single({"metrics.listen": [f"tcp:{address}"]}) as cluster:
        samples = [wait_until("the node answers", scrape) for _ in range(5)]
        expect_alerts("a node that keeps running fires no alert", samples, 0)
        for _ in range(3):
            cluster.kill(1)
            cluster.start(1)
            samples.append(wait_until("the node answers", scrape))
        expect_alerts("three crashes fire one", samples, 1)


def raftctl():
    with Single() as cluster:
        for command in ("member promote 9", "member demote 9", "member remove 9", "member change 1 9",
                        "member address 9=unix:/nowhere", "transfer-leader 9", "verify --keep 9"):
            expect(f"the exit code of {command}", cluster.raftctl(*command.split()).returncode, 4)
        text = cluster.must("snapshot")
        check("the snapshot of a state on disk has no size", "bytes" not in text, text)
        expect("nor has it one in JSON", json.loads(cluster.must("--output=json", "snapshot"))["bytes"], None)


PARTS = {"ignored": ignored, "check": check_and_run, "scanner": scanner, "restarts": restarts, "raftctl": raftctl}
for name in sys.argv[1:] or PARTS:
    if name not in PARTS:
        sys.exit(__doc__)
    PARTS[name]()
