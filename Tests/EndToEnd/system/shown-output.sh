#!/bin/bash
# Runs the commands of the guide "Tracing" for systemd, journald and spans, and compares their output with what it shows.
# Also compares the modules of raftd with their table in the guide "A daemon of your own".
#
# Each line below a prompt `$` must be in the output, apart from numbers, dates and spaces. An ellipsis stands for any
# text. The whole output is printed, so that you can copy from it.
#
#   Tests/EndToEnd/system/shown-output.sh DIRECTORY-OF-PROGRAMS
#
# Needs root and systemd-nspawn. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -uo pipefail
directory=$(cd "$(dirname "$0")" && pwd)
repository=$(cd "$directory/../../.." && pwd)
# shellcheck source=common.bash
. "$directory/common.bash"
# shellcheck source=systemd-box.bash
. "$directory/systemd-box.bash"
programs=${1:?usage: $0 DIRECTORY-OF-PROGRAMS}
needs systemd-nspawn nsenter unshare mount pgrep
prepare
undo() { box_stop; }

mask() { sed -E 's/^[A-Z][a-z]{2} [0-9]+ /DATE /; s/[0-9]+/0/g; s/ +/ /g; s/^ //'; }

# shows LINE: checks that the last command has printed this line of the guide.
shows() {
    local pattern
    pattern=$(mask <<<"$1" | sed 's/[].[*^$\\]/\\&/g; s/…/.*/g')
    grep -qx -- "$pattern" <(mask <"$work/output.log")
}

run() {
    case $1 in
        "make trace") BINARIES=$binaries "$repository/scripts/show-trace.sh" ;;
        *) box journalctl --sync && box bash -c "${1#sudo }" ;;
    esac </dev/null | tee "$work/output.log"
}

leads() { box systemctl show --value --property StatusText raftd@1 | grep '^ready: node 1 leads'; }

say "booting systemd"
mkdir -p "$work/files/etc/raftd"
box_start --private-network --bind-ro="$work/files:/opt/files" ||
    skip "systemd does not start in a container on this host"
use_programs "$programs"

modules=$("$binaries/raftd" plugins | awk '{ print $NF }' | sort)
daemons=$repository/Sources/RaftDaemon/Documentation.docc/Daemons.md
# shellcheck disable=SC2016 # The backticks are Markdown.
listed=$(sed -n '/^| module |/,/^$/p' "$daemons" | cut -d '|' -f 4 | grep -o '`[a-z]*`' | tr -d '`' | sort)
check "the guide's table has the modules of raftd" diff <(echo "$modules") <(echo "$listed")

say "starting a cluster of three, which node 1 leads"
DESTDIR=$work/files PREFIX=/usr UNIT_TYPE=notify "$repository/scripts/install-daemon.sh" "$binaries"/{raftd,raftctl}
for id in 1 2 3; do
    # The timing is for a busy host, where an election could otherwise come between two commands.
    sed -E "/^(node|transport|clients):/s/([ /])1([,. ])/\1$id\2/g; s/^raft:.*/raft: { heartbeat: 200ms, election: 1s..2s }/" \
        "$repository/packaging/example.yaml" >"$work/files/etc/raftd/$id.yaml"
done
check "the cluster is formed" box RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock bash -e -c '
    cp -r /opt/files/* /
    systemd-sysusers raftd.conf
    systemd-tmpfiles --create raftd.conf
    systemctl daemon-reload
    systemctl start raftd.target
    raftctl bootstrap --timeout 1m'
for id in 2 1; do
    check "node $id takes over" eventually box raftctl --endpoint unix:/run/raftd/1.client.sock transfer-leader $id
done
check "systemd knows that" eventually leads

# shellcheck disable=SC2016 # The backticks are Markdown.
sed -n '/^```console$/,/^```$/{/^```/!p}' "$repository/Sources/RaftTracing/Documentation.docc/Tracing.md" >"$work/shown"
check "the guide has such commands" test -s "$work/shown"
while IFS= read -r line; do
    case $line in
        '$ '*) check "$line" run "${line#'$ '}" ;;
        *) check "it prints: $line" shows "$line" ;;
    esac
done <"$work/shown"
conclude
