#!/bin/bash
# Runs the benchmarks on this host, some of them against etcd. Builds first, and then takes about an hour, in
# which nothing else should run.
#
# usage: scripts/measure-performance.sh DIRECTORY [PART...]
#
# DIRECTORY is on the disk to measure. By default all parts are measured. The page Performance shows the parts
# `embedded`, `chart`, `comparison`, `tradeoffs` and `steady`.
#
#   embedded       an embedded node with default settings, beside etcd's Raft library; 6 minutes, and needs no raftd
#   chart          writes of raftd and etcd in turn, in runs of 10 s; 7 minutes
#   comparison     reads, watches, failover and more loads beside etcd, in short runs; 6 minutes
#   tradeoffs      an idle cluster, the CPU time of a put, and failover with equal timers, beside etcd; 15 minutes
#   costs          the CPU time of calls of etcd's API, by thread; 2 minutes
#   steady         tails at a constant rate, memory and restarts, beside etcd; 19 minutes
#   contention     reads that could wait for each other, beside etcd; 3 minutes
#   measurements   writes and reads with 1 to 1,024 clients, the cost of settings, and recoveries; 9 minutes
#   large          the goals for throughput and tails with a million keys; 3 minutes
#   growth         the cost of more keys, larger values and more nodes; 4 minutes
#   keyvalue       ranges, watches, compaction and leases; 1 minute
#   sql            the goals of replicated SQLite; 15 minutes, and 35 GB of disk
#
# Prints tables in Markdown. The directory then has all results as lines of JSON. To renew the page and its plot
# with them: scripts/show-performance.py DIRECTORY Documentation.docc/Performance.md
#
#   RUNS       the number of runs for each median; by default 5
#   DURATION   the seconds of a run of `embedded` and `measurements`; by default 2
#   KEYS       the number of keys of the large state; by default 1000000
#   BEFORE     the directory of an earlier raftd, which `chart`, `costs` and `steady` measure too
#   BINARIES   the directory of raftd, with the traits TLS, Etcd and SQLite, and raft-bench; by default they are built as for `make install`
set -euo pipefail
all='embedded|chart|comparison|tradeoffs|costs|steady|contention|measurements|large|growth|keyvalue|sql'
usage() { echo "usage: scripts/measure-performance.sh DIRECTORY [$all]..." >&2; exit 64; }
[ $# -ge 1 ] || usage
parts=("${@:2}")
[ $# -gt 1 ] || IFS="|" read -ra parts <<<"$all"
for part in "${parts[@]}"; do [[ $part =~ ^($all)$ ]] || usage; done
mkdir -p "$1"
results=$(cd "$1" && pwd)
export TMPDIR=$results RUNS=${RUNS:-5} DURATION=${DURATION:-2}
cd "$(dirname "$0")/.."
file_system=$(df --output=fstype "$results" | tail -n 1)
if [ "$file_system" = tmpfs ]; then
    echo "measure-performance: $results is in memory: choose a directory on a disk" >&2
    exit 1
fi
for program in openssl python3; do command -v $program >/dev/null || scripts/install-packages.sh $program >&2; done
if [[ ${parts[*]} = *chart* ]]; then
    python3 -c 'import matplotlib' 2>/dev/null || scripts/install-packages.sh python3-matplotlib >&2
fi

binaries=${BINARIES:-.build/static/release}
if [ -z "${BINARIES:-}" ]; then
    scripts/install-dependencies.sh >&2
    for product in raftd raft-bench; do
        swift build -c release --static-swift-stdlib --traits default,TLS,Etcd,SQLite --scratch-path .build/static \
            --product $product >&2
    done
fi

# Three processes with default settings, and values of 256 bytes. An option in the arguments replaces one from here.
bench() {
    "$binaries/raft-bench" --level processes --storage lmdb --transport unix --size 256 --duration $DURATION \
        --output json "$@"
}
recover() { "$binaries/raft-bench" --output json --scenario "$@"; }
say() { printf '%(%H:%M:%S)T  %s\n' -1 "$*" >&2; }

measure_loads() {
    rm -rf "$results"/{measurements.txt,default.json,no-snapshots.json,tcp.json,tls.json,memory.json,certificates}
    scripts/make-certificates.sh --cluster bench --directory "$results/certificates" >/dev/null

    local -A read_ratio=([writes]=0 [reads]=1)
    for workload in writes reads; do
        say "$workload"
        for clients in 1 4 16 64 256 1024; do
            for _ in $(seq "$RUNS"); do bench --read-ratio "${read_ratio[$workload]}" --clients $clients; done
        done >"$results/$workload.json"
    done

    say "the cost of single settings"
    for _ in $(seq "$RUNS"); do
        bench --clients 64 >>"$results/default.json"
        RAFTD_RAFT_SNAPSHOT_ENTRIES=0 RAFTD_RAFT_SNAPSHOT_BYTES=0 \
            bench --clients 64 >>"$results/no-snapshots.json"
        bench --clients 64 --transport tcp >>"$results/tcp.json"
        bench --clients 64 --transport tcp --certificates "$results/certificates" >>"$results/tls.json"
        bench --clients 64 --storage memory >>"$results/memory.json"
    done

    say "recoveries"
    {
        recover failover --runs $((10 * RUNS))
        recover restart --runs "$RUNS" --keys 100000 --entries 1000000
    } >"$results/recoveries.json"
}

measure_embedded() {
    peer=$(scripts/build-etcd-raft.sh "$results/measure-etcd-raft")
    "$binaries/raft-bench" --table standard --peer "$results/measure-etcd-raft" --runs "$RUNS" --duration "$DURATION" \
        >"$results/embedded.md"
    echo "Measured on $(date +%F), commit $(git rev-parse --short HEAD || echo unknown), beside $peer: medians of $RUNS runs of $DURATION s." \
        "The host has $(nproc) cores, and $file_system on its disk." >"$results/embedded.txt"
}

# Prints the rows as they come, because they take minutes.
measure_table() {
    rm -f "$results/$1.json"
    "$binaries/raft-bench" --table "$1" --save "$results/$1.json" "${@:2}" >&2
}

describe_host() {
    version=$("$binaries/raftd" --version)
    processor=$(awk -F ': ' '/^model name/ { print $2; exit }' /proc/cpuinfo)
    memory=$(awk '/^MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)
    cat <<END
Measured on $(date +%F): ${version/raftd/swift-raft}, commit $(git rev-parse --short HEAD || echo unknown). The host has
$(nproc) cores (${processor:-$(uname -m)}), $memory GiB of memory, $file_system on its disk, and Linux $(uname -r | cut -d . -f 1,2).
END
}

for part in "${parts[@]}"; do
    say "$part"
    case $part in
    embedded)
        measure_embedded
        continue
        ;;
    comparison)
        rm -f "$results/comparison.json"
        BINARIES=$binaries Tests/EndToEnd/etcd/compare.sh "$results" --rounds "$RUNS"
        continue
        ;;
    chart | tradeoffs | costs | steady | contention)
        BINARIES=$binaries Tests/EndToEnd/etcd/compare.sh "$results" "--$part" --rounds "$RUNS" ${BEFORE:+--before "$BEFORE"} >/dev/null
        continue
        ;;
    measurements) measure_loads ;;
    large | growth) measure_table "$part" --runs "$RUNS" --keys "${KEYS:-1000000}" ;;
    keyvalue) measure_table keyvalue --rows range read-all slow-watchers compaction leases idle-watches ;;
    sql) measure_table sql --runs "$RUNS" ;;
    esac
    describe_host >"$results/$part.txt"
done
scripts/show-performance.py "$results"
