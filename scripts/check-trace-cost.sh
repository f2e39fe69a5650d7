#!/bin/bash
# Measures the cost of tracing, and fails if it is above LIMIT per cent at the level info.
#
# Counts the instructions of a proposal in a cluster of three nodes in one process. Compares a build without events
# (trait MaxTraceLevelNone) with the default build: at the level info, with raftd's flight recorder and without.
#
# usage: scripts/check-trace-cost.sh [DIRECTORY]    DIRECTORY is for the build without events, by default .build-none
set -euo pipefail
cd "$(dirname "$0")/.."
without=${1:-.build-none}
LIMIT=${LIMIT:-3}
BATCHES=${BATCHES:-1 64}

. scripts/callgrind.bash
build with .build default
build without "$without" default,MaxTraceLevelNone

failed=0
# usage: compare NAME    prints the cost, and the difference to the build without events
compare() {
    awk -v name="$1" -v batch="$batch" -v cost="${costs[0]}" -v base="$base" 'BEGIN {
        printf "| %s | %d | %d | %+.2f %% |\n", name, batch, cost, (cost - base) * 100 / base }'
}
judge() {
    awk -v cost="${costs[0]}" -v base="$base" -v limit="$LIMIT" 'BEGIN { exit (cost - base) * 100 / base > limit }' || {
        echo "FAILED: $1 in batches of $batch costs more than $LIMIT %"
        failed=1
    }
}

echo "| tracing | batch | instructions per proposal | compared with none |"
echo "|---|---|---|---|"
for batch in $BATCHES; do
    measure without "$batch" --trace-sink stderr --trace-level info
    base=${costs[0]}
    compare "compiled out"
    measure with "$batch" --trace-sink none
    compare "compiled in, silent"
    measure with "$batch" --trace-sink stderr --trace-level info
    compare "info"
    judge "info"
    measure with "$batch" --trace-sink raftd --trace-level info
    compare "info and flight recorder"
done
[ $failed = 0 ] && echo "passed: the level info costs at most $LIMIT %"
exit $failed
