#!/usr/bin/env python3
"""Runs three processes of the example Seats, kills leaders under load, and checks what guests and readers see.

- No reservation ends early, whether it was made through the leader or through a follower (rule K3).
- No reservation ends late, apart from the time without a leader (rule K4).
- A request that is retried with its idempotency key is applied once, and gets the first answer.
- Each reader gets every change once or a new plan, and ends with the right seating plan. One of them moves between the
  processes all the time, and resumes by Last-Event-ID.
- In each term one process reports, and SIGTERM ends each process without an error.
- The command of the systemd unit notifies systemd, and is not restarted after a mistyped setting.

Both times are measured from outside, from the moment when the reservation was sent. So the lateness includes the time
to make the reservation. The time without a leader runs from a kill to the first report of the next leader.
"""
import argparse
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time

sys.dont_write_bytecode = True
from lib.cluster import ROOT, Cluster, free_addresses, split

NODES = [1, 2, 3]
now = time.monotonic
failures = []


def start(function, *arguments):
    """Runs a function in a thread. An exception in it fails the check."""
    def run():
        try:
            function(*arguments)
        except Exception as error:
            failures.append(f"{function.__name__}: {error!r}")
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def wait_until(what, condition, seconds=30):
    end = now() + seconds
    while not condition():
        if now() > end:
            raise TimeoutError(f"waited {seconds} s until {what}")
        time.sleep(0.01)


class Seats(Cluster):
    def __init__(self, program, hold):
        super().__init__("seats", NODES)
        self.command = [program, "--hold", str(hold)]
        self.ports = {node: split(address)[1] for node, address in zip(NODES, free_addresses(28200))}
        self.terms = {}  # the node that has reported in each term, and the time of its first report
        self.connections = {}  # for each thread and node, because connecting would count as lateness
        self.outages = []  # the start and the end of each time without a leader

    def start(self, node):
        command = self.command + ["--port", str(self.ports[node])]
        self.launch(node, command, self.embedded_settings("SEATS_RAFT", node),
                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        start(self.read_log, node, self.processes[node].stdout)

    def read_log(self, node, lines):
        with open(f"{self.directory}/{node}.log", "a", buffering=1) as log:
            for line in lines:
                if report := re.search(r"report of term (\d+)", line):
                    if self.terms.setdefault(int(report[1]), (node, now()))[0] != node:
                        failures.append(f"two processes report in term {report[1]}")
                log.write(line)

    def term(self):
        return max(list(self.terms), default=0)

    def leader(self):
        return self.terms[self.term()][0]

    def connect(self, node, timeout=20):
        return http.client.HTTPConnection("127.0.0.1", self.ports[node], timeout=timeout)

    def plan(self, node):
        """Returns the seating plan; None if the process does not answer with it."""
        try:
            connection = self.connect(node)
            connection.request("GET", "/seats")
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None

    def put(self, node, path, key):
        """Returns the status, or None without a response, and the changes."""
        connection = self.connections.setdefault((threading.get_ident(), node), self.connect(node))
        try:
            connection.request("PUT", path, headers={"Idempotency-Key": key})
            response = connection.getresponse()
            body = response.read()
            return response.status, json.loads(body) if response.status == 200 else None
        except (OSError, http.client.HTTPException):
            connection.close()
            return None, None

    def kill_leader(self):
        term, node, killed = self.term(), self.leader(), now()
        self.kill(node)
        wait_until("another process leads", lambda: self.term() > term)
        self.outages.append((killed, self.terms[self.term()][1]))
        self.start(node)
        wait_until(f"process {node} answers again", lambda: self.plan(node))

    def time_without_leader(self, begin, end):
        return sum(max(0, min(end, last) - max(begin, first)) for first, last in self.outages)


class Guests:
    """Reserves seats, each for a guest with a new name, and pays for a few."""

    def __init__(self, cluster, hold):
        self.cluster, self.hold = cluster, hold
        self.names = (f"guest{number}" for number in itertools.count())
        self.lock = threading.Lock()
        self.sent = {}  # for each guest, the time of the request, and whether it went to a follower; None after a retry
        self.acknowledged = []  # the changes in the answers
        self.latencies = []
        self.retries = []  # the path of each attempt without an outcome
        self.is_done = False

    def put(self, node, path):
        """Retries a request with one key, on each process in turn, until it has an outcome."""
        sent, key = now(), str(random.getrandbits(64))
        for attempt in itertools.count():
            status, changes = self.cluster.put(NODES[(NODES.index(node) + attempt) % len(NODES)], path, key)
            if status not in (None, 503, 504) or now() - sent > 30:
                break
            self.retries.append(path)
            time.sleep(0.02)
        if status == 200:
            if not changes:
                failures.append(f"{path} was applied twice")
            self.acknowledged += changes
            self.latencies.append(now() - sent)
        elif status not in (404, 409):
            failures.append(f"{path}: status {status}")
        return status

    def run(self, node, pause):
        while not self.is_done:
            with self.lock:
                guest, seat = next(self.names), random.randint(1, 1000)
            self.sent[guest] = (now(), node != self.cluster.leader())
            path = f"/seats/{seat}/reservation/{guest}"
            status = self.put(node, path)
            if path in self.retries:
                self.sent[guest] = (self.sent[guest][0], None)
            if status == 200 and random.random() < 0.02:
                status = self.put(node, f"/seats/{seat}/payment/{guest}")
                if status == 404 and now() - self.sent[guest][0] < self.hold:
                    failures.append(f"{guest} could not pay, although there was time")
            time.sleep(random.uniform(0, 2 * pause))


class Reader:
    """Keeps a seating plan from the events, as a browser does. It reconnects with its last id.

    A reader with several nodes moves on to the next one after every few events.
    """

    def __init__(self, cluster, nodes):
        self.cluster, self.nodes = cluster, nodes
        self.name = "+".join(map(str, nodes))
        self.plan = None
        self.changes = []  # each change with the time of its arrival
        self.plans = 0
        self.resumptions = 0
        self.last_id = None

    def run(self):
        for node in itertools.cycle(self.nodes):
            with contextlib.suppress(OSError, http.client.HTTPException):
                self.read(node, random.randint(1, 10) if len(self.nodes) > 1 else None)
            time.sleep(0.02)

    def read(self, node, count):
        with contextlib.closing(self.cluster.connect(node, timeout=None)) as connection:
            connection.request("GET", "/changes", headers={"Last-Event-ID": self.last_id} if self.last_id else {})
            for number, event in enumerate(itertools.islice(events(connection.getresponse()), count)):
                if event.get("event") == "plan":
                    self.replace(json.loads(event["data"]))
                elif event.get("event") == "changes":
                    self.resumptions += number == 0
                    for change in json.loads(event["data"]):
                        self.apply(change)
                self.last_id = event["id"]

    def replace(self, plan):
        if self.plan and plan["lastChange"] < self.plan["lastChange"]:
            failures.append(f"reader {self.name}: a plan is older than the changes before it")
        self.plan = plan
        self.plans += 1

    def apply(self, change):
        self.changes.append((change, now()))
        if change["number"] != self.plan["lastChange"] + 1:
            failures.append(f"reader {self.name}: change {change['number']} follows {self.plan['lastChange']}")
        self.plan["reserved"].pop(str(change["seat"]), None)
        if change["kind"] != "expired":
            self.plan[change["kind"]][str(change["seat"])] = change["guest"]
        self.plan["lastChange"] = change["number"]


def events(lines):
    """Yields the fields of each complete server-sent event."""
    fields = {}
    for line in lines:
        if line == b"\n":
            yield fields
            fields = {}
        else:
            name, _, value = line.decode().rstrip("\n").partition(": ")
            fields[name] = value


def check_key(cluster):
    """Checks that a retry gets the first answer from another process, after the death of the first one."""
    node = cluster.leader()
    first = cluster.put(node, "/seats/1/reservation/first", "key")
    cluster.kill_leader()
    retry = cluster.put(cluster.leader(), "/seats/1/reservation/first", "key")
    if first[0] != 200 or retry != first:
        failures.append(f"a request got {first}, and its retry {retry}")
    if (status := cluster.put(cluster.leader(), "/seats/2/reservation/first", "key")[0]) != 422:
        failures.append(f"another request with the same key got status {status}")
    wait_until("the first reservation has ended", lambda: all((cluster.plan(each) or {}).get("reserved") == {} for each in NODES))


def check_unit(program):
    """Runs the command of the unit, with a socket in the place of systemd."""
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        text = (ROOT / "Examples/Servers/seats.service").read_text()
        text = text.replace("/usr/local/bin/Seats", os.path.abspath(program)).replace("/etc/seats", folder)
        unit, settings = pathlib.Path(folder, "seats.service"), pathlib.Path(folder, "raft.yaml")
        unit.write_text(text)
        if shutil.which("systemd-analyze"):
            ran = subprocess.run(["systemd-analyze", "verify", "--man=no", unit], capture_output=True, text=True)
            if ran.returncode or "seats.service" in ran.stderr:
                failures.append(f"the unit has errors: {ran.stderr}")

        def values(key):
            return " ".join(re.findall(f"(?m)^{key}=(.*)", text)).split()

        command = values("ExecStart") + ["--host", "127.0.0.1", "--port", str(split(next(free_addresses(28200)))[1])]
        variables = dict(value.split("=", 1) for value in values("Environment"))
        variables = os.environ | variables | {"NOTIFY_SOCKET": f"{folder}/notify", "WATCHDOG_USEC": "1000000"}
        systemd.bind(variables["NOTIFY_SOCKET"])
        systemd.settimeout(30)
        valid = f"node: {{ id: 1, data: {folder}/raft }}\nmembers: ['1=unix:{folder}/1.sock']\nbootstrap: true\n"

        settings.write_text(valid + "raft: { heartbeet: 50ms }\n")
        ran = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=30)
        if str(ran.returncode) not in values("RestartPreventExitStatus"):
            failures.append(f"systemd would restart a process with a mistyped setting: {ran}")

        settings.write_text(valid)
        with subprocess.Popen(command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                missing = {"READY=1", "WATCHDOG=1"}
                wait_until("systemd is notified",
                           lambda: missing.difference_update(systemd.recv(4096).decode().split()) or not missing)
            finally:
                process.kill()


def check_changes(cluster, guests, readers, options):
    changes = {}
    for change, arrival in sorted((pair for reader in readers for pair in reader.changes), key=lambda pair: pair[1]):
        if changes.setdefault(change["number"], (change, arrival))[0] != change:
            failures.append(f"readers disagree on change {change['number']}")
    for change in guests.acknowledged:
        if changes.get(change["number"], [None])[0] != change:
            failures.append(f"no reader has got the acknowledged change {change}")

    if guests.latencies:
        print(f"{len(guests.latencies)} writes, {len(guests.retries)} retries,"
              f" a median latency of {statistics.median(guests.latencies) * 1000:.1f} ms")
    for name, is_follower in [("the leader", False), ("a follower", True)]:
        ends = [(guests.sent[change["guest"]][0], arrival) for change, arrival in changes.values()
                if change["kind"] == "expired" and guests.sent[change["guest"]][1] == is_follower]
        if not ends:
            failures.append(f"no reservation through {name} has expired")
            continue
        shortest = min(end - sent for sent, end in ends) * 1000
        late = sorted((end - sent - cluster.time_without_leader(sent, end)) * 1000 - options.hold for sent, end in ends)
        print(f"through {name}: {len(ends)} reservations expired; the shortest lasted {shortest:.1f} of {options.hold} ms;"
              f" late beyond the time without a leader: median {statistics.median(late):.1f} ms, worst {late[-1]:.1f} ms")
        if shortest < options.hold:
            failures.append(f"a reservation through {name} ended {options.hold - shortest:.1f} ms early")
        if late[-1] > options.late:
            failures.append(f"a reservation through {name} ended more than {options.late} ms late")
    for reader in readers:
        print(f"reader {reader.name}: {len(reader.changes)} of {len(changes)} changes, {reader.plans} plans,"
              f" {reader.resumptions} resumptions")
    if readers[-1].resumptions <= readers[-1].plans:
        failures.append("the reader that moves between the processes got a plan more often than it resumed")


def run(cluster, options):
    wait_until("the cluster is formed", lambda: cluster.terms and all(map(cluster.plan, NODES)))
    check_key(cluster)
    guests = Guests(cluster, options.hold / 1000)
    readers = [Reader(cluster, [node]) for node in NODES] + [Reader(cluster, NODES)]
    for reader in readers:
        start(reader.run)
    wait_until("all readers have a plan", lambda: all(reader.plan for reader in readers))
    threads = [start(guests.run, node, 6 / options.rate) for node in NODES * 2]
    for _ in range(options.kills):
        time.sleep(guests.hold * random.uniform(1, 2))
        cluster.kill_leader()
    time.sleep(guests.hold)
    guests.is_done = True
    for thread in threads:
        thread.join()

    wait_until("all reservations have ended", lambda: (plan := cluster.plan(1)) and not plan["reserved"], guests.hold + 30)
    wait_until("all readers have the right plan", lambda: all(reader.plan == cluster.plan(1) for reader in readers))
    outages = ", ".join(f"{(last - first) * 1000:.0f}" for first, last in cluster.outages)
    print(f"{len(cluster.outages)} leaders killed, {len(cluster.terms)} leaders in all; without a leader for {outages or 0} ms")
    check_changes(cluster, guests, readers, options)
    # The readers are still connected.
    for node in NODES:
        if status := cluster.stop(node):
            failures.append(f"process {node} ended with status {status} after SIGTERM")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the path of Seats")
    parser.add_argument("--kills", type=int, default=10, help="the number of leaders to kill (10)")
    parser.add_argument("--hold", type=int, default=1000, help="the milliseconds for which a seat is reserved (1000)")
    parser.add_argument("--rate", type=int, default=200, help="the greatest number of reservations in a second (200)")
    parser.add_argument("--late", type=int, default=100, help="the milliseconds that a reservation may end late (100)")
    options = parser.parse_args()
    # A slow fsync would delay the expiry, and killed processes lose nothing on tmpfs.
    if os.path.isdir("/dev/shm") and shutil.disk_usage("/dev/shm").free > 1 << 30:
        tempfile.tempdir = "/dev/shm"
    with Seats(options.program, options.hold) as cluster:
        try:
            run(cluster, options)
            check_unit(options.program)
        except (TimeoutError, subprocess.TimeoutExpired) as error:
            failures.append(str(error))
        if failures:
            sys.exit("\n".join(f"FAILED: {failure}" for failure in failures[:20]))


main()
