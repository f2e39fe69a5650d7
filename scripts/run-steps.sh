#!/bin/bash
# Runs targets of make in order, and ends with the time of each, also after a failure.
#
# usage: scripts/run-steps.sh [--keep-going] [--jobs N] [--beside TARGETS] STEP...
#
# A STEP is a target and its variables, as one argument. With --jobs, up to N steps run at a time. Each then writes to a file in
# .build/steps, which is printed when the step has completed. TARGETS are made meanwhile, with the CPU time that the steps leave.
# The step `wait` waits for them and for all earlier steps, and prints their output. Later steps run alone.
set -uo pipefail
cd "$(dirname "$0")/.."
keeps_going=false
jobs=1
targets=()
logs=.build/steps
while true; do
    case ${1:?usage: $0 [--keep-going] [--jobs N] [--beside TARGETS] STEP...} in
        --keep-going) keeps_going=true && shift ;;
        --jobs) jobs=$2 && shift 2 ;;
        --beside) read -ra targets <<<"$2" && shift 2 ;;
        *) break ;;
    esac
done
mkdir -p $logs
# Without `env`, a command in the background ignores Ctrl-C.
interruptible=(env --default-signal=INT,QUIT)

times=
status=0
duration() { printf '%3d:%02d  %s' $(($1 / 60)) $(($1 % 60)) "$2"; }
trap 'printf "\n%s%s\n" "$times" "$(duration $SECONDS "in all")"' EXIT

# usage: record NAME START STATUS
record() {
    local name=$1
    [ "$3" = 0 ] || { status=$3 && name+=" FAILED"; }
    times+=$(duration $((SECONDS - $2)) "$name")$'\n'
}

# The target and the start time of each step in the background, by process id.
declare -A target=() start=()
collect_step() {
    local process result
    wait -n -p process "${!target[@]}"
    result=$?
    echo "== output of make ${target[$process]}"
    cat "$logs/${target[$process]}.log"
    record "make ${target[$process]}" "${start[$process]}" $result
    unset "target[$process]"
}

if [ ${#targets[@]} != 0 ]; then
    [[ " $* " = *" wait "* ]] || set -- "$@" wait
    "${interruptible[@]}" chrt --idle 0 scripts/run-steps.sh --keep-going "${targets[@]}" &>$logs/beside.log &
    beside=$!
fi
for step; do
    [ ${#target[@]} -lt "$jobs" ] || collect_step
    [ $status = 0 ] || $keeps_going || break
    read -ra arguments <<<"$step"
    now=$SECONDS
    if [ "$step" = wait ]; then
        while [ ${#target[@]} != 0 ]; do collect_step; done
        now=$SECONDS
        echo "== wait for ${targets[*]}"
        tail --lines +1 --follow --pid "$beside" $logs/beside.log
        wait "$beside"
        record "wait for ${targets[*]}" $now $?
        jobs=1
        continue
    fi
    echo "== make ${arguments[0]}"
    if [ "$jobs" = 1 ]; then
        make --no-print-directory "${arguments[@]}"
        record "make ${arguments[0]}" $now $?
    else
        "${interruptible[@]}" make --no-print-directory "${arguments[@]}" &>"$logs/${arguments[0]}.log" &
        target[$!]=${arguments[0]}
        start[$!]=$now
    fi
done
while [ ${#target[@]} != 0 ]; do collect_step; done
exit $status
