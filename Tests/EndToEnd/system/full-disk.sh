#!/bin/bash
# Fills the disk of a node under load (rules D4, D15).
#
# The node must continue to run: it refuses writes with a clear message, answers reads, votes, and transfers leadership
# to a node with free space. When there is free space again, it must accept writes without a restart. No acknowledged
# write may be lost.
#
#   [STORAGES="sqlite lmdb"] Tests/EndToEnd/system/full-disk.sh DIRECTORY-OF-PROGRAMS
#
# Needs root and the right to mount files. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
: "${1:?usage: $0 DIRECTORY-OF-PROGRAMS}"
# shellcheck source=common.bash
. "$(dirname "$0")/common.bash"
needs mkfs.ext4 mount umount unshare fallocate
isolate_mounts "$@"
prepare
make_disk disk1 288 2>/dev/null || skip "this host cannot mount a file with ext4"
use_programs "$1"
# A node allocates up to 16 MiB in advance, and notices a full disk only when it has used them: after about 70 of these
# values.
bytes=262144
padding=$(printf "%${bytes}s" '' | tr ' ' x)
export RAFTCTL_ENDPOINTS

# fill DISK: uses all free space. The command asks for more than there is, and ext4 allocates what is left.
# Other file systems allocate nothing then, and are written full.
fill() {
    fallocate -l 1G "$work/$1/filler" 2>/dev/null
    head -c 1G /dev/zero >>"$work/$1/filler.rest" 2>/dev/null
    sync -f "$work/$1"
}
empty() { rm -f "$work/$1"/filler*; }
left() { df --output=avail -k "$work/$1" | tail -n 1 | tr -d ' '; }

# Each put has a new key. The store would free the old values of one key, so that a nearly full disk would never fill up.
refuses() {
    call_timeout=2s ask "$1" put "refused?$(now)" - <<<"$padding" >/dev/null 2>"$work/refusal"
    [ $? = 4 ] && grep -qE 'full|low on (disk )?space' "$work/refusal"
}
is_full() { [ "$(field "$1" diskFull)" = true ]; }
lacks_space() { [ "$(field "$1" lowOnSpace)" = true ] || is_full "$1"; }
# A node that gets no writes may free some space by itself, so this writes before it looks.
shows_refusal() { refuses "$1" && lacks_space "$1"; }
# notices_full ID [CHECK]: fills the disk of a node, including space that it has freed meanwhile, and checks its status.
notices_full() {
    fill "disk$1"
    "${2:-is_full}" "$1"
}
has_space() { [ "$(field "$1" diskFull)$(field "$1" lowOnSpace)" = falsefalse ]; }
leads_or_ended() { leads "$1" || ended "$1"; }
# explains ID: checks that the last line of the node's output says that there is no space.
explains() { tail -n 1 "$work/$1.log" | grep -qiE '^raftd: .*(no space|disk space|full)'; }
# check_full ID NAME: checks the behaviour of a single node with a full disk.
check_full() {
    local id=$1 name=$2
    check "$name: writes are refused" eventually refuses "$id"
    check "$name: the node still runs" runs "$id"
    echo "    $(head -n 1 "$work/refusal")"
    check "$name: the node's status shows the full disk" eventually shows_refusal "$id"
    check "$name: the node's log shows the full disk" eventually grep -qE 'has no space for entries: |is low on space' "$work/$id.log"
    ask "$id" get "$(cat "$work"/acked.* | head -n 1 | cut -f 1)" >"$work/get" 2>&1
    check "$name: reads still work" test $? = 0
}
codes() { cat "$work"/codes.* 2>/dev/null | sort | uniq -c | awk '{ printf "%s times %s, ", $1, $2 }'; }
forget_load() { rm -f "$work"/{acked,issued,codes,errors}.*; }

# test_single_node NAME node|other: fills the disk of a single node, either by the node's own writes or by another file.
test_single_node() {
    local name=$1 by=$2
    members="\"1=unix:$work/1.sock\""
    configure 1 "$work/disk1/data" "transport: { listen: [\"unix:$work/1.sock\"] }"
    RAFTCTL_ENDPOINTS=$(endpoint 1)
    forget_load
    start 1
    await_leader 1 >/dev/null || fail "$name: the node did not become leader"
    say "$name: $(left disk1) KiB left"
    start_load "$name" 3 $bytes
    [ "$by" = node ] || check "$name: the node notices the full disk" eventually notices_full 1 lacks_space
    check_full 1 "$name"
    stop_load
    echo "    $(acknowledged) acknowledged; exit codes of the others: $(codes)$(left disk1) KiB left"

    # The disk is still full. The node must be able to start, vote for itself and become leader.
    kill_node 1
    start 1
    await_leader 1 >/dev/null ||
        fail "$name: the node did not become leader after a restart with a full disk: $(tail -n 1 "$work/1.log")"
    check "$name: no acknowledged write is lost after the restart" nothing_is_lost "$name, full"
    check_full 1 "$name, after the restart"

    empty disk1
    check "$name: the node notices the free space" eventually has_space 1
    ctl put again yes >"$work/put" 2>&1
    check "$name: writes are accepted again" test $? = 0
    check "$name: no acknowledged write is lost" nothing_is_lost "$name"
    check "$name: the node was not restarted" runs 1
    kill_node 1
    rm -f "$work"/1.*sock
}

test_single_node "another file fills ext4" other
detach_disk disk1

# btrfs needs space also where it overwrites, and a full XFS refuses to allocate space that a file already has.
for kind in btrfs xfs; do
    rm -f "$work/disk1.image"
    truncate -s 400M "$work/disk1.image"
    if "mkfs.$kind" -q "$work/disk1.image" >/dev/null 2>&1 && attach_disk disk1 2>/dev/null; then
        test_single_node "another file fills $kind" other
        detach_disk disk1
    else
        say "$kind is left out: this host cannot make or mount it"
    fi
done
rm -f "$work/disk1.image"

make_disk disk1 192
fallocate -l 48M "$work/disk1/filler.ballast"
test_single_node "the node fills ext4" node
detach_disk disk1

mount -t tmpfs -o size=160M tmpfs "$work/disk1"
mounted[disk1]=$work/disk1
fallocate -l 48M "$work/disk1/filler.ballast"
test_single_node "the node fills tmpfs" node
detach_disk disk1

say "puts fill the disk, and a delete frees it"
make_disk disk1 288
forget_load
start 1
await_leader 1 >/dev/null || fail "delete: the node did not become leader"
for number in $(seq 200); do ctl put "old/$number" - <<<"$padding" >/dev/null; done
start_load delete 3 $bytes
check_full 1 delete
stop_load
check "delete: a backup works" quietly ctl backup "$work/backup"
check "delete: it is accepted" quietly ctl delete --prefix old/
check "delete: puts work again" eventually quietly ctl put again yes
check "delete: no acknowledged write is lost" nothing_is_lost delete
kill_node 1
rm -f "$work"/1.*sock
detach_disk disk1

say "the disk is too small for a new node"
make_disk disk1 24
fallocate -l 8M "$work/disk1/filler.ballast"
: >"$work/1.log"
start 1
check "too small: the node becomes leader or ends" eventually leads_or_ended 1
if runs 1; then
    ask 1 put small - <<<"$padding" >"$work/put" 2>&1
    echo "    it runs as $(field 1 role); exit code of a write: $?: $(head -n 1 "$work/put")"
    check "too small: a write succeeds or is refused with a message" test -s "$work/put"
else
    wait "${process[1]}"
    echo "    it ended with $?: $(tail -n 1 "$work/1.log")"
    check "too small: the last message explains it" explains 1
fi
kill_node 1
rm -f "$work"/1.*sock
detach_disk disk1

# Fill the disk of one of three nodes. The others must continue, and the node must catch up afterwards.
members=
for id in 1 2 3; do members+=${members:+, }\"$id=unix:$work/$id.sock\"; done
for id in 1 2 3; do
    # Each value can be in the log, in the store, in a received copy and in the store that is made of that.
    make_disk "disk$id" 768
    configure "$id" "$work/disk$id/data" "transport: { listen: [\"unix:$work/$id.sock\"] }"
    start "$id"
done
RAFTCTL_ENDPOINTS="$(endpoint 1),$(endpoint 2),$(endpoint 3)"
forget_load
for kind in leader follower; do
    leader=$(await_leader 1 2 3)
    victim=$leader
    [ $kind = leader ] || victim=$((leader % 3 + 1))
    rest=()
    for id in 1 2 3; do [ "$id" = "$victim" ] || rest+=("$id"); done
    say "the disk of the $kind, node $victim, is full"
    start_load "$kind" 3 $bytes
    began=$(now)
    check "full $kind: node $victim notices the full disk" eventually notices_full "$victim"
    check "full $kind: node $victim still runs" runs "$victim"
    echo "    after $(($(now) - began)) ms it is $(field "$victim" role): $(tail -n 1 "$work/$victim.log")"
    await_leader "${rest[@]}" >"$work/leader"
    check "full $kind: one of the other nodes is leader" test -s "$work/leader"
    check "full $kind: writes still succeed" goes_on 20
    stop_load
    check "full $kind: no acknowledged write is lost" nothing_is_lost "full $kind"
    check "full $kind: node $victim is not leader" eventually does_not_lead "$victim"
    empty "disk$victim"
    check "full $kind: node $victim notices the free space" eventually has_space "$victim"
    check "full $kind: node $victim catches up" nodes_agree 1 2 3
    check "full $kind: node $victim was not restarted" runs "$victim"
    echo "    $(acknowledged) acknowledged; exit codes of the others: $(codes)"
done
conclude
