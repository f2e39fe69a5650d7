#!/bin/bash
# Runs targets of make one after the other, and ends with the time of each, also after a failure.
#
# usage: scripts/run-steps.sh [--keep-going] STEP...    a STEP is a target and its variables, as one argument
set -uo pipefail
cd "$(dirname "$0")/.."
keeps_going=false
[ "${1:?usage: $0 [--keep-going] STEP...}" != --keep-going ] || { keeps_going=true && shift; }

times=
status=0
duration() { printf '%3d:%02d  %s' $(($1 / 60)) $(($1 % 60)) "$2"; }
trap 'printf "\n%s%s\n" "$times" "$(duration $SECONDS "in all")"' EXIT

for step; do
    read -ra arguments <<<"$step"
    name="make ${arguments[0]}"
    start=$SECONDS
    echo "== $name"
    make --no-print-directory "${arguments[@]}" || { status=$? && name+=" FAILED"; }
    times+=$(duration $((SECONDS - start)) "$name")$'\n'
    [ $status = 0 ] || $keeps_going || break
done
exit $status
