#!/bin/bash
# Checks that events below the compiled level are not in a program.
#
# Builds Tests/Support/TraceProbe with all levels, with MaxTraceLevelInfo and with MaxTraceLevelNone. In each program it
# looks for the probe's texts, and counts the calls that record an event. Only RaftTracing may test these traits, so the
# result also holds for the core and for plugins.
#
# usage: scripts/check-trace-levels.sh [DIRECTORY]    builds in DIRECTORY, by default .build/trace-levels
set -euo pipefail
cd "$(dirname "$0")/.."
builds=${1:-.build/trace-levels}
command -v objdump >/dev/null || { echo "missing: objdump; install binutils, then retry" >&2; exit 2; }
fail() {
    echo "FAILED: $*"
    exit 1
}

! grep -rnE --include '*.swift' --exclude-dir RaftTracing '#(if|elseif) .*MaxTraceLevel' Sources Plugins ||
    fail "the probe does not cover these conditions: use RaftTracer.isCompiledIn"

# usage: texts LEVELS FILE    prints the probe's texts of these levels that the file contains
texts() { LC_ALL=C grep -aoE "probe of ($1): [a-z ]+" "$2" | sort -u || true; }

# usage: inspect TRAITS LEVELS    the program must have exactly these levels; sets $calls
inspect() {
    local binary=$builds/release/TraceProbe
    swift build -c release -debug-info-format none --traits "$1" --scratch-path "$builds" --product TraceProbe
    diff <(texts "$2" Tests/Support/TraceProbe/main.swift) <(texts '[a-z]+' "$binary") ||
        fail "the build with $1 lacks the texts with <, and must not contain those with >"
    # All event functions call RaftTracer.record.
    calls=$(objdump --disassemble --no-show-raw-insn "$binary" | grep -c 'call.*<\$s11RaftTracing0A6TracerV6record' || true)
    echo "$1: $(texts '[a-z]+' "$binary" | wc -l) texts, $calls calls that record"
}
inspect default '[a-z]+'
all=$calls
inspect default,MaxTraceLevelInfo 'info|notice|warning|error|critical'
some=$calls
inspect default,MaxTraceLevelNone none
if [ "$calls" != 0 ] || [ "$some" = 0 ] || [ "$some" -ge "$all" ]; then
    fail "expected fewer calls with fewer levels: $all with all levels, $some from info, $calls with none"
fi
echo "passed: events below the compiled level are not in the program"
