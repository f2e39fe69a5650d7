#!/bin/bash
# Measures the figures of Documentation.docc/Performance.md on this host, and writes them into that page, its plot and
# the README's headlines. Builds first, and then takes about half an hour, in which nothing else should run.
#
# usage: scripts/measure-performance.sh DIRECTORY [PART...]
#
# DIRECTORY is on the disk to measure, and gets the raw results. By default all parts are measured. The tables of other
# parts, and of parts that fail, stay as they are.
#
#   embedded      an embedded node, beside etcd's Raft library; 2 minutes
#   modules       the storages and the transports; 3 minutes
#   comparison    writes, reads, watchers and failover, beside etcd; 6 minutes
#   tradeoffs     an idle cluster, and failover with equal timers, beside etcd; 5 minutes
#   steady        a million keys at a constant rate, beside etcd, in one run; 4 minutes
#   round-trips   SQL commits over a slow network, beside dqlite and PostgreSQL, in one run; 2 minutes
#   width         large requests at two sizes, beside plain SQLite and etcd; 10 minutes
#
#   RUNS       the number of runs for each median; by default 3
#   BINARIES   the directory of optimised raftd, raftctl and raft-bench of this commit, with the traits Etcd and SQLite;
#              by default they are built. Only embedded, modules and width need raft-bench
set -euo pipefail
all='embedded|modules|comparison|tradeoffs|steady|round-trips|width'
usage() { echo "usage: scripts/measure-performance.sh DIRECTORY [$all]..." >&2; exit 64; }
[ $# -ge 1 ] || usage
parts=("${@:2}")
[ $# -gt 1 ] || IFS="|" read -ra parts <<<"$all"
for part in "${parts[@]}"; do [[ $part =~ ^($all)$ ]] || usage; done
mkdir -p "$1"
results=$(cd "$1" && pwd)
[ -z "${BINARIES:-}" ] || BINARIES=$(cd "$BINARIES" && pwd)
cd "$(dirname "$0")/.."
file_system=$(df --output=fstype "$results" | tail -n 1)
if [ "$file_system" = tmpfs ]; then
    echo "measure-performance: $results is in memory: choose a directory on a disk" >&2
    exit 1
fi
command -v python3 >/dev/null || scripts/install-packages.sh python3 >&2
if [[ ${parts[*]} = *comparison* ]]; then
    python3 -c 'import matplotlib' 2>/dev/null || scripts/install-packages.sh python3-matplotlib >&2
fi

if [ -z "${BINARIES:-}" ]; then
    BINARIES=$PWD/.build/static/release
    scripts/install-dependencies.sh >&2
    for product in raftd raftctl raft-bench; do
        SWIFT_DETERMINISTIC_HASHING=1 swift build -c release --static-swift-stdlib --traits default,TLS,Etcd,SQLite \
            --scratch-path .build/static --product $product >&2
    done
fi
export TMPDIR=$results RUNS=${RUNS:-3} BINARIES

commit=$(git rev-parse --short=8 HEAD)
git diff --quiet HEAD -- Package.swift Sources Plugins Tools || commit+=" with changes"
processor=$(awk -F ': ' '/^model name/ { print $2; exit }' /proc/cpuinfo)
memory=$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)
run="$(date +%F), at commit $commit, with $(nproc) cores (${processor:-$(uname -m)}), $memory GiB of memory and $file_system"

measure() {
    local bench=("$BINARIES/raft-bench" --output json --runs "$RUNS") compare=(Tests/EndToEnd/etcd/compare.sh "$results")
    case $1 in
    embedded)
        scripts/build-etcd-raft.sh "$results/measure-etcd-raft" >"$results/embedded.peer" &&
            "${bench[@]}" --table standard --duration 2 --peer "$results/measure-etcd-raft" \
                --rows memory pipeline codable durable read >"$results/embedded.json"
        ;;
    modules) "${bench[@]}" --table modules >"$results/modules.json" ;;
    comparison) "${compare[@]}" --rounds "$RUNS" >/dev/null ;;
    tradeoffs) "${compare[@]}" --tradeoffs --rounds "$RUNS" >/dev/null ;;
    steady) "${compare[@]}" --steady --rounds 1 --seconds 30 >/dev/null ;;
    round-trips) Tests/EndToEnd/sqlite/measure-round-trips.py | grep '^|' >"$results/round-trips.md" ;;
    width) scripts/measure-width.py | tee "$results/width.md" >&2 ;;
    esac
}

failed=()
for part in "${parts[@]}"; do
    printf '%(%H:%M:%S)T  %s\n' -1 "$part" >&2
    if ! { measure "$part" && scripts/show-performance.py "$results" "$part" "$run"; }; then failed+=("$part"); fi
done
scripts/copy-headlines.py
if [ ${#failed[@]} -gt 0 ]; then
    echo "measure-performance: these parts have failed, and the page keeps their old tables: ${failed[*]}" >&2
    exit 1
fi
