"""A few seconds of the parts that need neither root nor a download, so that CI notices when one no longer works.

With BRIEF=1 a script uses small sizes, and asserts nothing about time or elections.
"""
import os

import pytest

from lib.cluster import ROOT
from lib.parts import FOLDER, each

pytestmark = pytest.mark.brief
PROGRAMS = ROOT / (os.environ.get("BINARIES") or ".build-test/debug")
COMMANDS = {
    "etcd-model": ("etcd/check.sh", "model", {}),
    "etcd-edges": ("etcd/check.sh", "edges", {}),
    "etcd-faults": ("etcd/check.sh", "faults", dict(BRIEF=1, DURATION=4)),
    "etcd-fuzz": ("etcd/check.sh", "fuzz", dict(BRIEF=1, DURATION=4)),
    "etcd-bursts": ("etcd/check.sh", "bursts", dict(BRIEF=1)),
    "archive-undo": ("check-archive.py", "undo=600", {}),
    "archive-replay": ("check-archive.py", "replay", {}),
    "archive-exact": ("check-archive.py", "exact=2", dict(BRIEF=1, MACHINES="sql")),
    "archive-corruption": ("check-archive.py", "corruption=3", dict(BRIEF=1, MACHINES="keyvalue")),
    "archive-loss": ("check-archive.py", "loss=1", dict(BRIEF=1, MACHINES="keyvalue")),
    "operations-ignored": ("check-operations.py", "ignored", {}),
    "operations-check": ("check-operations.py", "check", {}),
    "operations-scanner": ("check-operations.py", "scanner", {}),
    "operations-raftctl": ("check-operations.py", "raftctl", {}),
    "sqlite-guides": ("sqlite/check-guides.py", "", {}),
    "join-steady": ("check-join.py", "steady=8", dict(BRIEF=1, MACHINES="sql")),
    # The last release would have to be built, so this tests only the restarts.
    "upgrade": ("check-upgrade.py", "keyvalue", dict(BRIEF=1, OLD_BINARIES=PROGRAMS)),
}


@each(COMMANDS)
def test_brief(run, need, part):
    assert (PROGRAMS / "raftd").exists(), "run `make test-all` first, or set BINARIES"
    need(sqlite3="sqlite3")
    script, arguments, variables = COMMANDS[part]
    run(FOLDER / script, *arguments.split(), BINARIES=PROGRAMS, **variables)
