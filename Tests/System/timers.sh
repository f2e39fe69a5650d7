#!/bin/bash
# Tests the timers for backups and for `raftctl verify`, and their services, with a real systemd (`make check-packaging`).
#
#   Tests/System/timers.sh DIRECTORY-OF-PROGRAMS
#
# The programs and units are installed in a temporary container. Needs root and systemd-nspawn. Exit codes: 0 passed,
# 1 failed, 77 this host cannot run the test.
set -u
directory=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=common.bash
. "$directory/common.bash"

if [ "${1:-}" != --inside ]; then
    needs systemd-nspawn nsenter unshare mount pgrep
    # shellcheck source=systemd-box.bash
    . "$directory/systemd-box.bash"
    prepare
    use_programs "${1:?usage: $0 DIRECTORY-OF-PROGRAMS}"
    undo() { box_stop; }
    box_start --private-network --bind-ro="$directory/../..:/opt/source" --bind-ro="$binaries:/opt/programs" ||
        skip "systemd does not start in a container on this host"
    box bash /opt/source/Tests/System/timers.sh --inside
    exit
fi

# The rest of this file runs in the container.

binaries=/usr/bin
backups=/var/lib/raftd-backups/1
export RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock
property() { systemctl show --value --property "$2" "$1"; }
# override UNIT LINE...: replaces the test's changes to a unit.
override() {
    mkdir -p "/etc/systemd/system/$1.d"
    printf '%s\n' "${@:2}" >"/etc/systemd/system/$1.d/test.conf"
    systemctl daemon-reload
}
starts() { systemctl reset-failed && systemctl start "$1"; }
fails_with() { ! starts "$1" 2>/dev/null && [ "$(property "$1" ExecMainStatus)" = "$2" ]; }
numbers() { find $backups -name '0*.backup' -printf '%f\n' | sort | sed -E 's/^0*([0-9]+)-.*/\1/' | xargs; }
checksums() { (cd $backups && sha256sum -- *); }
fails_and_changes_nothing() {
    local before
    before=$(checksums)
    fails_with raftd-backup@1.service "$1" && [ "$(checksums)" = "$before" ]
}

say "installing"
PREFIX=/usr UNIT_TYPE=notify /opt/source/scripts/install-daemon.sh /opt/programs/{raftd,raftctl} || exit 1
systemd-sysusers raftd.conf 2>/dev/null && systemd-tmpfiles --create raftd.conf && mkdir /etc/raftd || exit 1
for id in 1 2 3; do
    # As in a cluster across hosts, a client of one node does not reach the others.
    sed -E "/^(node|transport|clients):/s/([ /])1([,. ])/\1$id\2/g" /usr/share/doc/raftd/example.yaml >/etc/raftd/$id.yaml
    echo "clients.advertise: ['tcp:10.0.0.$id:7200', 'unix:/run/raftd/elsewhere.sock']" >>/etc/raftd/$id.yaml
done
# A file system that can be filled.
mkdir /var/lib/raftd-backups && mount -t tmpfs -o size=4m,mode=755 tmpfs /var/lib/raftd-backups || exit 1
systemctl daemon-reload
for name in backup verify; do
    check "the units for $name have no errors" systemd-analyze verify --man=no --recursive-errors=yes raftd-$name@1.{timer,service}
    check "the service is sandboxed (exposure level at most 0.5)" quietly systemd-analyze security --no-pager --offline=true \
        --threshold=5 /usr/lib/systemd/system/raftd-$name@.service
done
systemctl start raftd.target
check "a value can be written" quietly ctl put key first
check "node 1 must relay, because node 2 leads" quietly ctl transfer-leader 2

say "waiting for the timers"
has_succeeded() { [ "$(property "$1" ExecMainExitTimestampMonotonic)" != 0 ] && [ "$(property "$1" Result)" = success ]; }
for name in backup verify; do
    override raftd-$name@1.timer '[Timer]' OnActiveSec=1ms RandomizedDelaySec=0 AccuracySec=1ms
    systemctl --quiet enable --now raftd-$name@1.timer
    check "the timer runs $name" eventually has_succeeded raftd-$name@1.service
    check "it will run again" test -n "$(property raftd-$name@1.timer NextElapseUSecRealtime)"
    systemctl stop raftd-$name@1.timer
done
check "only the user raftd can read the backup" test "$(stat -c '%U %a' $backups $backups/* | xargs)" = "raftd 700 raftd 600"

say "keeping the last backups"
override raftd-backup@1.service '[Service]' 'Environment=KEEP=2 TIMEOUT=10s'
echo mine >$backups/by-hand.backup
for value in second third; do
    ctl put key $value >/dev/null
    check "the $value backup is taken" starts raftd-backup@1.service
done
check "the last two are left, and a file with another name" test "$(numbers) $(<$backups/by-hand.backup)" = "2 3 mine"
cat >/tmp/restored.yaml <<END
node: { id: 1, data: /tmp/restored }
transport: { listen: ["unix:/tmp/restored.sock"] }
clients: { listen: ["unix:/tmp/restored.client.sock"] }
END
check "the older one can be restored" quietly $binaries/raftd restore --config /tmp/restored.yaml $backups/00000002-*
$binaries/raftd run --config /tmp/restored.yaml 2>/dev/null &
check "it has the older value" test "$(RAFTCTL_ENDPOINTS=unix:/tmp/restored.client.sock ctl get key)" = second
kill $! && wait $!
mv $backups/00000003-* "$(echo $backups/00000003-* | sed 's/-20/-29/')"
starts raftd-backup@1.service && starts raftd-backup@1.service
check "a backup with a time in the future goes in its turn" test "$(numbers)" = "4 5"

say "failing"
cat /dev/zero >/var/lib/raftd-backups/filling 2>/dev/null
check "a full disk deletes no backup" fails_and_changes_nothing 1
rm /var/lib/raftd-backups/filling
override raftd-backup@1.service '[Service]' Environment=KEEP=0
check "KEEP=0 deletes no backup" fails_and_changes_nothing 1
override raftd-backup@1.service '[Service]' 'Environment=KEEP=1 TIMEOUT=2s'
systemctl stop raftd@3.service
check "verify fails while a member is down" fails_with raftd-verify@1.service 7
systemctl stop raftd@2.service
check "a lost quorum deletes no backup" fails_and_changes_nothing 3
systemctl stop raftd@1.service
check "a stopped node deletes no backup" fails_and_changes_nothing 3
check "the node stays stopped" test "$(property raftd@1.service ActiveState)" = inactive

say "losing all data"
rm -r /var/lib/raftd/*
override raftd-backup@1.service '[Service]' Environment=KEEP=1
systemctl start raftd@{1,2,3}.service
starts raftd-backup@1.service && starts raftd-backup@1.service
check "backups of the new, empty cluster do not displace those of the old one" test "$(numbers)" = "4 5 7"

say "removing the package"
systemctl start raftd-{backup,verify}@1.timer
sh /opt/source/packaging/deb/prerm remove
check "the timers stop" test "$(systemctl is-active raftd-{backup,verify}@1.timer | sort -u)" = inactive

[ "$failures" = 0 ] || journalctl --no-pager --quiet -u 'raftd-backup@*' -u 'raftd-verify@*' -n 60
shopt -s nullglob
work=$(mktemp -d)
conclude
