#!/bin/bash
# Simulates power failures under load. No acknowledged write may be lost.
#
#   [CUTS=5] [WRITERS=6] [STORAGES="sqlite lmdb"] Tests/EndToEnd/system/power-cut.sh DIRECTORY-OF-PROGRAMS
#
# There are three nodes, each with an ext4 file system in a file. A power failure shuts a file system down without
# flushing, so that all data that was not synced is lost. It affects one node, all three nodes, or all three nodes
# twice: the second time while they start.
#
# Needs root and the right to mount files. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
: "${1:?usage: $0 DIRECTORY-OF-PROGRAMS}"
# shellcheck source=common.bash
. "$(dirname "$0")/common.bash"
needs mkfs.ext4 mount umount unshare python3
isolate_mounts "$@"
prepare
cuts=${CUTS:-5}
writer_count=${WRITERS:-6}

# cut_power DIRECTORY...: shuts these file systems down without flushing.
cut_power() {
    python3 -c '
import fcntl, os, struct, sys
handles = [os.open(path, os.O_RDONLY) for path in sys.argv[1:]]
for handle in handles: fcntl.ioctl(handle, 0x8004587d, struct.pack("I", 2))
' "$@"
}

# First check that a power failure really loses data that was not synced.
make_disk probe 32 2>/dev/null || skip "this host cannot mount a file with ext4"
echo synced >"$work/probe/synced"
sync -f "$work/probe/synced"
echo lost >"$work/probe/unsynced"
cut_power "$work/probe" 2>/dev/null || skip "this kernel cannot shut down ext4"
use_programs "$1"
detach_disk probe
attach_disk probe
check "a power failure keeps synced data" grep -qs synced "$work/probe/synced"
check "a power failure loses other data" test ! -s "$work/probe/unsynced"
detach_disk probe

for id in 1 2 3; do members+=${members:+, }\"$id=unix:$work/$id.sock\"; done
for id in 1 2 3; do
    make_disk "disk$id" $((256 + 8 * cuts))
    configure "$id" "$work/disk$id/data" "transport: { listen: [\"unix:$work/$id.sock\"] }"
    start "$id" ${NODE_PREFIX:-}
done
export RAFTCTL_ENDPOINTS
RAFTCTL_ENDPOINTS="$(endpoint 1),$(endpoint 2),$(endpoint 3)"
await_leader 1 2 3 >/dev/null || fail "the cluster was not formed"

# fail_power ID...: cuts the power of these nodes, and mounts their disks again.
fail_power() {
    local id disks=()
    for id in "$@"; do disks+=("$work/disk$id"); done
    cut_power "${disks[@]}" || fail "cannot shut down the disks"
    for id in "$@"; do kill_node "$id"; done
    for id in "$@"; do
        detach_disk "disk$id" && attach_disk "disk$id" || fail "cannot mount disk$id again"
    done
}
inspect() {
    local id
    for id in "$@"; do
        if ! "$binaries/raftd" inspect --config "$work/$id.yaml" >"$work/inspect.$id" 2>&1; then
            fail "inspection of node $id: $(tail -n 1 "$work/inspect.$id")"
        fi
    done
}

declare -A kinds=([all]=0 [one]=0 [twice]=0)
cut=0
while [ $cut -lt "$cuts" ] && [ $failures = 0 ]; do
    cut=$((cut + 1))
    case $((RANDOM % 4)) in 0) kind=one ;; 1) kind=twice ;; *) kind=all ;; esac
    kinds[$kind]=$((${kinds[$kind]} + 1))
    before=$(acknowledged)
    start_load "$cut" "$writer_count"
    sleep "$(random 100 2000)"
    victims=(1 2 3)
    [ $kind != one ] || victims=($((RANDOM % 3 + 1)))
    fail_power "${victims[@]}"
    if [ $kind = one ]; then sleep "$(random 0 1000)"; else stop_load; fi
    if [ $kind = twice ]; then
        for id in 1 2 3; do start "$id" ${NODE_PREFIX:-}; done
        sleep "$(random 0 600)"
        fail_power 1 2 3
    fi
    # Inspect the data only every second time, because an inspection could also repair something by accident.
    [ $((cut % 2)) = 0 ] || inspect "${victims[@]}"
    for id in "${victims[@]}"; do start "$id" ${NODE_PREFIX:-}; done
    began=$(now)
    leader=$(await_leader 1 2 3) || fail "power failure $cut: no leader was elected"
    elected=$(($(now) - began))
    stop_load
    nothing_is_lost "power failure $cut" || true
    nodes_agree 1 2 3 || true
    printf 'power failure %s (%s): %s acknowledged, %s in total, %s found; node %s was leader after %s ms\n' "$cut" \
        "$kind${victims[*]:+ ${victims[*]}}" $(($(acknowledged) - before)) "$(acknowledged)" \
        "$(wc -l <"$work/listed")" "${leader:-none}" "$elected"
done
check "writes were acknowledged" test "$(acknowledged)" -gt 0
echo "$cut power failures (all: ${kinds[all]}, one: ${kinds[one]}, twice: ${kinds[twice]}), $(acknowledged) acknowledged keys"
conclude
