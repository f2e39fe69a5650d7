#!/bin/bash
# Measures what the page Performance shows, beside etcd, on this host. Builds first, and then takes about 16 minutes, in
# which nothing else should run.
#
# usage: scripts/measure-performance.sh DIRECTORY    on the disk to measure
#
# Prints tables in Markdown. The directory then has all results as lines of JSON. To renew the page and its drawings
# with them: scripts/show-performance.py DIRECTORY Sources/RaftDaemon/Documentation.docc/Performance.md
#
#   RUNS       the number of runs for each median; by default 5
#   BINARIES   the directory of raftd, with the traits TLS and Etcd, and raft-bench; by default they are built as for `make install`
set -euo pipefail
[ $# = 1 ] || { echo "usage: scripts/measure-performance.sh DIRECTORY" >&2; exit 64; }
mkdir -p "$1"
results=$(cd "$1" && pwd)
export TMPDIR=$results RUNS=${RUNS:-5} DURATION=2
cd "$(dirname "$0")/.."
file_system=$(df --output=fstype "$results" | tail -n 1)
if [ "$file_system" = tmpfs ]; then
    echo "measure-performance: $results is in memory: choose a directory on a disk" >&2
    exit 1
fi
for program in openssl python3; do command -v $program >/dev/null || scripts/install-packages.sh $program >&2; done
python3 -c 'import matplotlib' 2>/dev/null || scripts/install-packages.sh python3-matplotlib >&2

binaries=${BINARIES:-.build/static/release}
if [ -z "${BINARIES:-}" ]; then
    scripts/install-dependencies.sh >&2
    for product in raftd raft-bench; do
        swift build -c release --static-swift-stdlib --traits default,TLS,Etcd --scratch-path .build/static \
            --product $product >&2
    done
fi
version=$("$binaries/raftd" --version)
rm -rf "$results"/*.json "$results/certificates"
scripts/make-certificates.sh --cluster bench --directory "$results/certificates" >/dev/null

# Three processes with default settings, and values of 256 bytes. An option in the arguments replaces one from here.
bench() {
    "$binaries/raft-bench" --level processes --storage lmdb --transport unix --size 256 --duration $DURATION \
        --output json "$@"
}
recover() { "$binaries/raft-bench" --output json --scenario "$@"; }
say() { printf '%(%H:%M:%S)T  %s\n' -1 "$*" >&2; }

say "the comparison with etcd"
BINARIES=$binaries scripts/etcd/compare.sh "$results" --rounds "$RUNS"

say "the parts of the limit"
bench >"$results/limit.json"
declare -A read_ratio=([writes]=0 [reads]=1)
for workload in writes reads; do
    say "$workload"
    for clients in 1 4 16 64 256 1024; do
        for _ in $(seq "$RUNS"); do bench --read-ratio "${read_ratio[$workload]}" --clients $clients; done
    done >"$results/$workload.json"
done

say "half of the highest load, and the cost of single settings"
read -r clients rate < <(python3 -c '
import json, statistics, sys
runs = [json.loads(line) for line in sys.stdin]
rate, clients = max((statistics.median(run["ops_s"] for run in runs if run["clients"] == count), count)
                    for count in {run["clients"] for run in runs})
print(clients, int(rate / 2))' <"$results/writes.json")
for _ in $(seq "$RUNS"); do
    bench --no-limit --clients "$clients" --rate "$rate" >>"$results/half.json"
    bench --no-limit --clients 64 >>"$results/default.json"
    RAFTD_RAFT_SNAPSHOT_ENTRIES=0 RAFTD_RAFT_SNAPSHOT_BYTES=0 \
        bench --no-limit --clients 64 >>"$results/no-snapshots.json"
    bench --no-limit --clients 64 --transport tcp >>"$results/tcp.json"
    bench --no-limit --clients 64 --transport tcp --certificates "$results/certificates" >>"$results/tls.json"
    bench --no-limit --clients 64 --storage memory >>"$results/memory.json"
done

say "recoveries"
{
    recover failover --repeat $((10 * RUNS))
    recover restart --repeat "$RUNS" --keys 100000 --entries 1000000
    recover catch-up --repeat "$RUNS" --keys 16384
} >"$results/recoveries.json"

processor=$(awk -F ': ' '/^model name/ { print $2; exit }' /proc/cpuinfo)
memory=$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)
cat >"$results/system.txt" <<END
Measured on $(date +%F): ${version/raftd/swift-raft}, commit $(git rev-parse --short HEAD || echo unknown). The host has
$(nproc) cores (${processor:-$(uname -m)}), $memory GiB of memory, $file_system on its disk, and Linux $(uname -r | cut -d . -f 1,2).
END
scripts/show-performance.py "$results"
