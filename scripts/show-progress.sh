#!/bin/bash
# Runs a build, and shows it as one line of progress. Prints the compiler's warnings, and the whole log if the build fails.
#
# usage: scripts/show-progress.sh LABEL COMMAND…
set -uo pipefail
label=${1:?usage: $0 LABEL COMMAND…}
shift
log=$(mktemp)
trap 'rm -f "$log"' EXIT

printf '%s: ' "$label"
redraw() { [ ! -t 1 ] || printf '\r\e[K%s: %.40s' "$label" "$1"; }
"$@" 2>&1 | tee "$log" | while read -r line; do
    if [[ $line =~ ^(\[[0-9/]+\]\ (Compiling|Linking)\ [^ ]+|Fetching|Another\ instance\ of\ SwiftPM) ]]; then redraw "${BASH_REMATCH[1]}"; fi
done
status=$?
redraw ''
if [ $status = 0 ]; then
    printf 'done in %d:%02d\n' $((SECONDS / 60)) $((SECONDS % 60))
    grep -aE '^/.*warning: ' "$log" | grep -av /checkouts/ | sort -u >&2
else
    echo failed
    grep -av '^remark: Incremental compilation' "$log" >&2
fi
exit $status
