#!/bin/bash
# Follows the section "raftd with your modules" of the guide "A daemon of your own", with a real systemd.
#
# A package outside the repository has a sink. Its daemon takes over a cluster of three raftd under load, by a rolling
# restart, and raftd takes it back. No write may fail or be lost, and journald must have the fields all the time.
#
#   Tests/EndToEnd/system/plugin.sh DIRECTORY-OF-PROGRAMS [OPTION...]
#
# The daemon is built as the guide says. With options of `swift build`, it is built with these instead, for example in
# the folder of `make test-all`. PLUGIN_DAEMON=FILE is such a daemon that is already built.
#
# Needs root and systemd-nspawn. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
directory=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=common.bash
. "$directory/common.bash"

# build_daemon [OPTION...]: builds the package in the working directory, and prints the path of its daemon.
build_daemon() {
    local options=(-c release --static-swift-stdlib)
    [ $# = 0 ] || options=("$@")
    swift build "${options[@]}" --product event-file-daemon >&2 &&
        echo "$(swift build "${options[@]}" --show-bin-path)/event-file-daemon"
}

if [ "${1:?usage: $0 DIRECTORY-OF-PROGRAMS [OPTION...]}" != --inside ]; then
    needs systemd-nspawn nsenter unshare mount pgrep
    # shellcheck source=systemd-box.bash
    . "$directory/systemd-box.bash"
    repository=$(cd "$directory/../../.." && pwd)
    daemon=${PLUGIN_DAEMON:+$(realpath "$PLUGIN_DAEMON")}
    use_programs "$1"
    shift
    prepare
    undo() { box_stop; }

    say "booting systemd"
    # Do not mount anything in /tmp, because the container has its own.
    mkdir "$work/files"
    box_start --private-network --bind-ro="$directory:/opt/raft-tests" --bind-ro="$work/files:/opt/files" ||
        skip "systemd does not start in a container on this host"

    say "writing and building the package"
    set -e
    cd "$work/files"
    "$binaries/raftd" new sink event-file --package "$repository" >/dev/null
    [ -n "$daemon" ] || daemon=$(cd event-file && build_daemon "$@")
    [ "$daemon" -ef event-file/.build/release/event-file-daemon ] ||
        install -D "$daemon" event-file/.build/release/event-file-daemon
    DESTDIR=$PWD PREFIX=/usr UNIT_TYPE=notify "$repository/scripts/install-daemon.sh" "$binaries"/{raftd,raftctl}
    # The guide's commands, without their sudo.
    sed -n '/^## raftd with your modules/,/^## /s/^sudo //p' "$repository/Sources/RaftDaemon/Documentation.docc/Daemons.md" >commands
    set +e
    box bash /opt/raft-tests/plugin.sh --inside
    exit
fi

# The rest of this file runs in the container.

binaries=/usr/bin
plugin=/usr/local/bin/event-file-daemon
work=$(mktemp -d /tmp/raft-system.XXXXXX)
# The timeout is long, so that calls do not fail because the host is busy.
load_timeout=60s
export RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock,unix:/run/raftd/2.client.sock,unix:/run/raftd/3.client.sock
endpoint() { echo "unix:/run/raftd/$1.client.sock"; }
main_of() { systemctl show --value --property MainPID "raftd@$1.service"; }
is_healthy() { ctl status --strict >"$work/status.log" 2>&1; }

# as_in_guide PATTERN: runs the guide's commands that match, in the package. Fails if there are none.
as_in_guide() {
    local commands
    commands=$(grep -E "$1" /opt/files/commands) && (cd /opt/files/event-file && bash -e -c "$commands")
}

# has_fields ID: checks that the running process of a node has sent journald an event with its fields.
has_fields() {
    journalctl --sync
    journalctl --quiet --no-pager --output=export -u "raftd@$1" "_PID=$(main_of "$1")" SYSLOG_IDENTIFIER=raftd \
        RAFT_CLUSTER=demo "RAFT_NODE=$1" >"$work/records"
    local name
    for name in MESSAGE_ID RAFT_EVENT RAFT_TERM; do grep -aq "^$name=." "$work/records" || return 1; done
}

# roll PROGRAM: restarts one node after the other, and checks that each then runs this program.
roll() {
    local id
    for id in 1 2 3; do
        check "node $id restarts" systemctl restart "raftd@$id"
        check "it runs $1" test "/proc/$(main_of $id)/exe" -ef "$1"
        check "the cluster is healthy" eventually is_healthy
        check "journalctl shows its fields" eventually has_fields $id
        check "writes continue" goes_on 20
    done
}

say "starting a cluster of three raftd"
cp -r /opt/files/usr /
systemd-sysusers raftd.conf
systemd-tmpfiles --create raftd.conf
mkdir -p /etc/raftd
for id in 1 2 3; do
    # With snapshots this frequent, the purged log cannot rebuild the store. The timing is for debug builds on a busy host.
    sed -E "/^(node|transport|clients):/s/([ /])1([,. ])/\1$id\2/g
        s/^raft:.*/raft: { heartbeat: 200ms, election: 1s..2s, snapshotEntries: 50, logRetained: 20 }/" \
        /usr/share/doc/raftd/example.yaml >/etc/raftd/$id.yaml
done
systemctl daemon-reload
check "the target starts" systemctl start raftd.target
check "the cluster is formed" quietly ctl bootstrap
start_load 1 3
check "writes succeed" goes_on 150

say "swapping the plugin's daemon in"
check "the guide's commands install it" as_in_guide '^install|daemon-reload'
check "it has the modules of raftd, and the sink" \
    test "$(diff <(raftd plugins) <($plugin plugins) | grep '^[<>]' | tr -s ' ')" = "> trace sink event-file"
roll $plugin
for id in 1 2 3; do check "the sink has the events of node $id" grep -q '^[a-z]* raft\.' /var/lib/raftd/$id.events; done
check "the guide's commands show the sink's events" grep -q '^[a-z]* raft\.' <(as_in_guide '^tail')
check "the guide's commands show the fields" grep -q RAFT_EVENT= <(as_in_guide '^journalctl')
check "no acknowledged write is lost" eval 'stop_load && nothing_is_lost "with the plugin"'

say "swapping raftd back in"
start_load 2 3
rm /etc/systemd/system/raftd@.service.d/event-file.conf
systemctl daemon-reload
roll /usr/bin/raftd
stop_load
check "no write has failed" no_call_failed
check "none of $(acknowledged) acknowledged writes is lost" nothing_is_lost "at the end"
check "all nodes have the same keys" nodes_agree 1 2 3

say "starting a node with another state machine"
systemctl stop raftd@3
# Opening the storage alone writes to LOCK and to the files of LMDB. The mark shows whether a start was committed.
contents() { find /var/lib/raftd/3 /var/lib/raftd/3.mark -type f ! -name LOCK ! -name 'raft.*' -exec sha256sum {} + | sort; }
contents >"$work/before"
timeout 60 setpriv --reuid raftd --regid raftd --clear-groups \
    $plugin run --config /etc/raftd/3.yaml --set machine.module=sql 2>"$work/other.log"
check "it exits with 64" test $? = 64
check "it names both state machines" grep -q "the cluster has the state machine '.*', and this node has" "$work/other.log"
check "it has changed nothing" diff "$work/before" <(contents)
check "raftd starts on that data" systemctl start raftd@3
check "all nodes have the same keys" nodes_agree 1 2 3

[ "$failures" = 0 ] || journalctl --no-pager --quiet -u 'raftd@*' -n 60 --output=short-monotonic
conclude
