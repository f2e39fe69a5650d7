#!/usr/bin/env python3
"""Upgrades three processes of Tests/Support/MigratingService under load to a release with a migration.

Two faulty releases come first, and are taken back: one with a typo in its migration, and one that uses the new column too
early. In the end every member has every acknowledged write, and the states are equal.

usage: Tests/EndToEnd/sqlite/check-migration.py DIRECTORY    (with MigratingService and raftctl)
"""
import contextlib
import pathlib
import sqlite3
import sys

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))
from lib.cluster import Cluster, wait_until

NODES = [1, 2, 3]


class Services(Cluster):
    def start(self, node, release="first"):
        """Starts a node with a release, in place of the one that runs."""
        if node in self.processes:
            stop(node)
        with open(self.directory / f"{node}.out", "a") as out:
            self.launch(node, [self.programs / "MigratingService", release, str(node), self.directory], stdout=out)

    def client_socket(self, node):
        return f"{self.directory}/{node}.admin.sock"


def fail(message):
    sys.exit(f"{cluster.raftctl('status').stdout}\nFAILED: {message}")


def wait_for_status(*texts):
    def has_texts():
        status = cluster.raftctl("status").stdout
        if "has refused the command" in status:
            fail("the members have refused different commands")
        return all(text in status for text in texts)

    wait_until(f"the status had {texts}", has_texts)


def acknowledged(node):
    return (cluster.directory / f"{node}.out").read_text().split("\n")[:-1]


def wait_for_writes(node):
    count = len(acknowledged(node))
    wait_until(f"node {node} had acknowledged more writes", lambda: len(acknowledged(node)) > count + 50)


def stop(node):
    if cluster.stop(node):
        fail(f"node {node} did not end well at SIGTERM. {cluster.end_of_log(node)}")


def upgrade(release):
    for node in NODES:
        cluster.start(node, release)
        wait_for_writes(node)


def query(node, sql):
    with contextlib.closing(sqlite3.connect(f"file:{cluster.directory}/{node}.sqlite?mode=ro", uri=True)) as database:
        return [row[0] for row in database.execute(sql)]


with Services("migration-check", NODES, pathlib.Path(sys.argv[1]).resolve()) as cluster:
    wait_for_writes(1)

    upgrade("typo")
    wait_for_status("nodes 1, 2, 3: the cluster cannot use version 2", "no such table: autor")
    upgrade("first")
    wait_for_status("is healthy")
    print("a migration with a typo was not run, and the former release has returned")

    cluster.start(3, "forgetful")
    wait_for_status("the state machine of node 3 has halted", "has no column named stars")
    wait_for_writes(1)
    cluster.start(3, "second")
    wait_for_writes(3)
    if "different releases" not in cluster.must("verify"):
        fail("raftctl verify does not say that the releases differ")
    print("a release that used a column too early has halted, and its correction has caught up")

    upgrade("second")
    wait_for_status("state machine version 2", "1 row of book without a parent in author")
    for node in NODES:
        wait_for_writes(node)
    written = {name for node in NODES for name in acknowledged(node)}
    # Each member has applied these writes when it has its digest.
    cluster.must("verify")
    for node in NODES:
        lost = written - set(query(node, "SELECT name FROM author JOIN book ON book.author = author.id"))
        if lost or sorted(query(node, "SELECT DISTINCT stars FROM author")) != [0, 1]:
            fail(f"node {node} lacks {len(lost)} acknowledged writes, or has not migrated under load")
    for node in NODES:
        stop(node)
    print(f"a table was rebuilt during {len(written)} acknowledged writes: none is lost, and the states are equal")
