#!/bin/bash
# Tests the services for `raftctl archive` and its upload with a real systemd (a part of packaging/check.sh).
#
#   Tests/EndToEnd/system/maintenance.sh DIRECTORY-OF-PROGRAMS
#
# The programs and units are installed in a temporary container. Needs root, systemd-nspawn, rclone and minio. Exit codes:
# 0 passed, 1 failed, 77 this host cannot run the test.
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
    places=(--bind-ro="$directory/../../..:/opt/source" --bind-ro="$binaries:/opt/programs")
    for program in rclone minio; do
        path=$(command -v $program) || skip "needs $program, which Tests/EndToEnd/packaging/check.sh installs"
        places+=(--bind-ro="$(realpath "$path"):/usr/local/bin/$program")
    done
    box_start --private-network "${places[@]}" ||
        skip "systemd does not start in a container on this host"
    box bash /opt/source/Tests/EndToEnd/system/maintenance.sh --inside
    exit
fi

# The rest of this file runs in the container.

binaries=/usr/bin
PATH=$PATH:/usr/local/bin
archive=/var/lib/raftd-archive/1
export RAFTCTL_ENDPOINTS=unix:/run/raftd/1.client.sock
property() { systemctl show --value --property "$2" "$1"; }
# override UNIT LINE...: replaces the test's changes to a unit.
override() {
    mkdir -p "/etc/systemd/system/$1.d"
    printf '%s\n' "${@:2}" >"/etc/systemd/system/$1.d/test.conf"
    systemctl daemon-reload
}
has_logged() { journalctl --quiet -u raftd-archive@1 | grep "$1" >/dev/null; }
is_archived() { [[ $($binaries/raftctl archive $archive --verify) =~ through\ entry\ ([0-9]+) ]] && ((BASH_REMATCH[1] >= $1)); }
archive_catches_up() {
    local commit
    commit=$(ctl metrics | sed -n 's/^raft_commit_index //p')
    # The log may end with pulses, which are archived with the next write.
    quietly ctl put archived "$commit" && eventually is_archived "$commit"
}
term() { ctl metrics | grep '^raft_term '; }

say "installing"
PREFIX=/usr UNIT_TYPE=notify /opt/source/scripts/install-daemon.sh /opt/programs/{raftd,raftctl} || exit 1
systemd-sysusers raftd.conf 2>/dev/null && systemd-tmpfiles --create raftd.conf && mkdir /etc/raftd || exit 1
for id in 1 2 3; do
    # As in a cluster across hosts, a client of one node does not reach the others.
    cp /usr/share/raftd/examples/$id.yaml /etc/raftd
    echo "clients.advertise: ['tcp:10.0.0.$id:7200', 'unix:/run/raftd/elsewhere.sock']" >>/etc/raftd/$id.yaml
done
# The archiver leaves 1 GiB free, so 4 MiB fill this file system.
mkdir /var/lib/raftd-archive && mount -t tmpfs -o size=1028m,mode=755 tmpfs /var/lib/raftd-archive || exit 1
systemctl daemon-reload
check "the unit has no errors" systemd-analyze verify --man=no --recursive-errors=yes raftd-archive@1.service
check "the service is sandboxed (exposure level at most 0.5)" quietly systemd-analyze security --no-pager --offline=true \
    --threshold=5 /usr/lib/systemd/system/raftd-archive@.service
systemctl start raftd.target
check "the cluster is formed" quietly ctl bootstrap
check "a value can be written" quietly ctl put key first
check "node 1 must relay, because node 2 leads" quietly ctl transfer-leader 2

say "archiving"
systemctl --quiet enable --now raftd-archive@1.service
check "a full backup is taken" eventually has_logged "full backup through"
first=$(echo $archive/*/*.backup)
ctl put key second >/dev/null
check "a later write is archived" archive_catches_up
check "only the user raftd can read the files" test "$(find $archive -printf '%u %m\n' | sort -u | xargs)" = "raftd 600 raftd 700"

say "uploading to object storage"
# guide FIRST-WORD: prints the block of the guide that begins with this word.
guide() { sed -n '/^## Off-site backups/,/^## /p' /opt/source/Documentation.docc/Backups.md | sed -n "/^$1/,/^\`/p" | sed '$d'; }
with_settings() { (set -a && . /etc/raftd/offsite.env && RCLONE_CONFIG=/dev/null && eval "$1"); }
upload_is() { [ "$(property raftd-offsite@1.service ActiveState)" = "$1" ]; }
guide REMOTE= | sed 's|https://.*|http://127.0.0.1:9000|' >/etc/raftd/offsite.env
check "the units have no errors" systemd-analyze verify --man=no --recursive-errors=yes raftd-offsite@1.{service,timer}
check "the service is sandboxed (exposure level at most 1.2)" quietly systemd-analyze security --no-pager --offline=true \
    --threshold=12 /usr/lib/systemd/system/raftd-offsite@.service
override raftd-offsite@1.timer '[Timer]' 'OnUnitInactiveSec=3s'
check "the commands of the guide work" bash -ec "$(guide chmod)"
check "the unit fails while the server is down" eventually upload_is failed
with_settings 'systemd-run --quiet --unit minio -E HOME=/tmp -E MINIO_BROWSER=off -E MINIO_ROOT_USER=$RCLONE_S3_ACCESS_KEY_ID \
    -E MINIO_ROOT_PASSWORD=$RCLONE_S3_SECRET_ACCESS_KEY minio server --address 127.0.0.1:9000 /tmp/minio'
check "a bucket is created" eventually with_settings 'rclone mkdir $REMOTE 2>/dev/null'
check "the timer's next run succeeds" eventually upload_is inactive
check "the bucket can be restored" quietly with_settings 'rclone copy $REMOTE /tmp/bucket && raftctl archive /tmp/bucket/*/* --verify'
systemctl stop minio.service

say "filling the archiver's disk"
before=$(term)
head -c 5M /dev/zero >/var/lib/raftd-archive/filling
ctl put key third >/dev/null
check "the archiver ends with an error" eventually has_logged "MiB free"
check "writes go on" quietly ctl put key fourth
check "there was no election" test "$(term)" = "$before"
rm /var/lib/raftd-archive/filling
check "it comes back by itself, without a gap" archive_catches_up

say "pruning"
override raftd-archive@1.service '[Service]' 'Environment="OPTIONS=--full-every 1s --keep 1"'
systemctl restart raftd-archive@1.service
is_pruned() { quietly ctl put key more && [ ! -e "$first" ]; }
check "the first backup is deleted" eventually is_pruned
check "the rest is complete" archive_catches_up

say "losing all data"
systemctl stop raftd@{1,2,3}.service
systemctl restart raftd-archive@1.service
check "the archiver does not start its node" test "$(property raftd@1.service ActiveState)" = inactive
sha256sum $archive/*/*.{backup,entries} >/tmp/checksums
rm -r /var/lib/raftd/*
systemctl start raftd@{1,2,3}.service
check "a new cluster is formed" quietly ctl bootstrap
has_two_clusters() { [ "$(dirname $archive/*/*.backup | sort -u | wc -l)" = 2 ]; }
check "the new, empty cluster gets its own folder" eventually has_two_clusters
check "the old files stay" sha256sum --quiet --check /tmp/checksums

say "removing the package"
sh /opt/source/packaging/deb/prerm remove
check "the archiver stops" test "$(systemctl is-active raftd-archive@1.service)" = inactive
check "the uploads stop" test "$(systemctl is-active raftd-offsite@1.timer)" = inactive

[ "$failures" = 0 ] || journalctl --no-pager --quiet -u 'raftd-archive@*' -u 'raftd-offsite@*' -n 60
shopt -s nullglob
work=$(mktemp -d)
conclude
