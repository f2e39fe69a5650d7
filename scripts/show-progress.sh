#!/bin/bash
# Runs a build, and shows it as one line of progress. Prints the compiler's warnings, and the whole log if the build fails.
# Without a terminal, it prints a new line every 30 seconds, or every PROGRESS_SECONDS.
#
# usage: scripts/show-progress.sh LABEL COMMAND…
set -uo pipefail
label=${1:?usage: $0 LABEL COMMAND…}
shift
# In bash 3.2, which macOS has, `read` cannot tell a timeout from the end of its input.
[ "${BASH_VERSINFO[0]}" -ge 4 ] || exec "$@"
log=$(mktemp)
trap 'rm -f "$log"' EXIT

interval=${PROGRESS_SECONDS:-30}
elapsed() { printf '%d:%02d' $((SECONDS / 60)) $((SECONDS % 60)); }
redraw() { [ ! -t 1 ] || printf '\r\e[K%s: %.40s' "$label" "$1"; }
# Shows the progress of the build whose output it reads. Reads time out, because one module can compile for minutes.
follow() {
    local line step=running due=$interval
    while read -r -t 1 line || [ $? -gt 128 ]; do
        if [[ $line =~ ^(\[[0-9/]+\]\ (Compiling|Linking)\ [^ ]+|Fetching|Another\ instance\ of\ SwiftPM) ]]; then
            step=${BASH_REMATCH[1]}
            redraw "$step"
        fi
        if [ ! -t 1 ] && [ $SECONDS -ge "$due" ]; then
            echo "$label: $step ($(elapsed))"
            due=$((SECONDS + interval))
        fi
    done
}

if [ -t 1 ]; then redraw ''; else echo "$label: started"; fi
"$@" 2>&1 | tee "$log" | follow
status=$?
if [ -t 1 ]; then redraw ''; else printf '%s: ' "$label"; fi
if [ $status = 0 ]; then
    echo "done in $(elapsed)"
    grep -aE '^/.*warning: ' "$log" | grep -av /checkouts/ | sort -u >&2
else
    echo failed
    grep -av '^remark: Incremental compilation' "$log" >&2
fi
exit $status
