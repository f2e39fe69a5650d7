#!/bin/bash
# Checks that events below the compiled level are not in the program.
#
# Builds raftd with all levels, with MaxTraceLevelInfo and with MaxTraceLevelNone. In each program it looks for a
# message of each level, and counts the calls that record an event.
#
# usage: scripts/check-trace-levels.sh [DIRECTORY]    builds in DIRECTORY, by default .build/trace-levels; takes minutes
set -euo pipefail
cd "$(dirname "$0")/.."
builds=${1:-.build/trace-levels}

# A message of each level, copied from the sources. The compiler stores texts of less than 16 bytes in instructions,
# where they cannot be found, so each text must be longer.
declare -A text=(
    [trace]="committed to entry "
    [debug]="the log differs from that of leader "
    [info]="took a snapshot at entry "
    [notice]="uncommitted entries after "
    [warning]="no longer reaches a quorum and stops leading term "
    [error]="steps down: its disk has not finished a write for "
)
# Events of the level critical only have short texts. The number of calls below includes them.
levels=(trace debug info notice warning error)
command -v objdump >/dev/null || { echo "missing: objdump; install binutils, then retry" >&2; exit 2; }
for level in "${levels[@]}"; do
    grep -rqF -- "${text[$level]}" Sources/RaftCore || {
        echo "check-trace-levels: the sources do not contain “${text[$level]}”: use another message of level $level" >&2
        exit 2
    }
done

failed=0
# usage: check TRAITS LOWEST-LEVEL    LOWEST-LEVEL is the lowest level that must be in the program, or none
check() {
    local traits=$1 first=$2 binary count is_in=no
    swift build -c release -debug-info-format none --traits "$traits" --scratch-path "$builds" --product raftd >"$builds.log" 2>&1 || {
        tail -5 "$builds.log" >&2
        exit 2
    }
    binary=$builds/release/raftd
    for level in "${levels[@]}"; do
        [ "$level" = "$first" ] && is_in=yes
        count=$(grep -cF -- "${text[$level]}" "$binary" || true)
        if [ $is_in = yes ] && [ "$count" = 0 ]; then
            echo "FAILED: the build with $traits does not contain an event of level $level: “${text[$level]}”"
            failed=1
        elif [ $is_in = no ] && [ "$count" != 0 ]; then
            echo "FAILED: the build with $traits contains an event of level $level: “${text[$level]}”"
            failed=1
        fi
    done
    # The same holds for an event of a plugin, and for the spans of gateways.
    for own in "compacted the history before revision " rpc.response.status_code; do
        if grep -qF -- "$own" "$binary"; then [ $is_in = yes ]; else [ $is_in = no ]; fi || {
            echo "FAILED: only a build with events must contain “$own”, but that with $traits differs"
            failed=1
        }
    done
    # All event functions call RaftTracer.record.
    calls=$(objdump --disassemble --no-show-raw-insn "$binary" | grep -c 'call.*<\$s11RaftTracing0A6TracerV6record' || true)
    echo "$traits: $(stat -c %s "$binary") bytes, $(nm --defined-only "$binary" | wc -l) symbols, $calls calls that record"
}
mkdir -p "$builds"
check default trace
all=$calls
check default,MaxTraceLevelInfo info
some=$calls
check default,MaxTraceLevelNone none
if [ "$calls" != 0 ] || [ "$some" = 0 ] || [ "$some" -ge "$all" ]; then
    echo "FAILED: expected fewer calls with fewer levels: $all with all levels, $some from info, $calls with none"
    failed=1
fi
[ $failed = 0 ] && echo "passed: events below the compiled level are not in the program"
exit $failed
