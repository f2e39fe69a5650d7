#!/usr/bin/env python3
"""Runs the commands of the guides "Replicated SQL" and "Manage an SQL database". BINARIES is the directory of the programs."""
import contextlib
import os
import re
import sqlite3
import subprocess

from cluster import BINARIES, SQLCluster
from lib.checks import expect, require
from lib.guides import blocks

USING = "Plugins/SQLite/SQL/Documentation.docc/ReplicatedSQL.md"
MANAGING = "Documentation.docc/ManagingSQL.md"


class ImportedCluster(SQLCluster):
    """A cluster whose first node has restored 1,500 old sales and a new one, with the guide's command."""

    def __init__(self):
        super().__init__(restoring=True)
        with contextlib.closing(sqlite3.connect(self.directory / "app.db")) as database, database:
            database.execute("CREATE TABLE sale (day TEXT)")
            database.executemany("INSERT INTO sale VALUES (?)", [["2019-05-01"]] * 1500 + [["2021-05-01"]])

    def restore(self, settings):
        (self.directory / "node.yaml").symlink_to(settings)
        self.shell(blocks(USING, "Bringing a database")[0])

    def shell(self, commands):
        variables = {**os.environ, "PATH": f"{BINARIES}:{os.environ['PATH']}"}
        if self.nodes:
            variables["RAFTCTL_ENDPOINTS"] = ",".join(f"unix:{self.client_socket(node)}" for node in self.nodes)
        ran = subprocess.run(["bash", "-ec", commands], cwd=self.directory, env=variables, capture_output=True, text=True,
                             check=False)
        require(ran.returncode == 0, otherwise=commands, evidence=[ran.stdout, ran.stderr])
        return ran.stdout


with ImportedCluster() as cluster:
    session = blocks(USING, "From the command line", "console")[0]
    commands = re.findall(r"(?m)^\$ (.*)", session)
    expect("raftctl prints what the guide shows", "".join(f"$ {each}\n{cluster.shell(each)}" for each in commands), session)
    cluster.shell(blocks(USING, "Migrations and foreign keys")[0])
    expect("a migration copies all imported rows", cluster.rows("SELECT count(*) FROM new_sale"), [[1501]])
    cluster.must("sql", blocks(MANAGING, "Large writes and full disks", "sql")[0])
    expect("a batch deletes 1,000 rows", cluster.rows("SELECT count(*) FROM sale"), [[501]])
