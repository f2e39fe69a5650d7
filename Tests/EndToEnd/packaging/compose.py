#!/usr/bin/env python3
"""Lets Compose read packaging/compose/compose.yaml, and runs three nodes as the result says. check.sh starts this."""
import json
import os
import re
import shutil
from pathlib import Path

from lib.checks import check
from lib.containers import BINARIES, GROUP, ROOT, USER, WORK, Container, attempt, eventually, make_network, run, running

make_network()
try:
    compose = ["docker", "compose"] if attempt("docker", "compose", "version").returncode == 0 else ["docker-compose"]
except FileNotFoundError:
    compose = ["docker-compose"]
services = json.loads(run(*compose, "--file", ROOT / "packaging/compose/compose.yaml", "config", "--format", "json"))["services"]
check("Compose accepts the file", len(services) == 3)
check("it builds the Dockerfile from the folder of the package",
      all(s["build"] == {"context": str(ROOT), "dockerfile": "packaging/Dockerfile"} for s in services.values()))
check("it publishes ports on loopback only", all(p["host_ip"] == "127.0.0.1" for s in services.values() for p in s["ports"]))


def up(name):
    mounts = []
    for volume in services[name]["volumes"]:
        source = volume["source"]
        if volume["type"] == "volume":
            # A new volume gets the owner and the mode of the folder in the image.
            source = WORK / source
            source.mkdir(0o700, exist_ok=True)
            os.chown(source, int(USER), int(GROUP))
        mounts.append((source, volume["target"], volume.get("read_only", False)))
    Container([name], services[name]["environment"], mounts)


def down(name):
    running[name].stop(grace=int(services[name]["stop_grace_period"].removesuffix("s")))


def health(name):
    return running[name].execute(*services[name]["healthcheck"]["test"][1:]).returncode


up("raft-1")
# This is the exit code of curl for an answer with an error.
eventually("a node alone answers that it is not healthy", lambda: health("raft-1") == 22)
up("raft-2")
up("raft-3")
eventually("three nodes are healthy", lambda: all(health(name) == 0 for name in services))
for name, container in running.items():
    container.raftctl("put", name, "inside")
    # This host does not know the name of the leader, so a follower must relay the request.
    endpoint = f"tcp:{container.address}:{services[name]['ports'][0]['target']}"
    check(f"raftctl works in {name}, and from outside through its port",
          run(f"{BINARIES}/raftctl", "--endpoint", endpoint, "--timeout", "60s", "get", name).strip() == "inside")
    port = next(port["target"] for port in services[name]["ports"] if port["published"] == "2379" + name[-1])
    check("etcdctl reads the same key", run("etcdctl", "--endpoints", f"{container.address}:{port}", "--command-timeout", "60s",
                                            "get", name, env={"PATH": os.environ["PATH"]}).split() == [name, "inside"])

leader = next(container for container in running.values() if container.leads())
down(leader.names[0])
check("a leader that is stopped transfers leadership", leader.has_transferred_leadership())
for name in list(running):
    down(name)
for name in services:
    up(name)
eventually("new containers with other addresses are healthy", lambda: all(health(name) == 0 for name in services))
check("they have the data", running["raft-2"].raftctl("get", "raft-1").strip() == "inside")

for name in list(running):
    down(name)
for service in services.values():
    for volume in service["volumes"]:
        if volume["type"] == "volume":
            shutil.rmtree(WORK / volume["source"])
        else:
            settings = WORK / "sql.yaml"
            settings.write_text(re.sub(r"(?m)^gateways:.*", "machine: { module: sql }", Path(volume["source"]).read_text()))
            settings.chmod(0o644)
            volume["source"] = settings
for name in services:
    up(name)
eventually("three nodes with the state machine sql are healthy", lambda: all(health(name) == 0 for name in services))
# The update, the index and the sort each need a temporary file, and only the volume can be written to.
sql = lambda *arguments: running["raft-1"].raftctl("sql", *arguments)
sql("CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) "
    "SELECT i AS a, printf('%1000d', i) AS b FROM n")
check("sql updates and indexes many rows", "30000 rows changed" in sql("UPDATE t SET a = a + 1; CREATE INDEX b ON t (b)"))
check("sql sorts many rows", "30001" in sql("SELECT max(a) FROM (SELECT max(a) AS a FROM t GROUP BY b || a)"))
eventually("all three are still healthy", lambda: all(health(name) == 0 for name in services))
