#!/bin/bash
# Runs targets of make one after the other, and ends with the time of each, also after a failure.
#
# usage: scripts/run-steps.sh [--keep-going] [--beside TARGETS] STEP...
#
# A STEP is a target and its variables, as one argument. TARGETS are made meanwhile, with the CPU time that the steps
# leave. The step `wait` waits for them, and prints their output.
set -uo pipefail
cd "$(dirname "$0")/.."
keeps_going=false
[ "${1:?usage: $0 [--keep-going] [--beside TARGETS] STEP...}" != --keep-going ] || { keeps_going=true && shift; }
if [ "$1" = --beside ]; then
    read -ra targets <<<"$2"
    shift 2
    [[ " $* " = *" wait "* ]] || set -- "$@" wait
    mkdir -p .build
    # Without `env`, a command in the background ignores Ctrl-C.
    env --default-signal=INT chrt --idle 0 scripts/run-steps.sh --keep-going "${targets[@]}" &>.build/beside.log &
    beside=$!
fi
wait_for_targets() {
    tail --lines +1 --follow --pid "$beside" .build/beside.log
    wait "$beside"
}

times=
status=0
duration() { printf '%3d:%02d  %s' $(($1 / 60)) $(($1 % 60)) "$2"; }
trap 'printf "\n%s%s\n" "$times" "$(duration $SECONDS "in all")"' EXIT

for step; do
    read -ra arguments <<<"$step"
    name="make ${arguments[0]}"
    command=(make --no-print-directory "${arguments[@]}")
    if [ "$step" = wait ]; then
        name="wait for ${targets[*]}"
        command=(wait_for_targets)
    fi
    start=$SECONDS
    echo "== $name"
    "${command[@]}" || { status=$? && name+=" FAILED"; }
    times+=$(duration $((SECONDS - start)) "$name")$'\n'
    [ $status = 0 ] || $keeps_going || break
done
exit $status
