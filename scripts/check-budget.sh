#!/bin/bash
# Counts instructions, allocations and similar costs of a proposal, and fails if one is too far above its recorded value in
# scripts/budget.txt. That file describes the paths.
#
# usage: scripts/check-budget.sh [DIRECTORY]    builds in DIRECTORY, by default .build
#
# PATHS='put|read' checks only these paths. RAFTD is an optimised raftd with the trait Etcd, which saves building one.
set -euo pipefail
cd "$(dirname "$0")/.."
budget=scripts/budget.txt
if [ "$(uname -m)" != x86_64 ]; then
    echo "skipped: $budget has the costs on x86_64, and this host is $(uname -m)"
    exit 0
fi
. scripts/callgrind.bash
mkdir -p .build

# Lines that are not checked become empty, so that the others keep their numbers.
awk -v paths="^(${PATHS:-.*})\$" '{ print (!/^#/ && $1 ~ paths ? $0 : "") }' "$budget" >"$work/recorded"
has_path() { grep -qE "^($1) " "$work/recorded"; }
has_path '.*' || { echo "PATHS=$PATHS matches no path of $budget: use a list such as 'default|queued'" >&2; exit 64; }
# Both programs get the same traits, so that they share their modules.
traits=default
if [ -n "${RAFTD:-}" ]; then
    strip --strip-debug -o "$work/raftd" "$RAFTD"
elif has_path 'put|read'; then
    traits=default,Etcd
    build raftd "${1:-.build}" $traits raftd
fi
if has_path 'default|codable|queued|served'; then build bench "${1:-.build}" $traits; fi

for row in $(awk 'NF && !seen[$1, $2]++ { print $1 "." $2 }' "$work/recorded"); do
    path=${row%.*} batch=${row#*.}
    case $path in
        default) measure bench "$batch" ;;
        codable) measure bench "$batch" --codable ;;
        queued) measure bench "$batch" --queued ;;
        served)
            served=(--served --storage lmdb --transport unix --size 256 --trace-sink raftd)
            few=$((batch > 1 ? 16 * batch : 256)) many=$((batch > 1 ? 272 * batch : 1280))
            FEW=$few MANY=$many measure bench "$batch" "${served[@]}"
            bytes=$(FEW=$few MANY=$many allocated bench "$batch" "${served[@]}")
            echo "$path $batch allocated-bytes $bytes" >>"$work/costs"
            ;;
        put | read) FEW=256 MANY=2304 measure raftd "$batch" "$path" ;;
        *) continue ;;
    esac
    for i in "${!counted[@]}"; do echo "$path $batch ${counted[i]} ${costs[i]}"; done >>"$work/costs"
    cp "$work/counts" ".build/callgrind.$row"
done
awk -v budget="$budget" '
    BEGIN { print "| path | proposals per call | cost of one proposal | count | recorded | limit |\n|---|---|---|---|---|---|" }
    !NF { next }
    NR == FNR { count[$1, $2, $3] = $4; next }
    !(($1, $2, $3) in count) { failures = failures "FAILED: " budget ":" FNR ": unknown path or cost\n"; next }
    {
        cost = count[$1, $2, $3]
        margin = $4 * ($1 ~ /^(default|codable|queued)$/ ? 0.03 : 0.25)
        # Startup and shutdown differ by a few calls between two runs, which shows in a count near zero.
        if (margin < 0.1) margin = 0.1
        printf "| %s | %s | %s | %s | %s | %s |\n", $1, $2, $3, cost, $4, $4 + margin
        place = budget ":" FNR ": " $3 ", " $1 " with " $2 " per call: " cost
        if (cost > $4 + margin) {
            failures = failures "FAILED: " place " is above the limit of " $4 + margin "\n"
        } else if (cost < $4 - margin) {
            lower = lower place " is far below " $4 ": record the new value\n"
        }
    }
    END {
        printf "%s%s", lower, failures
        if (failures == "") { print "passed: all costs are within the limits of " budget; exit }
        print "Do not raise a value: make the change cheaper. To see the cause of a cost with N proposals per call, run:"
        print "callgrind_annotate --tree=caller .build/callgrind.PATH.N | swift demangle"
        exit 1
    }' "$work/costs" "$work/recorded"
