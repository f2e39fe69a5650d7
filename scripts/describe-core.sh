#!/bin/bash
# Prints numbers that show how large and complex RaftCore is: its files and lines, the types with the most stored
# properties, the functions with three or more unlabelled parameters, and the files that a write passes through.
#
# usage: scripts/describe-core.sh    builds raft-bench without optimization, so that no function is inlined
set -euo pipefail
cd "$(dirname "$0")/.."
. scripts/callgrind.bash

# Types and members are found by their indentation, which `make lint` checks.
find Sources/RaftCore -name '*.swift' -print0 | LC_ALL=C sort -z | xargs -0 awk '
    FNR == 1 { files++; depth = texts = inside = 0 }
    { texts += gsub(/"""/, "&") }
    texts % 2 || /^ *(\/\/|$)/ { next }
    { match($0, /^ */); while (depth && RLENGTH <= indents[depth] && !/^ *(where |\{)/) depth-- }
    /^ *([A-Za-z@()]+ )*(struct|class|enum|actor|extension) [A-Z]/ {
        name = $0
        sub(/^ *([A-Za-z@()]+ )*(struct|class|enum|actor|extension) /, "", name)
        sub(/[^A-Za-z0-9_.].*/, "", name)
        names[depth + 1] = (depth ? names[depth] "." : "") name
        indents[++depth] = RLENGTH
        next
    }
    # Skip computed properties, which have a brace and no value before it.
    depth && RLENGTH == indents[depth] + 4 && /^ *([A-Za-z@()]+ )*(let|var) / && !/ static / && !/^[^=]*\{/ {
        properties[names[depth]]++
    }
    /^ *([A-Za-z@()]+ )*(func .*|init[?]?(<.*>)?)\(/ { functions++; inside = 1; open = unlabelled = 0 }
    inside {
        for (i = 1; i <= length($0) && inside; i++) {
            character = substr($0, i, 1)
            if (character == "(") open++
            if (character == ")" && --open == 0) inside = 0
            if (open == 1 && substr($0, i, 3) ~ /^[ (]_ /) unlabelled++
        }
        if (!inside && unlabelled >= 3) unclear++
    }
    END {
        printf "RaftCore: %d files, %d lines\n", files, NR
        printf "functions with three or more unlabelled parameters: %d of %d (%.1f %%)\n",
            unclear, functions, unclear * 100 / functions
        print "stored properties of the ten largest types:"
        fflush()
        for (name in properties) printf "%5d %s\n", properties[name], name | "sort -k1,1nr -k2 | head -n 10"
    }'

# Find the functions that are called at least once for each write, by comparing runs with 100 and with 300 writes.
build bench .build debug default
count bench 1 100
calls >"$work/few"
count bench 1 300
calls >"$work/many"
awk -F '\t' 'FNR == 1 { sign = sign ? 1 : -1 } { calls[$3] += sign * $1 }
    END { for (name in calls) if (calls[name] >= 200) print name }' "$work/few" "$work/many" >"$work/entered"
nm .build/debug/raft-bench | awk 'NR == FNR { entered[$0]; next } $3 in entered { print $1 }' "$work/entered" - |
    addr2line -e .build/debug/raft-bench |
    sed -n '\|/Tools/|d; s|.*/Sources/\(.*\.swift\):.*|\1|p' | LC_ALL=C sort -u >"$work/files"
echo "files that a write passes through: $(wc -l <"$work/files")"
sed 's/^/      /' "$work/files"
