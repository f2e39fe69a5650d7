#!/bin/bash
# Counts instructions, allocations and similar costs of a proposal, and fails if one is above its limit in
# scripts/budget.txt.
#
# The cluster has three nodes in one process, storage in memory and no tracing. All queues run on one thread, so that
# waking a thread, whose cost differs from run to run, is not counted.
#
# usage: scripts/check-budget.sh [DIRECTORY]    builds in DIRECTORY, by default .build
#
# RUNS=5 gives more exact counts than the default of 2 runs.
set -euo pipefail
cd "$(dirname "$0")/.."
RUNS=${RUNS:-2}
. scripts/callgrind.bash
budget=scripts/budget.txt
build bench "${1:-.build}" release default
mkdir -p .build

for row in $(awk '!/^#/ && NF && !seen[$1, $2]++ { print $1 "." $2 }' "$budget"); do
    path=${row%.*} batch=${row#*.}
    case $path in
        inline) measure bench "$batch" ;;
        queued) measure bench "$batch" --queued ;;
        *) continue ;;
    esac
    for i in "${!counted[@]}"; do echo "$path $batch ${counted[i]} ${costs[i]}"; done >>"$work/costs"
    cp "$work/counts" ".build/callgrind.$row"
done
awk -v budget="$budget" '
    BEGIN { print "| path | proposals per call | cost of one proposal | count | limit |\n|---|---|---|---|---|" }
    /^#/ || !NF { next }
    FILENAME != budget { count[$1, $2, $3] = $4; next }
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
    }' "$work/costs" "$budget"
