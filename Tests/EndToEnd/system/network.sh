#!/bin/bash
# Creates network partitions between three nodes and removes them again.
#
#   [HOLD=10] Tests/EndToEnd/system/network.sh DIRECTORY-OF-PROGRAMS
#
# Each node has its own network namespace and address (hosts.bash). HOLD is the number of seconds for which a partial
# partition must not cause a new term.
#
# Needs root, iproute2 and nftables. Exit codes: 0 passed, 1 failed, 77 this host cannot run the test.
set -u
: "${1:?usage: $0 DIRECTORY-OF-PROGRAMS}"
# shellcheck source=common.bash
. "$(dirname "$0")/common.bash"
# shellcheck source=hosts.bash
. "$(dirname "$0")/hosts.bash"
needs ip nft
prepare
hold=${HOLD:-10}

undo() { remove_network; }
build_network 2>"$work/network.error" ||
    skip "cannot create network namespaces with a filtering bridge: $(tail -n 1 "$work/network.error")"
use_programs "$1"

for id in 1 2 3; do members+=${members:+, }\"$id=tcp:10.0.0.$id:7000\"; done
for id in 1 2 3; do
    configure "$id" "$work/data$id" "transport: { listen: [\"tcp:10.0.0.$id:7000\"], unix: { allowInsecureTCP: true } }"
    start "$id" ip netns exec "$spaces-$id"
done
export RAFTCTL_ENDPOINTS
RAFTCTL_ENDPOINTS="$(endpoint 1),$(endpoint 2),$(endpoint 3)"
leader=$(await_leader 1 2 3) || fail "the cluster was not formed over TCP"
[ $failures = 0 ] || conclude

others() { local id; for id in 1 2 3; do [ "$id" = "$1" ] || printf '%s ' "$id"; done; }
one_leader() {
    local id seen first=
    for id in 1 2 3; do
        seen=$(field "$id" leader)
        [ -n "$seen" ] && [ "$seen" != null ] && [ "${first:=$seen}" = "$seen" ] || return 1
    done
}
# keeps_its_term SECONDS ID...: checks that none of these nodes starts a new term during this time.
keeps_its_term() {
    local seconds=$1 before
    shift
    before=$(highest_term "$@")
    sleep "$seconds"
    [ "$(highest_term "$@")" = "$before" ]
}
# check_healed NAME: checks that the nodes agree again after the partition, and that no acknowledged write is lost.
check_healed() {
    local began
    began=$(now)
    check "$1: all nodes follow the same leader again" eventually one_leader
    echo "    after $(($(now) - began)) ms: node $(leader_among 1 2 3) leads term $(highest_term 1 2 3)"
    stop_load
    check "$1: all nodes have the same keys" nodes_agree 1 2 3
    check "$1: no acknowledged write is lost" nothing_is_lost "$1"
}

say "Isolated leader"
for round in 1 2 3; do
    leader=$(await_leader 1 2 3)
    read -r -a rest <<<"$(others "$leader")"
    term=$(highest_term 1 2 3)
    start_load "isolated$round" 3
    began=$(now)
    isolate "$leader"
    if heir=$(await_leader "${rest[@]}"); then
        echo "node $leader (term $term) is isolated: node $heir leads term $(field "$heir" term) after $(($(now) - began)) ms"
    else
        fail "no new leader was elected"
    fi
    check "the old leader steps down" eventually does_not_lead "$leader"
    echo "    after $(($(now) - began)) ms"
    ctl put "majority-$round" yes >"$work/put" 2>&1
    check "the majority accepts writes" test $? = 0
    ask "$leader" put "minority-$round" no >"$work/put" 2>&1
    refusal=$?
    check "the minority does not accept writes (exit code $refusal)" test $refusal != 0
    check "the old leader does not start a new term, because of pre-votes" keeps_its_term 2 "$leader"
    rejoin "$leader"
    check_healed "isolation $round"
    # Exit code 5 means that the outcome is unknown. The key can then exist.
    if [ $refusal != 5 ]; then
        ctl get "minority-$round" >"$work/get" 2>&1
        check "a write that the minority refused does not exist" test $? = 2
    fi
done

# check_partial NAME: checks a partition in which each node can still reach another one (V10).
check_partial() {
    local began
    began=$(now)
    # On a busy host there can be another election, but not one after the other.
    check "$1: no new term for $hold s" eventually keeps_its_term "$hold" 1 2 3
    echo "    after $(($(now) - began)) ms; term $term before, now $(highest_term 1 2 3); $(leader_among 1 2 3) leads"
    check "$1: writes are accepted" quietly ctl put "partial-$1" yes
    check "$1: writes still succeed under load" goes_on
}
say "Partial partitions"
for kind in leader-and-follower followers leader-unheard follower-unheard; do
    leader=$(await_leader 1 2 3)
    read -r -a rest <<<"$(others "$leader")"
    term=$(highest_term 1 2 3)
    start_load "$kind" 3
    case $kind in
        leader-and-follower) part "$leader" "${rest[0]}" ;;
        followers) part "${rest[0]}" "${rest[1]}" ;;
        leader-unheard) drop "$leader" "${rest[0]}" ;;
        follower-unheard) drop "${rest[0]}" "$leader" ;;
    esac
    check_partial "$kind"
    heal
    check_healed "$kind"
done

say "No node can reach another one"
for pair in "1 2" "1 3" "2 3"; do part $pair; done
for id in 1 2 3; do check "node $id is not leader" eventually does_not_lead "$id"; done
check "no new term starts, because of pre-votes" keeps_its_term 3 1 2 3
heal
check_healed "after the full partition"
echo "$(acknowledged) acknowledged keys; term $(highest_term 1 2 3)"
conclude
