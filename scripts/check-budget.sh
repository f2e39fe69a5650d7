#!/bin/bash
# Counts instructions, allocations and similar costs of a proposal, and fails if one is above its limit in
# scripts/budget.txt.
#
# The cluster has three nodes in one process. For the paths inline and queued it has storage in memory and no tracing,
# and all queues run on one thread, so that waking a thread, whose cost differs from run to run, is not counted. The
# path served has the sockets, threads, storage and tracing of raftd. Some of its work follows the clock, so an
# overloaded host raises its counts by up to a quarter.
#
# The paths put and read count only the thread of the gateway for etcd's API, in one real raftd.
#
# usage: scripts/check-budget.sh [DIRECTORY]    builds in DIRECTORY, by default .build
#
# RAFTD is a raftd with the trait Etcd, which saves minutes of building. One in a folder `debug` has limits of its own.
# PATHS='put|read' checks only these paths.
# RUNS=5 gives more exact counts than the default of 2 runs. The path served takes long, and has one run less.
set -euo pipefail
cd "$(dirname "$0")/.."
RUNS=${RUNS:-2}
. scripts/callgrind.bash
budget=scripts/budget.txt
mkdir -p .build

# Lines that are not checked become empty, so that the others keep their numbers.
[[ ${RAFTD:-} = */debug/raftd ]] && other='^(put|read)$' || other='^debug-'
awk -v paths="${PATHS:-.}" -v other="$other" '{ print (!/^#/ && $1 ~ paths && $1 !~ other ? $0 : "") }' "$budget" \
    >"$work/limits"
# Both programs get the same traits, so that they share their modules.
[ -n "${RAFTD:-}" ] && traits=default || traits=default,Etcd
if grep -qE '^(inline|queued|served) ' "$work/limits"; then build bench "${1:-.build}" release $traits; fi
if [ -n "${RAFTD:-}" ]; then
    strip --strip-debug -o "$work/raftd" "$RAFTD"
elif grep -qE '^(put|read) ' "$work/limits"; then
    build raftd "${1:-.build}" release $traits raftd
fi

# usage: measure_row PATH BATCH    writes its costs to "$work/row"
measure_row() {
    local path=$1 batch=$2
    : >"$work/row"
    case $path in
        inline) measure bench "$batch" ;;
        queued) measure bench "$batch" --queued ;;
        served)
            served=(--served --storage lmdb --transport unix --size 256 --trace-sink raftd)
            few=$((batch > 1 ? 16 * batch : 256)) many=$((batch > 1 ? 272 * batch : 1280))
            RUNS=$((RUNS - 1 > 1 ? RUNS - 1 : 1)) FEW=$few MANY=$many measure bench "$batch" "${served[@]}"
            bytes=$(FEW=$few MANY=$many allocated bench "$batch" "${served[@]}")
            echo "$path $batch allocated-bytes $bytes" >>"$work/row"
            ;;
        put | read) FEW=256 MANY=2304 measure raftd "$batch" "$path" ;;
        debug-put | debug-read) RUNS=1 FEW=192 MANY=704 measure raftd "$batch" "${path#debug-}" ;;
        *) return ;;
    esac
    for i in "${!counted[@]}"; do echo "$path $batch ${counted[i]} ${costs[i]}"; done >>"$work/row"
    cp "$work/counts" ".build/callgrind.$path.$batch"
}

for row in $(awk 'NF && !seen[$1, $2]++ { print $1 "." $2 }' "$work/limits"); do
    measure_row "${row%.*}" "${row#*.}"
    # A stall of the host adds the work of timers to one measurement, whereas a regression shows in every one.
    excess=$(awk 'NR == FNR { limit[$1, $2, $3] = $4; next } ($1, $2, $3) in limit && $4 > limit[$1, $2, $3]' \
        "$work/limits" "$work/row")
    if [ -n "$excess" ]; then
        echo "above the limit, and so measured a second time: $excess"
        measure_row "${row%.*}" "${row#*.}"
    fi
    cat "$work/row" >>"$work/costs"
done
awk -v budget="$budget" '
    BEGIN { print "| path | proposals per call | cost of one proposal | count | limit |\n|---|---|---|---|---|" }
    !NF { next }
    NR == FNR { count[$1, $2, $3] = $4; next }
    !(($1, $2, $3) in count) { failures = failures "FAILED: " budget ":" FNR ": unknown path or cost\n"; next }
    {
        cost = count[$1, $2, $3]
        printf "| %s | %s | %s | %s | %s |\n", $1, $2, $3, cost, $4
        place = budget ":" FNR ": " $3 ", " $1 " with " $2 " per call"
        if (cost > $4 + 0) {
            failures = failures "FAILED: " place ": " cost " is above the limit of " $4 "\n"
        } else if (cost < $4 * 0.93 - 0.5) {
            lower = lower place ": " cost " is far below the limit of " $4 ": lower the limit\n"
        }
    }
    END {
        printf "%s%s", lower, failures
        if (failures == "") { print "passed: all costs are within the limits of " budget; exit }
        print "Do not raise a limit: make the change cheaper. To see the cause of a cost with N proposals per call, run:"
        print "callgrind_annotate --tree=caller .build/callgrind.PATH.N | swift demangle"
        exit 1
    }' "$work/costs" "$work/limits"
