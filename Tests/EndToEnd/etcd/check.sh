#!/bin/bash
# Checks raftd's gateway for etcd's API from outside. Each part starts a new cluster of three, and gets the tools that it needs.
#
# usage: Tests/EndToEnd/etcd/check.sh [PART...]    by default all parts but the last four
#
#   model        random requests get the same answers as from model.py, in both formats
#   edges        locks, elections, large messages, users at a member that lags, limits, and metrics
#   etcd         many more random requests get the same answers as from real etcd, and from model.py, which checks more rights
#   etcdctl      etcdctl works, also with TLS and roles
#   guides       the commands of the guides "Clients of etcd" and "Secure etcd's API" work
#   snapshots    raftd and real etcd start from each other's snapshot files
#   access       after a move, the same clients get in as before, with each combination of etcd's TLS flags
#   import-time  a snapshot of MIB (1024) mebibytes, with values of VALUE_BYTES (1024), is imported within a minute
#   patroni      Patroni switches PostgreSQL over; needs root
#   kubernetes   the API server of Kubernetes works; then again with TLS, while leaders are killed, and as a user with one prefix
#   move-kubernetes, move-patroni
#                the guide "Moving from etcd" moves them to raftd and back while they run, with OBJECTS objects (10000); needs root
#   storage      Kubernetes' own tests of its storage layer pass; their first build takes six minutes of CPU
#   faults       the guarantees hold while nodes are killed, frozen and cut off, for DURATION seconds (120)
#   sick         Kubernetes and etcd's Go client go on when one member cannot serve; needs root. FAULTS chooses among
#                "removed full hung halted", of which each takes a minute. VICTIMS chooses among "follower leader"
#   amplify      small requests that cause much work halt no member that has a small disk and little memory, and deletes
#                bring the writes back; needs root. SEED repeats a run
#   checks       `model` and `faults` find faults that are planted for them
#   fuzz         the nodes bear attacks, for DURATION seconds (120) (`make fuzz`)
#   bursts       legal, expensive requests cost no election and little memory, and others are served (`make fuzz`)
#   large        a store of 8 GiB with 1 GiB of memory, a huge delete, an offline member, and a full disk; needs root
#                and 40 GB of disk. CASES chooses among "memory delete offline full"
#   soak         nothing grows in MINUTES (60) of Kubernetes' load with faults; RESULTS is a directory (`make soak`)
#
# BINARIES is the directory of raftd, with the traits Etcd and TLS; by default .build/static/release.
# BRIEF=1 makes `fuzz` and `bursts` assert nothing about time or elections. The brief tests run them so, and `faults`.
# SYSTEM=etcd puts real etcd in its place, to test a check itself. Parts with TLS then fail.
. "$(dirname "$0")/common.sh"
get_python
[ "${SYSTEM:-}" != etcd ] || get_etcd
cluster() { $python "$here/cluster.py" "$@"; }
faults() { $python "$here/faults.py" "$@"; }

# with_model FAULT COMMAND...: runs a command beside a new model.py. It has JSON on $PORT, and gRPC on the next port.
with_model() {
    local status=0 model
    start model $python "$here/model.py" "$PORT" "$1"
    model=$!
    for _ in {1..600}; do (: >"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null && break || sleep 0.1; done
    "${@:2}" || status=$?
    kill $model
    wait $model || true
    return $status
}
# The part inside a cluster. compare JSON GRPC OPTION...: compares its follower with a reference, in both formats.
compare() {
    $python "$here/differ.py" "$1" "$FOLLOWER" "${@:3}" && $python "$here/differ.py" "$2" "${FOLLOWER/http/grpc}" "${@:3}"
}
export -f compare
export here python
model=("http://127.0.0.1:$PORT" "grpc://127.0.0.1:$((PORT + 1))")

[ $# -gt 0 ] || set -- model edges etcd etcdctl guides snapshots access import-time patroni kubernetes move-kubernetes move-patroni storage faults sick amplify checks
for part; do
    echo "== $part"
    case $part in
        model) with_model none cluster bash -c 'compare "$@"' - "${model[@]}" --seed 4 --runs 2 --steps 400 ;;
        edges)
            $python "$here/edges.py"
            [ "${SYSTEM:-}" = etcd ] || $python "$here/users.py"
            [ "${SYSTEM:-}" = etcd ] || $python "$here/operating.py"
            ;;
        etcd)
            get_etcd
            reference=http://127.0.0.1:$((PORT + 2)) peer=http://127.0.0.1:$((PORT + 3))
            start etcd etcd --data-dir "$work/data" --listen-client-urls $reference --advertise-client-urls $reference \
                --listen-peer-urls $peer --initial-advertise-peer-urls $peer --initial-cluster default=$peer --bcrypt-cost 4
            await 30 'etcd runs' 'is healthy' etcdctl --endpoints $reference endpoint health
            cluster bash -c 'compare "$@"' - $reference ${reference/http/grpc} --etcd --runs "${RUNS:-40}"
            kill "${processes[-1]}"
            wait "${processes[-1]}" || true
            with_model none cluster bash -c 'compare "$@"' - "${model[@]}" --runs "${RUNS:-40}"
            ;;
        etcdctl)
            need openssl openssl
            cluster "$here/check-etcdctl.sh"
            cluster --tls "$here/check-etcdctl.sh"
            ;;
        guides)
            need openssl openssl
            need curl curl
            get_etcd
            get_from_pypi etcd3gw etcd3gw
            $python "$here/guides.py"
            ;;
        snapshots)
            get_etcd
            $python "$here/snapshots.py"
            ;;
        access)
            need openssl openssl
            get_etcd
            GRPC_VERBOSITY=NONE $python "$here/access.py"
            ;;
        import-time)
            get_etcd
            $python "$here/snapshots.py" --time "${MIB:-1024}" --value-bytes "${VALUE_BYTES:-1024}"
            ;;
        patroni) cluster "$here/check-patroni.sh" ;;
        kubernetes)
            need openssl openssl
            get_etcd
            cluster "$here/check-kubernetes.sh"
            cluster --tls "$here/check-kubernetes.sh" --as-user
            cluster --tls "$here/check-kubernetes.sh" --kill-leaders
            ;;
        move-kubernetes | move-patroni) "$here/check-move.sh" "${part#move-}" ;;
        storage) "$here/kubernetes-storage/run.sh" "${SYSTEM:-raftd}" ;;
        faults) faults --seconds "${DURATION:-120}" ;;
        sick)
            [ "$(id -u)" = 0 ] || fail "run this as root: it mounts a small disk, and attaches strace to a node"
            need openssl openssl
            need strace strace
            get_kubernetes
            (get_go; go build -o "$work/sick-clients" "$here/sick-clients.go")
            for fault in ${FAULTS:-removed full hung halted}; do
                for victim in ${VICTIMS:-follower leader}; do
                    $python "$here/sick.py" "$work/sick-clients" "$fault" --victim "$victim"
                done
            done
            ;;
        amplify)
            [ "$(id -u)" = 0 ] || fail "run this as root: it mounts small disks"
            $python "$here/amplify.py" ${SEED:+--seed "$SEED"}
            ;;
        checks)
            declare -A found=([none]='no violation' [stale-read]='reply is stale' [early-expiry]='lease ended early'
                [early-progress]='progress reply is early' [lost-event]='a gap|progress reply is early'
                [split-revision]='a part of a revision')
            for fault in "${!found[@]}"; do
                with_model "$fault" expect "faults.py with the fault $fault" "${found[$fault]}" faults --model "$PORT" --seconds 3
            done
            expect 'faults.py with stale reads of a real cluster' 'reply is stale' faults --seconds 5 --serializable
            for fault in keep-lease keep-token first-key one-branch; do
                with_model $fault expect "differ.py with the fault $fault" DIFFERENCE \
                    cluster bash -c 'compare "$@"' - "${model[@]}" --runs 20
            done
            ;;
        fuzz) $python "$here/fuzz.py" --seconds "${DURATION:-120}" ;;
        bursts)
            $python "$here/bursts.py"
            [ "${BRIEF:-}" = 1 ] || $python "$here/bursts.py" --follower
            ;;
        large)
            get_load
            $python "$here/large.py" ${CASES:-}
            ;;
        soak)
            get_load
            $python "$here/soak.py" "${RESULTS:-.build/soak}" --minutes "${MINUTES:-60}"
            ;;
        *) fail "unknown part '$part': the first lines of this file list them" ;;
    esac
done
