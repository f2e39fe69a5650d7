#!/bin/bash
# Runs a few seconds of the long end-to-end tests, so that CI notices when one no longer works (`make test-plugins`).
#
# usage: BINARIES=DIRECTORY Tests/EndToEnd/run-briefly.sh    the directory has raftd and raftctl, with the traits Etcd and SQLite
set -euo pipefail
cd "$(dirname "$0")/../.."
export BRIEF=1 BINARIES=${BINARIES:-.build-test/debug}

DURATION=4 Tests/EndToEnd/etcd/check.sh faults fuzz bursts
MACHINES=sql Tests/EndToEnd/check-archive.py exact=2
MACHINES=keyvalue Tests/EndToEnd/check-archive.py corruption=3 loss=1
MACHINES=sql Tests/EndToEnd/check-join.py steady=8
# The last release would have to be built, so this tests only the restarts.
OLD_BINARIES=$BINARIES Tests/EndToEnd/check-upgrade.py keyvalue
