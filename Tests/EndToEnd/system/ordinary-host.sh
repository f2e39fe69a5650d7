#!/bin/bash
# Tests that the Debian package and its services survive what happens on an ordinary host, with a real systemd.
#
#   Tests/EndToEnd/system/ordinary-host.sh PACKAGE.deb [PART...]    by default all parts, after the tutorial's commands
#
#   upgrade   an upgrade asks nothing and restarts nothing, even if the new release would not start
#   faults    a late address is no final failure; exit code 64 is one, also while clients connect; SIGABRT ends a node
#   offline   the service starts after root has restored or recovered it, from input that only root can read
#   disk      data on another disk: the errors name the remedy, and the mark detects a rollback, which is final
#
# Needs root and systemd-nspawn. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
directory=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=common.bash
. "$directory/common.bash"

if [ "${1:-}" != --inside ]; then
    if [ ! -f "${1:-}" ]; then
        echo "usage: $0 PACKAGE.deb [PART...]" >&2
        exit 64
    fi
    needs systemd-nspawn nsenter unshare mount pgrep ip python3
    # shellcheck source=systemd-box.bash
    . "$directory/systemd-box.bash"
    prepare
    undo() { box_stop; }
    box_start --private-network --bind-ro="$directory/../../..:/opt/source" --bind-ro="$(realpath "$1"):/opt/raftd.deb" ||
        skip "systemd does not start in a container on this host"
    box bash /opt/source/Tests/EndToEnd/system/ordinary-host.sh --inside "${@:2}"
    exit
fi

# The rest of this file runs in the container.

shift
binaries=/usr/bin
work=$(mktemp -d)
cd "$work" || exit 1
export RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock
property() { systemctl show --value --property "$2" "raftd@$1.service"; }
is_active() { [ "$(property "$1" ActiveState)" = active ]; }
has_restarted() { [ "$(property "$1" NRestarts)" -ge "$2" ]; }
has_failed_with() { [ "$(property "$1" ActiveState) $(property "$1" ExecMainStatus)" = "failed $2" ]; }
has_logged() { journalctl --sync && journalctl --quiet --unit "raftd@$1" --grep "$2" >/dev/null; }
processes() { for id in 1 2 3; do property $id MainPID; done; }
# guide FILE HEADING: prints the first block of code below a heading.
guide() { awk -v heading="## $2" '$0 == heading { found = 1 } found && /^```/ { if (++fences == 2) exit; next } fences' \
    "/opt/source/Documentation.docc/$1"; }
stop_all() { systemctl stop raftd.target raftd@{1,2,3} 2>/dev/null; }
has_key() { [ "$(ctl get key)" = value ]; }
# alone: leaves only the settings of node 1, as the only member of a cluster without data.
alone() {
    stop_all
    rm -rf /etc/raftd/* /var/lib/raftd/*
    sed '/^members/s/, "2=.*/]/' /usr/share/raftd/examples/1.yaml >/etc/raftd/1.yaml
}
form_alone() { systemctl start raftd@1 && quietly ctl bootstrap && quietly ctl put key value; }

# stays_down CODE: starts node 1 while clients connect, and checks that it fails with this exit code, and only once.
stays_down() {
    local starts
    : >attempts
    python3 -c '
import socket, time
while True:
    for name in "1.sock", "1.client.sock":
        with socket.socket(socket.AF_UNIX) as client:
            client.setblocking(False)
            client.connect_ex("/run/raftd/" + name)
    print(flush=True)
    time.sleep(0.01)' >>attempts &
    local clients=$!
    count_starts() { journalctl --sync && journalctl --quiet --unit raftd@1 --grep '^Starting' | wc -l; }
    has_tried() { [ "$(wc -l <attempts)" -ge "$1" ]; }
    eventually has_tried 1
    starts=$(count_starts)
    systemctl start raftd@1 2>/dev/null
    check "node 1 fails with exit code $1" eventually has_failed_with 1 "$1"
    # These attempts outlast RestartSec.
    eventually has_tried $(($(wc -l <attempts) + 300))
    kill $clients
    check "clients do not start it again" test "$(count_starts)" = $((starts + 1))
}

upgrade() {
    local before
    dpkg-deb --raw-extract /opt/raftd.deb newer
    sed -i 's/^Version: .*/&+next/' newer/DEBIAN/control
    find newer -name '*.yaml' -exec sed -i '1s/$/ Another comment./' {} +
    printf '#!/bin/sh\nexit 64\n' >newer/usr/bin/raftd
    dpkg-deb -Znone --build newer newer.deb >/dev/null
    # Some images answer dpkg's questions in its options.
    rm -rf newer /etc/dpkg/dpkg.cfg.d/*
    echo "# Edited." >>/etc/raftd/1.yaml
    before=$(processes)
    check "a release that cannot start installs without a question" eval 'dpkg --install newer.deb </dev/null >output 2>&1'
    check "it says that a restart is due" grep -q 'rolling restart is due.*raftd@1.service raftd@2.service raftd@3' output
    check "no node was restarted" test "$(processes)" = "$before"
    check "writes succeed" quietly ctl put upgraded yes
    needrestart_skips() {
        perl -e 'our %nrconf; do "/etc/needrestart/conf.d/raftd.conf"; my $rules = $nrconf{override_rc};
            exit !grep { $ARGV[0] =~ /$_/ && !$rules->{$_} } keys %$rules' "$1"
    }
    check "needrestart leaves the nodes alone" needrestart_skips raftd@1.service
    check "the previous release installs again" quietly dpkg --install /opt/raftd.deb
    rm newer.deb
}

faults() {
    alone
    check "a cluster of one is formed" form_alone
    check "the node has no backtracer" grep -qzx SWIFT_BACKTRACE=enable=no "/proc/$(property 1 MainPID)/environ"
    systemctl kill --kill-who=main --signal=ABRT raftd@1
    check "SIGABRT ends it, and it restarts" eventually eval 'has_restarted 1 1 && is_active 1'

    stop_all
    echo 'metrics: { listen: ["tcp:10.0.0.1:9464"], allowInsecureTCP: true }' >>/etc/raftd/1.yaml
    systemctl start --no-block raftd@1
    check "without its address, the node is restarted again and again" eventually has_restarted 1 12
    ip address add 10.0.0.1/32 dev lo
    check "it starts when the address is there" eventually is_active 1
    check "its sockets are active" systemctl --quiet is-active raftd-client@1.socket
    check "it serves" has_key

    stop_all
    echo "raft.heartbeet: 50ms" >>/etc/raftd/1.yaml
    stays_down 64
}

offline() {
    # serves NAME: checks the files that a command has left, and that the service works with them.
    serves() {
        check "$1: all files belong to raftd" test -z "$(find /var/lib/raftd ! -user raftd -o ! -group raftd)"
        check "$1: the service starts, and has the data" eval 'systemctl start raftd@1 && has_key'
        stop_all
    }
    restores() {
        rm -rf /var/lib/raftd/*
        check "$1 is restored" quietly raftd restore --config /etc/raftd/1.yaml "$2"
        serves "$1"
    }
    alone
    check "a cluster of one is formed" form_alone
    # Only root can enter the working directory.
    raftctl archive archive 2>/dev/null >&2 &
    local archiver=$!
    check "it is archived" eventually eval 'raftctl archive archive --verify >/dev/null 2>&1'
    kill $archiver
    wait $archiver
    quietly ctl backup backup
    stop_all
    restores "a backup" "$work/backup"
    restores "standard input" - <backup
    restores "a pipe" <(cat backup)
    restores "an archive" "$work/archive"

    rm -rf /var/lib/raftd/*
    check "nothing is restored beside a mark that raftd cannot write" \
        grep -q 'set node.mark' <(raftd restore --config /etc/raftd/1.yaml --set node.mark=/etc/1.mark backup 2>&1)
    check "that leaves no data" test -z "$(ls /var/lib/raftd)"
    echo frames >backup-wal
    check "a file is not restored without its write-ahead log" \
        grep -q 'not complete without' <(raftd restore --config /etc/raftd/1.yaml backup 2>&1)
    rm -rf /var/lib/raftd/*
    raftd replay --config /etc/raftd/1.yaml archive >output 2>&1
    check "a replay reads the archive" grep -q 'nothing was compared' output
    check "it leaves no file of root" test -z "$(find /var/lib/raftd ! -user raftd)"

    rm -rf /var/lib/raftd/*
    cp /usr/share/raftd/examples/*.yaml /etc/raftd
    check "a cluster of three is formed" eval 'systemctl start raftd.target && quietly ctl bootstrap && quietly ctl put key value'
    stop_all
    cp -r /var/lib/raftd/2 survivor
    check "the state is inspected" quietly raftd inspect --config /etc/raftd/1.yaml --state
    local recover=(raftd recover --config /etc/raftd/1.yaml --survivor 1 --survivor "2=$work/survivor" --accept older)
    check "node 1 is recovered" quietly "${recover[@]}" --confirm "$("${recover[@]}" 2>&1 | sed -n 's/.*--confirm //p')"
    serves "a recovery"
}

disk() {
    alone
    mkdir -p /mnt/disk /etc/systemd/system/raftd@1.service.d
    mount -t tmpfs -o mode=755 tmpfs /mnt/disk
    install -d -o raftd -g raftd /mnt/disk/raft
    sed -i 's|data: /var/lib/raftd/1|data: /mnt/disk/raft|' /etc/raftd/1.yaml
    systemctl start raftd@1 2>/dev/null
    check "the error names ReadWritePaths=" has_logged 1 'Read-only file system.*ReadWritePaths='
    stop_all
    guide Commands.md "systemd units" >/etc/systemd/system/raftd@1.service.d/disk.conf
    systemctl daemon-reload

    sed -i.named 's|, mark: [^ ]*||' /etc/raftd/1.yaml
    systemctl start raftd@1 2>/dev/null
    check "an unwritable mark stops the start, and the error names its setting" has_logged 1 '/mnt/disk/raft\.mark.*node\.mark'
    stop_all
    mv /etc/raftd/1.yaml.named /etc/raftd/1.yaml

    check "with the guide's drop-in, a cluster is formed" form_alone
    stop_all
    cp -a /mnt/disk/raft outdated
    check "it takes another write" eval 'systemctl start raftd@1 && quietly ctl put key newer'
    stop_all
    rm -r /mnt/disk/raft/*
    cp -a outdated/. /mnt/disk/raft
    stays_down 65
    rm -r /etc/systemd/system/raftd@1.service.d
    systemctl daemon-reload
}

say "following the tutorial"
mkdir .build
cp /opt/raftd.deb .build/raftd_0_test.deb
# The container has no network for apt-get.
guide FirstCluster.md "Run it as a service" | sed 's/^apt-get install/dpkg --install/' >tutorial
check "its commands succeed" eval 'bash -e tutorial >output 2>&1 || { cat output && false; }'
check "the cluster is healthy" eventually eval 'ctl status --strict >/dev/null 2>&1'
rm -r .build

[ $# != 0 ] || set -- upgrade faults offline disk
for part; do
    say "$part"
    case $part in
        upgrade | faults | offline | disk) "$part" ;;
        *) fail "unknown part '$part': the first lines of this file list them" ;;
    esac
done
[ "$failures" = 0 ] || journalctl --no-pager --quiet -u 'raftd@*' -n 40 --output=short-monotonic
shopt -s nullglob
conclude
