#!/bin/bash
# Finds the tests in files that contain a text, so that no list of them has to be kept by hand. If such a file has no
# tests, it is a helper, and all tests of its target count.
#
# usage: scripts/find-tests.sh targets PATTERN    prints their targets
#        scripts/find-tests.sh names PATTERN      prints a regular expression for their names, for run-tests.sh
set -euo pipefail
cd "$(dirname "$0")/.."
files=$(grep -rlE --include '*.swift' -- "${2:?usage: $0 targets|names PATTERN}" Tests/*Tests | sort)
if [ "$1" = targets ]; then
    cut -d / -f 2 <<<"$files" | uniq | paste -sd ' '
    exit
fi
# The name of a test is TARGET.SUITE/FUNCTION/FILE:LINE:COLUMN.
names=()
for file in $files; do
    name="$(cut -d / -f 2 <<<"$file")\\."
    if grep -q '@Test' "$file"; then name+=".*/$(basename "$file" | sed 's/[+.]/\\&/g')"; fi
    names+=("$name")
done
(IFS='|' && echo "(${names[*]})")
