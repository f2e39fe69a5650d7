#!/bin/bash
# Finds the tests in files that contain a text, so that no list of them has to be kept by hand. If such a file has no
# tests, it is a helper, and all tests of its target count.
#
# usage: scripts/find-tests.sh targets PATTERN    prints their targets
#        scripts/find-tests.sh names PATTERN      prints a regular expression for their names, for run-tests.sh
#
# It also finds the targets in which groups of run-tests.sh select tests, so that only those need to be built.
#
#        scripts/find-tests.sh owners GROUP…      prints them; nothing unless each group is as simple as LeadingTests,
#                                                 CoreAPITests.Session or 'SharedScanTests/model|LockTests'
set -euo pipefail
cd "$(dirname "$0")/.."
if [ "${1:-}" = owners ]; then
    owners=()
    for group in "${@:2}"; do
        IFS='|' read -ra names <<<"$group"
        for name in "${names[@]}"; do
            [[ $name =~ ^\^?([A-Za-z0-9]+)([./][A-Za-z0-9./]*)?$ ]] || exit 0
            word=${BASH_REMATCH[1]}
            # The word must be the whole name of a target, a suite or a function.
            found=$(
                find Tests/*/*Tests -maxdepth 0 -name "$word"
                grep -rlE --include '*.swift' "(struct|class|enum|func) $word\b" Tests/*/*Tests || true
            )
            [ -n "$found" ] || exit 0
            owners+=("$found")
        done
    done
    printf '%s\n' "${owners[@]}" | cut -d / -f 3 | sort -u | paste -sd ' '
    exit
fi
files=$(grep -rlE --include '*.swift' -- "${2:?usage: $0 targets|names PATTERN}" Tests/*/*Tests | sort)
if [ "$1" = targets ]; then
    cut -d / -f 3 <<<"$files" | uniq | paste -sd ' '
    exit
fi
# The name of a test is TARGET.SUITE/FUNCTION/FILE:LINE:COLUMN.
names=()
for file in $files; do
    name="$(cut -d / -f 3 <<<"$file")\\."
    if grep -q '@Test' "$file"; then name+=".*/$(basename "$file" | sed 's/[+.]/\\&/g')"; fi
    names+=("$name")
done
(IFS='|' && echo "(${names[*]})")
