#!/bin/bash
# Tests the Debian package and the services of raftd with a real systemd.
#
# Three nodes are killed, frozen, restarted and reloaded under load, and the disk of one node hangs. No
# acknowledged write may be lost.
#
#   Tests/EndToEnd/system/systemd.sh PACKAGE.deb
#
# systemd runs in a temporary container, so that the package is not installed on this host. SYSTEM_ROOT=DIR uses the
# system in DIR instead of this host's files. To create a minimal one:
#
#   debootstrap --variant=minbase --include=systemd,systemd-sysv,dbus,ca-certificates,liblmdb0,libnghttp2-14 bookworm DIR
#
# Needs root and systemd-nspawn. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
directory=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=common.bash
. "$directory/common.bash"

if [ "${1:-}" != --inside ]; then
    if [ $# != 1 ] || [ ! -f "$1" ]; then
        echo "usage: $0 PACKAGE.deb" >&2
        exit 64
    fi
    needs systemd-nspawn nsenter unshare mkfs.ext4 mount umount fsfreeze pgrep
    # shellcheck source=systemd-box.bash
    . "$directory/systemd-box.bash"
    prepare
    undo() {
        # Processes that wait for the disk could not end otherwise.
        fsfreeze --unfreeze "$work/disk" 2>/dev/null
        box_stop
    }
    say "booting systemd"
    # Node 3 has its own disk, which can be frozen.
    make_disk disk 1024 2>/dev/null || skip "this host cannot mount a file with ext4"
    # Do not mount anything in /tmp, because the container has its own.
    places=(--bind="$work/disk:/var/lib/raftd/3" --bind-ro="$directory:/opt/raft-tests")
    places+=(--bind-ro="$(realpath "$1"):/opt/raftd.deb")
    box_start --private-network "${places[@]}" || skip "systemd does not start in a container on this host"
    box bash /opt/raft-tests/systemd.sh --inside
    exit
fi

# The rest of this file runs in the container.

binaries=/usr/bin
export RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock,unix:/run/raftd/2.client.sock,unix:/run/raftd/3.client.sock
endpoint() { echo "unix:/run/raftd/$1.client.sock"; }
property() { systemctl show --value --property "$2" "raftd@$1.service"; }
is_active() { [ "$(property "$1" ActiveState)" = active ]; }
status_is() { [[ $(property "$1" StatusText) == $2 ]]; }
restarted() { [ "$(property "$1" NRestarts)" -gt "$2" ] && is_active "$1"; }
sockets_are() { [ "$(systemctl is-active "raftd-peer@$1.socket" "raftd-client@$1.socket" | sort -u)" = "$2" ]; }
other_than() { for id in 1 2 3; do [ "$id" = "$1" ] || echo "$id"; done; }
records() { journalctl --sync 2>/dev/null; journalctl --quiet --no-pager --output=cat "$@"; }
has_record() { [ -n "$(records "$@")" ]; }

say "installing the package"
check "the package installs" dpkg --install /opt/raftd.deb
cp /usr/share/raftd/examples/*.yaml /etc/raftd
rmdir /var/lib/raftd/3/lost+found
chown raftd: /var/lib/raftd/3
work=$(mktemp -d /tmp/raft-system.XXXXXX)
# The timeout is long, so that calls do not fail because the host is busy.
load_timeout=60s
for unit in raftd@1.service raftd-peer@1.socket raftd-client@1.socket raftd.target raftd-archive@1.service; do
    check "$unit has no errors" systemd-analyze verify --man=no --recursive-errors=yes "$unit"
done
check "the service is sandboxed (exposure level at most 1.2)" quietly systemd-analyze security --no-pager --offline=true --threshold=12 \
    /usr/lib/systemd/system/raftd@.service
for id in 1 2 3; do check "the settings of node $id are valid" quietly raftd check --config /etc/raftd/$id.yaml; done
for file in man/man8/raftd.8 man/man1/raftctl.1 man/man5/raftd.yaml.5 bash-completion/completions/raftctl fish/vendor_completions.d/raftd.fish; do
    check "$file exists" test -s "/usr/share/$file"
done

say "starting a cluster of three"
# Use a short watchdog timeout, so that a frozen node is noticed soon.
mkdir -p /etc/systemd/system/raftd@.service.d
printf '[Service]\nWatchdogSec=3s\n' >/etc/systemd/system/raftd@.service.d/watchdog.conf
systemctl daemon-reload
check "the target starts" systemctl start raftd.target
for id in 1 2 3; do check "node $id is active" eventually is_active $id; done
check "the cluster is formed from the members in the settings" quietly ctl bootstrap
# Checks the status of all nodes, and sets `leader`.
statuses_agree() {
    leader=$(leader_among 1 2 3) && status_is "$leader" "ready: node $leader leads in term *" || return 1
    for id in $(other_than "$leader"); do
        status_is "$id" "ready: node $id is a follower of node $leader in term *" || return 1
    done
}
check "the status of all nodes names the leader" eventually statuses_agree
check "a value can be written" quietly ctl put first one
check "the value can be read" test "$(ctl get first)" = one
check "the nodes run as the user raftd" test "$(stat -c %U "/proc/$(property 1 MainPID)")" = raftd

say "reading the journal"
check "the journal has an election" eventually has_record RAFT_EVENT=raft.leader.elected
record=$(journalctl --quiet --no-pager --output=json RAFT_EVENT=raft.leader.elected | tail -n 1)
for field in MESSAGE MESSAGE_ID PRIORITY SYSLOG_IDENTIFIER CODE_FILE RAFT_CLUSTER RAFT_NODE RAFT_TERM _SYSTEMD_UNIT; do
    check "the record of the election has $field" grep -qE "\"$field\" ?: ?\"" <<<"$record"
done
id=$(grep -oE '"MESSAGE_ID" ?: ?"[0-9a-f]{32}"' <<<"$record" | grep -oE '[0-9a-f]{32}')
check "the record can be found by its MESSAGE_ID" has_record "MESSAGE_ID=${id:-none}"
check "the catalogue explains the record" grep -q 'The cluster accepts writes again' \
    <(journalctl --quiet --no-pager --catalog "MESSAGE_ID=${id:-none}")

start_load 1 3
say "killing the leader, node $leader"
restarts=$(property "$leader" NRestarts)
systemctl kill --kill-who=main --signal=KILL "raftd@$leader.service"
check "another node becomes leader" quietly await_leader $(other_than "$leader")
check "systemd restarts the killed node" eventually restarted "$leader" "$restarts"
check "its sockets are active again" eventually sockets_are "$leader" active
check "it catches up" eventually status_is "$leader" "ready: *[0-9]"

leader=$(await_leader 1 2 3)
for frozen in "$leader" "$(other_than "$leader" | head -n 1)"; do
    say "freezing node $frozen$([ "$frozen" = "$leader" ] && echo ', the leader')"
    restarts=$(property "$frozen" NRestarts)
    systemctl kill --kill-who=main --signal=STOP "raftd@$frozen.service"
    check "the watchdog kills it, and systemd restarts it" eventually restarted "$frozen" "$restarts"
    check "the journal shows the reason" eventually has_record -u "raftd@$frozen" --grep 'atchdog timeout'
done
leader=$(await_leader 1 2 3)
for id in 1 2 3; do check "node $id catches up" eventually status_is $id "ready: *[0-9]"; done

say "freezing the disk of node 3"
restarts=$(property 3 NRestarts)
since="@$(date +%s.%N)"
fsfreeze --freeze /var/lib/raftd/3
check "the node records that its storage is blocked" eventually has_record --since "$since" -u raftd@3 RAFT_EVENT=raft.watchdog.withheld \
    --grep 'the storage thread'
check "the watchdog timeout expires" eventually has_record --since "$since" -u raftd@3 --grep 'atchdog timeout'
check "the other nodes accept writes" quietly ctl --endpoint "$(endpoint 1)" --endpoint "$(endpoint 2)" put third three
fsfreeze --unfreeze /var/lib/raftd/3
check "systemd restarts the node after the disk works again" eventually restarted 3 "$restarts"
check "the recording of the former process shows the problem" grep -q raft.watchdog.withheld \
    <("$binaries/raftctl" trace --merge /run/raftd/3.trace.previous)
check "node 3 catches up" eventually status_is 3 "ready: *[0-9]"

say "starting a node that needs longer than systemd's start timeout"
# Node 3 has much data to verify. It only runs for short moments until it has asked systemd for more time, and then not
# at all.
mkdir -p /etc/systemd/system/raftd@3.service.d
printf '[Service]\nTimeoutStartSec=30s\n' >/etc/systemd/system/raftd@3.service.d/start.conf
systemctl daemon-reload
head -c 400000 /dev/urandom | base64 -w 0 >"$work/value"
for number in $(seq 200); do ctl put "large-$number" - <"$work/value" >/dev/null || fail "cannot write large value $number"; done
check "node 3 catches up" eventually status_is 3 "ready: *[0-9]"
reads_back() { status_is 3 "reading and verifying its data: *"; }
# The whole start takes a fraction of a second. On a busy host, starting another program can take as long, so only
# builtins run while the node does.
find_main() {
    for file in /proc/[0-9]*/fd/*; do
        [ "$file" -ef /var/lib/raftd/3/LOCK ] && IFS=/ read -r _ _ main _ <<<"$file" && [ "$main" != "$former" ] && return
    done
}
exec {silent}<> <(:)
former=$(property 3 MainPID)
kill -KILL "$former"
end=$((SECONDS + 120))
until find_main; do [ $SECONDS -lt $end ] || { fail "node 3 was not started again" && exit 1; }; done
kill -STOP "$main"
start=$(now)
until reads_back || is_active 3 || [ "$(now)" -gt $((start + 30000)) ]; do
    sleep 1
    kill -CONT "$main"
    read -r -t 0.002 -u $silent
    kill -STOP "$main"
done
check "its status shows that it verifies its data" reads_back
while [ "$(now)" -lt $((start + 35000)) ]; do sleep 0.1; done
check "it is still starting after the timeout of 30 seconds" \
    test "$(property 3 ActiveState) $(property 3 MainPID)" = "activating $main"
kill -CONT "$main"
check "it becomes active" eventually is_active 3
check "it was not restarted" test "$(property 3 MainPID)" = "$main"
check "it catches up" eventually status_is 3 "ready: *[0-9]"
rm /etc/systemd/system/raftd@3.service.d/start.conf
systemctl daemon-reload

say "restarting the nodes one after the other, under load"
stop_load
rm -f "$work"/codes.* "$work"/errors.*
start_load 2 3
# Calls one node repeatedly. No call may fail during a restart, because systemd keeps the socket open.
ask_always() {
    local id=$1
    while [ ! -e "$work/stop" ]; do
        local code=0 error
        error=$("$binaries/raftctl" --endpoint "$(endpoint "$id")" --no-follow --timeout 60s status 2>&1 >/dev/null) || code=$?
        # With 8, the node has answered before it knew a leader.
        [[ $code == [08] ]] || echo "node $id: $code $error" >>"$work/refused"
    done
}
for id in 1 2 3; do
    ask_always $id &
    writers+=($!)
done
time_calls() {
    local begin number=0
    while [ ! -e "$work/stop" ]; do
        number=$((number + 1))
        begin=$(now)
        ctl put "timed-$number" x >/dev/null 2>>"$work/errors.timed" || echo $? >>"$work/codes.timed"
        echo $(($(now) - begin)) >>"$work/times"
    done
}
time_calls &
writers+=($!)
before=$(acknowledged)
sockets() { stat -c '%n %i' /run/raftd/*.sock; systemctl show --value --property ActiveEnterTimestamp 'raftd-*@*.socket'; }
sockets >"$work/sockets"
for id in 1 2 3; do
    check "node $id restarts" systemctl restart "raftd@$id.service"
    check "node $id catches up again" eventually status_is $id "ready: *[0-9]"
done
handed=$(records -u 'raftd@*' RAFT_EVENT=raft.transfer.completed --grep 'was transferred to' | wc -l)
check "leadership was transferred ($handed times)" test "$handed" -ge 1
check "writes succeeded during the restarts ($(($(acknowledged) - before)))" test "$(acknowledged)" -gt "$before"
stop_load
check "no write failed during the restarts" no_call_failed
echo "the slowest of $(wc -l <"$work/times") writes took $(sort -n "$work/times" | tail -n 1) ms," \
    "the median $(sort -n "$work/times" | sed -n "$(($(wc -l <"$work/times") / 2 + 1))p") ms"
check "the sockets were not replaced" diff "$work/sockets" <(sockets)
check "no call to a single node failed" test ! -s "$work/refused"
[ ! -s "$work/refused" ] || head -n 3 "$work/refused"

say "reloading the settings"
start_load 3 2
sed -i 's/level: info/level: debug/; s/heartbeat: 50ms/heartbeat: 40ms/' /etc/raftd/1.yaml
check "node 1 reloads" systemctl reload raftd@1.service
check "the node records which settings are in effect now and which later" eventually has_record -u raftd@1 RAFT_EVENT=raft.settings.reloaded \
    --grep 'in effect now: tracing.level; in effect after a restart: raft.heartbeat'
check "the new trace level is in effect" eventually has_record -u raftd@1 PRIORITY=7
cp /etc/raftd/1.yaml "$work/right.yaml"
echo "raft.heartbeet: 50ms" >>/etc/raftd/1.yaml
systemctl reload raftd@1.service
check "an invalid file is refused with one line" eventually has_record -u raftd@1 RAFT_EVENT=raft.settings.rejected \
    --grep 'unknown key raft.heartbeet'
check "the node's status shows the refused file" eventually status_is 1 "*settings not reloaded: *"
check "the node is still active" is_active 1
cp "$work/right.yaml" /etc/raftd/1.yaml
systemctl reload raftd@1.service
check "the corrected file is accepted" eventually status_is 1 "ready: *[0-9]"

say "stopping a node"
check "node 2 stops" systemctl stop raftd@2.service
check "its sockets stop too" eventually sockets_are 2 inactive
leader=$(await_leader 1 3)
check "the other nodes accept writes" quietly ctl put second two
check "calls of clients do not start node 2 again" test "$(property 2 ActiveState)" = inactive
check "node 2 ended without an error" test "$(property 2 Result)" = success
check "node 2 starts again" systemctl start raftd@2.service
check "node 2 catches up" eventually status_is 2 "ready: *[0-9]"

say "starting a node whose settings do not contain an inherited socket"
systemctl stop raftd@3.service
sed -i.right 's|unix:/run/raftd/3.client.sock|unix:/run/raftd/three.sock|' /etc/raftd/3.yaml
systemctl start raftd@3.service 2>/dev/null
check "node 3 ends and is not restarted" test "$(property 3 ExecMainStatus) $(property 3 NRestarts)" = "64 0"
check "the journal shows the reason" eventually has_record -u raftd@3 \
    --grep 'clients.listen: does not contain unix:/run/raftd/3.client.sock'
mv /etc/raftd/3.yaml.right /etc/raftd/3.yaml
systemctl reset-failed 'raftd@3.service' 'raftd-*@3.socket' 2>/dev/null
check "node 3 starts again" systemctl start raftd@3.service

stop_load
check "none of $(acknowledged) acknowledged writes is lost" nothing_is_lost "at the end"
check "all nodes have the same keys" nodes_agree 1 2 3
check "the target restarts" systemctl restart raftd.target
for id in 1 2 3; do check "node $id is active" eventually is_active $id; done
check "no acknowledged write is lost after the restart" nothing_is_lost "after the restart"
check "the package can be removed" dpkg --remove raftd
no_process_runs() { ! grep -qsx "$1" /proc/[0-9]*/comm; }
check "no process of raftd is left" no_process_runs raftd
check "the data is kept" test -s /var/lib/raftd/1/raft.mdb

if [ "$failures" != 0 ]; then
    systemctl --no-pager --lines=0 status 'raftd@*' 2>/dev/null | grep -E '●|Active|Status'
    journalctl --no-pager --quiet -u 'raftd@*' -n 60 --output=short-monotonic
fi
shopt -s nullglob
conclude
