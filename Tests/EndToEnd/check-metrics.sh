#!/bin/bash
# Checks the metrics of a real cluster with promtool, the checker of Prometheus: their format, names and units, over HTTP
# and from raftctl. Also checks the table in the guide "Metrics".
#
# usage: Tests/EndToEnd/check-metrics.sh DIRECTORY-OF-PROGRAMS    the directory has raftd and raftctl
set -euo pipefail
programs=$(cd "${1:?usage: $0 DIRECTORY-OF-PROGRAMS}" && pwd)
cd "$(dirname "$0")/../.."
guide=Sources/RaftService/Documentation.docc/Metrics.md

command -v curl >/dev/null || scripts/install-packages.sh curl
# The package is only unpacked, because installing it would start a server.
PATH=$PATH:$PWD/.build/prometheus/usr/bin
command -v promtool >/dev/null || scripts/install-packages.sh --unpack .build/prometheus prometheus

directory=$(mktemp -d "${TMPDIR:-/tmp}/raft-metrics.XXXXXX")
processes=()
trap 'kill "${processes[@]}" 2>/dev/null || true; wait; rm -rf "$directory"' EXIT
trap 'exit 130' INT TERM

at() { "$programs/raftctl" --endpoint "unix:$directory/$1.client.sock" --timeout 30s "${@:2}"; }
status=0
# check WHAT FILE: checks the metrics in a file.
check() {
    if ! grep -q '^raft_' "$2"; then
        echo "$1: there are no metrics"
        status=1
    elif ! promtool check metrics <"$2" 2>&1 | sed "s|^|$1: |"; then
        status=1
    fi
}

for id in 1 2 3; do
    cat >"$directory/$id.yaml" <<YAML
node: { id: $id, data: $directory/$id }
transport: { listen: ["unix:$directory/$id.sock"] }
clients: { listen: ["unix:$directory/$id.client.sock"] }
metrics: { listen: ["unix:$directory/$id.metrics.sock"] }
members: ["1=unix:$directory/1.sock", "2=unix:$directory/2.sock", "3=unix:$directory/3.sock"]
bootstrap: true
tracing: { sink: stderr, level: error }
YAML
    "$programs/raftd" run --config "$directory/$id.yaml" &
    processes+=($!)
done

# Writes, reads of each kind and snapshots, so that the series with labels appear.
at 1 put key old >/dev/null
at 1 cas key old new >/dev/null
for id in 1 2 3; do
    for consistency in linearizable lease stale; do at "$id" get key --consistency "$consistency" >/dev/null; done
    at "$id" --no-follow compact-log >/dev/null
done

for id in 1 2 3; do
    curl --silent --show-error --fail --unix-socket "$directory/$id.metrics.sock" http://node/metrics >"$directory/$id.http"
    grep -q '^keyvalue_keys ' "$directory/$id.http" || { echo "node $id has no metrics of its state machine"; status=1; }
    check "node $id over HTTP" "$directory/$id.http"
    at "$id" metrics >"$directory/$id.raftctl"
    check "node $id from raftctl" "$directory/$id.raftctl"
done

# Some metrics appear only with TLS, or while a snapshot is sent. The table in the guide is generated, and has them all.
sed -nE 's/^\| `([a-z_]+)` \| (gauge|counter) \|.*/# HELP \1 From the table.\n# TYPE \1 \2\n\1 0/p' "$guide" >"$directory/table"
check "the table in $guide" "$directory/table"

[ $status != 0 ] || echo "promtool accepts $(grep -h '^# TYPE' "$directory"/*.http "$directory/table" | sort -u | wc -l) metrics"
exit $status
