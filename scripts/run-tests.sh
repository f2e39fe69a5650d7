#!/bin/bash
# Runs tests that are already built, and prints the failures and the number of tests that passed, failed and were skipped.
#
# Each group runs in its own process, so that a crash hides no other result. Many tests wait for timers or processes, so there
# are twice as many processes as cores. The tests of a group run one after the other.
#
# usage: scripts/run-tests.sh DIRECTORY-OF-PROGRAMS [GROUP…]    a GROUP is a regular expression for the names of tests;
#                                                               by default, each test target is one
set -euo pipefail
programs=$(cd "${1:?usage: $0 DIRECTORY-OF-PROGRAMS [GROUP…]}" && pwd)
shift
cd "$(dirname "$0")/.."
logs=$programs/test-logs
rm -rf "$logs"
mkdir -p "$logs"
chosen=$#
if [ $chosen = 0 ]; then
    for target in Tests/*/*Tests; do set -- "$@" "^${target##*/}"; done
fi

# The number of the group of each process.
declare -A running=()
groups=("$@")
status=0
# The nodes that a test has started have process groups of their own, so Ctrl-C does not reach them.
interrupt() {
    set +e
    for process in "${!running[@]}"; do
        kill -STOP "$process"
        pkill -KILL --parent "$process"
        kill -KILL "$process"
    done 2>/dev/null
    exit 130
}
trap interrupt INT TERM

# Waits for a group, and reports it if it has crashed.
collect() {
    local process number
    until [ -n "${number:-}" ]; do
        for process in "${!running[@]}"; do
            if ! kill -0 "$process" 2>/dev/null; then number=${running[$process]} && break; fi
        done
        [ -n "${number:-}" ] || sleep 0.1
    done
    wait "$process" || case $? in
        # A target whose trait is off has no tests either.
        69) [ $chosen = 0 ] || { status=1 && echo "no test matches ${groups[number]}"; } ;;
        *) status=1 ;;
    esac
    unset "running[$process]"
    printf '%-26.26s ' "${groups[number]#^}"
    grep -a 'Test run with' "$logs/$number.log" || { status=1 && echo "terminated early:" && tail -n 20 "$logs/$number.log"; }
}
for number in "${!groups[@]}"; do
    [ ${#running[@]} -lt $((2 * $(nproc))) ] || collect
    NO_COLOR=1 RAFT_BINARIES=$programs "$programs/swift-raftPackageTests.xctest" --testing-library swift-testing --no-parallel \
        --filter "${groups[number]}" >"$logs/$number.log" 2>&1 &
    running[$!]=$number
done
while [ ${#running[@]} != 0 ]; do collect; done

if [ $status != 0 ]; then
    echo "failures (complete output: $logs):"
    grep -ahE -A 2 'recorded an issue|Fatal error|Crash:|^SUMMARY: ' "$logs"/*.log | grep -av '^◇' || true
fi
count() { cat "$logs"/*.log | grep -acE "^[^ ]+ Test (\".*\"|[A-Za-z0-9_]+\(.*\))( with [0-9]+ test cases?)? $1" || true; }
passed=$(count 'passed after')
[ $status != 0 ] || [ "$passed" != 0 ] || echo "all these tests were skipped; proofs need SWIFT_RAFT_PROVE=1"
echo "$passed passed, $(count 'failed after') failed, $(count skipped) skipped"
[ $status = 0 ] && [ "$passed" != 0 ]
