#!/bin/bash
# Checks that the events of a node reach a real journald, and that the node is not blocked if journald stops, is killed
# or starts again.
#
#   WRITE="raftctl --endpoint ADDRESS --timeout 60s put key value" \
#       TRACE="raftctl --endpoint ADDRESS trace --level trace" \
#       Tests/EndToEnd/system/journald.sh raftd run --config FILE
#
# WRITE is a command that writes a key, and TRACE a command that makes the node record all events. Without them there is
# no load. The command must record raft.node.started and end on SIGTERM.
#
# The test starts its own journald in a separate mount namespace, so that this host's journal is not changed. Needs
# root and systemd. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
[ $# -gt 0 ] || { echo "usage: $0 COMMAND [ARGUMENT]..." >&2; exit 64; }
# shellcheck source=common.bash
. "$(dirname "$0")/common.bash"
needs journalctl unshare mount
isolate_mounts "$@"
prepare

journald=/lib/systemd/systemd-journald
journal=
undo() {
    kill -CONT "$journal" 2>/dev/null
    kill -TERM "$journal" 2>/dev/null
    wait "$journal" 2>/dev/null
}
records() {
    journalctl --sync 2>/dev/null
    journalctl --quiet --output=json --no-pager "$@"
}
has_record() { [ -n "$(records "$@")" ]; }

mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/systemd/journald.conf.d /run/systemd/journal /run/log/journal
printf '[Journal]\nStorage=volatile\nReadKMsg=no\nAudit=no\nForwardToWall=no\nForwardToSyslog=no\n' \
    > /run/systemd/journald.conf.d/test.conf
"$journald" &
journal=$!
check "journald starts" eventually test -S /run/systemd/journal/socket

"$@" 2>"$work/program.log" &
process[program]=$!
check "the node's start is in the journal" eventually has_record RAFT_EVENT=raft.node.started
record=$(records RAFT_EVENT=raft.node.started | head -n 1)
for field in MESSAGE MESSAGE_ID PRIORITY SYSLOG_IDENTIFIER CODE_FILE CODE_LINE CODE_FUNC RAFT_EVENT RAFT_TIME \
    RAFT_CLUSTER RAFT_NODE; do
    check "the record has $field" grep -q "\"$field\":\"" <<< "$record"
done
id=$(grep -oE '"MESSAGE_ID" *: *"[0-9a-f]{32}"' <<< "$record" | grep -oE '[0-9a-f]{32}')
check "the record can be found by its MESSAGE_ID" has_record "MESSAGE_ID=${id:-none}"

load_one() { $WRITE >/dev/null 2>>"$work/errors"; }
# load NAME: makes $writes writes and prints how many it made per second. If the node waited for the journal, they would
# fail.
writes=400
load() {
    local begin number=0
    begin=$(now)
    while [ $number -lt $writes ] && load_one; do number=$((number + 1)); done
    check "$1: $writes writes succeed" test $number = $writes
    echo "    $((number * 1000 / ($(now) - begin + 1))) per second"
}

if [ -n "${WRITE:-}" ] && ! eventually load_one; then
    check "a write succeeds" false
elif [ -n "${WRITE:-}" ]; then
    check "the trace level can be changed" eval "$TRACE >/dev/null"
    load "with a journal"
    kill -STOP "$journal"
    # A write causes about six records, so that the queue of 4,096 records becomes full.
    writes=1000
    load "while journald is stopped"
    writes=400
    kill -CONT "$journal"
    check "the number of dropped records is reported" eventually has_record RAFT_EVENT=raft.records.dropped
    echo "    $(records RAFT_EVENT=raft.records.dropped | grep -oEm 1 '"RAFT_COUNT":"[0-9]+"')"
    kill -KILL "$journal"
    wait "$journal" 2>/dev/null
    load "without a journal"
    "$journald" &
    journal=$!
    since="@$(date +%s.%N)"
    load "with a journal again"
    check "records reach the new journald" eventually has_record --since "$since" RAFT_EVENT=raft.entries.applied
    TRACEPARENT=00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01 load_one
    check "a trace can be found by its id" eventually has_record TRACE_ID=4bf92f3577b34da6a3ce929d0e0e4736 RAFT_SPAN=raft.persist
fi

# A stopped journald accepts about ten datagrams and then blocks all writers.
kill -STOP "$journal"
kill -TERM "${process[program]}"
check "the node ends while journald is stopped" eventually ended program
wait "${process[program]}"
check "the node ended with exit code 0" test $? = 0
conclude
