#!/bin/bash
# Takes a backup, and then deletes all but the last KEEP backups of the same cluster. If anything fails, nothing is deleted.
#
# usage: rotate-backups DIRECTORY KEEP [OPTION...]    the options are those of raftctl backup
#
# A file is called NUMBER-TIME-CLUSTER.backup. The number gives the order, because a clock can be wrong. CLUSTER is the
# identity of the cluster: if all data is lost and an empty cluster is formed, its backups do not displace the good ones.
set -euo pipefail
shopt -s nullglob
export LC_ALL=C
fail() {
    echo "rotate-backups: $*" >&2
    exit 1
}
[ $# -ge 2 ] || fail "usage: rotate-backups DIRECTORY KEEP [OPTION...]"
directory=$1 keep=$2
[[ $keep =~ ^[1-9][0-9]{0,5}$ ]] || fail "KEEP is '$keep': write a number from 1 to 999999"
[[ -d $directory && -w $directory ]] || fail "cannot write in $directory: create it, and give it to the user $(id -un)"
exec 9<"$directory"
flock --nonblock 9 || fail "another backup is being written to $directory: wait until it has ended"

# The file appears only when it is complete, verified and synced.
report=$("${RAFTCTL:-raftctl}" backup --force "${@:3}" -- "$directory/new")
[[ $report =~ of\ cluster\ ([0-9a-f]+)$ ]] || fail "raftctl named no cluster in '$report': do not use --output"
cluster=${BASH_REMATCH[1]}

cd -- "$directory"
numbered='[0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]-*Z'
last=0
for file in $numbered-*.backup; do last=${file%%-*}; done
name=$(printf '%08d-%s-%s.backup' $((10#$last + 1)) "$(date --utc +%Y%m%dT%H%M%SZ)" "$cluster")
mv new "$name"
# The new name must survive a power failure before an old backup goes.
sync .
echo "$PWD/$name: $report"

backups=($numbered-"$cluster".backup)
for ((position = 0; position < ${#backups[@]} - keep; position++)); do rm --verbose "${backups[position]}"; done
