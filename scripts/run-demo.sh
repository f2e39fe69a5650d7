#!/usr/bin/env bash
# Starts a cluster of three processes, kills the leader, and shows that no acknowledged write is lost (`make run`).
#
# KEEP=1 leaves the cluster running, with the page for operators on free ports of loopback.
# ETCD=1 also shows etcd's API, on the ports 23791 to 23793 of loopback.
# SQL=1 runs the state machine sql instead of the key-value store, with the gateway hrana on the three ports after PORT (8080).
# Both gateways are open to all users of the host.
# BINARIES is the directory of raftd and raftctl, and STORAGE the storage module (lmdb).
#
# It also runs on macOS, which has bash 3.2 and the tools of BSD.
set -euo pipefail

binaries=${BINARIES:-.build/release}
storage=${STORAGE:-lmdb}
writes=${WRITES:-200}
directory=$(mktemp -d "${TMPDIR:-/tmp}/raft-demo.XXXXXX")
# By the id of a node. Process 0 is the writer.
process=() page=()
if [[ $(date +%N) = *N ]]; then
    now() { perl -MTime::HiRes=time -e 'printf "%.0f", time * 1e9'; }
else
    now() { date +%s%N; }
fi
started_at=$(now)

say() { printf '\n== %s\n' "$*"; }
fail() {
    printf 'run-demo: %s\n' "$*" >&2
    for id in 1 2 3; do
        if [ -f "$directory/$id.log" ]; then
            printf -- '-- the last lines of node %s:\n' "$id" >&2
            tail -n 15 "$directory/$id.log" >&2
        fi
    done
    exit 1
}
stop_all() {
    local id
    for id in "${!process[@]}"; do kill -TERM "${process[$id]}" 2>/dev/null || true; done
    for id in "${!process[@]}"; do wait "${process[$id]}" 2>/dev/null || true; done
}
finish() {
    local code=$?
    trap - EXIT INT TERM
    if [ "${KEEP:-0}" != 1 ] || [ "$code" != 0 ]; then
        stop_all
        rm -rf "$directory"
    fi
    exit "$code"
}
trap finish EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
# A writer that has died must fail the next write, and not kill this script.
trap : PIPE

endpoint() { echo "unix:$directory/$1.client.sock"; }
export RAFTCTL_ENDPOINTS
RAFTCTL_ENDPOINTS="$(endpoint 1),$(endpoint 2),$(endpoint 3)"
ctl() { "$binaries/raftctl" --timeout 10s "$@"; }
# field ID NAME: prints a field of a node's status (not of its inner objects), or nothing if the node does not respond.
field() {
    { "$binaries/raftctl" --endpoint "$(endpoint "$1")" --no-follow --timeout 1s --output json status 2>/dev/null || true; } |
        sed -E -e :inner -e 's/(.)\{[^{}]*\}/\1/' -e 't inner' | sed -nE 's/.*"'"$2"'": *"?([A-Za-z0-9_]+)"?[,}].*/\1/p'
}
milliseconds() { echo $((($(now) - $1) / 1000000)); }

uses_etcd() { [ "${ETCD:-0}" = 1 ]; }
# post ID PATH JSON PATTERN: shows a call of etcd's API at a node, and its answer, which must match. A watch has no end, so
# it is read for a second.
post() {
    local url=http://127.0.0.1:2379$1/v3/$2 seconds=10 answer
    [ "$2" != watch ] || seconds=1
    echo "\$ curl $url -d '$3'"
    answer=$(curl --silent --noproxy '*' --max-time $seconds "$url" -d "$3") || true
    echo "$answer"
    [[ $answer =~ $4 ]] || fail "node $1 did not answer $2 as expected"
}
uses_sql() { [ "${SQL:-0}" = 1 ]; }
sql_address() { echo "127.0.0.1:$((${PORT:-8080} + $1))"; }
# hrana ID PATTERN STATEMENT...: shows statements that one HTTP request runs at a node, and the answer, which must match.
hrana() {
    local id=$1 pattern=$2 url body answer
    shift 2
    url=http://$(sql_address "$id")/v3/pipeline
    body=$(printf '{"type":"execute","stmt":{"sql":"%s"}},' "$@")
    body="{\"requests\":[$body{\"type\":\"close\"}]}"
    echo "\$ curl $url -d '$body'"
    answer=$(curl --silent --noproxy '*' --max-time 120 "$url" -d "$body") || true
    echo "$answer"
    [[ $answer =~ $pattern && $answer != *'"error"'* ]] || fail "node $id did not answer as expected"
}
if uses_sql && uses_etcd; then fail "a cluster has one state machine: choose ETCD=1 or SQL=1"; fi

# write_keys FIRST LAST: writes these keys one after the other, each with a commit of its own, and fails unless each is acknowledged.
# One process sends them all, because starting a debug build of raftctl takes far longer than a write.
if uses_sql; then
    module=sql
    start_writer() { ctl sql 'CREATE TABLE demo (key TEXT PRIMARY KEY, value TEXT)' >/dev/null; }
    write_keys() {
        local number statements=() answer
        for ((number = $1; number <= $2; number++)); do
            statements+=("INSERT INTO demo VALUES ('key-$number', 'value-$number')")
        done
        answer=$(hrana "${survivors[0]}" . "${statements[@]}")
        [ "$(grep -o '"affected_row_count":1' <<<"$answer" | wc -l)" -eq ${#statements[@]} ] || fail "a write was not acknowledged"
    }
    stop_writer() { :; }
    list() { ctl sql 'SELECT key, value FROM demo WHERE key LIKE ?' "$1%" | awk -v OFS='\t' 'NR > 1 { print $1, $2 }'; }
else
    module=keyvalue
    transact() {
        local answer
        echo "$1" >&7 && read -r answer <&8 && [[ $answer = succeeded* ]] || fail "$1 was not acknowledged"
    }
    start_writer() {
        mkfifo "$directory/requests" "$directory/answers"
        "$binaries/raftctl" --timeout 10s txn --each-line <"$directory/requests" >"$directory/answers" &
        process[0]=$!
        exec 7>"$directory/requests" 8<"$directory/answers"
        transact "get key-1"
    }
    write_keys() {
        local number
        for ((number = $1; number <= $2; number++)); do transact "put key-$number value-$number"; done
    }
    stop_writer() {
        exec 7>&- 8<&-
        wait "${process[0]}"
        unset 'process[0]'
    }
    list() { ctl list "$@"; }
fi
if uses_etcd || uses_sql; then command -v curl >/dev/null || "$(dirname "$0")/install-packages.sh" curl; fi

start() {
    "$binaries/raftd" run --config "$directory/$1.yaml" >"$directory/$1.out" 2>>"$directory/$1.log" &
    process[$1]=$!
}

# leader_among ID...: waits until one of these nodes is leader, and prints its id.
leader_among() {
    local deadline=$((SECONDS + 20)) id
    while [ $SECONDS -lt $deadline ]; do
        for id in "$@"; do
            if [ "$(field "$id" role)" = leader ]; then
                echo "$id"
                return 0
            fi
        done
        sleep 0.02
    done
    return 1
}

say "Start three nodes in $directory, with Unix sockets and the storage $storage"
port=9464
for id in 1 2 3; do
    cat >"$directory/$id.yaml" <<YAML
cluster: demo
node: { id: $id, data: $directory/$id }
storage: { module: $storage }
transport: { module: unix, listen: ["unix:$directory/$id.sock"] }
clients: { listen: ["unix:$directory/$id.client.sock"] }
machine: { module: $module }
raft: { bootstrapDelay: 0s }
tracing: { sink: stderr, level: info }
YAML
    if uses_etcd; then echo "gateways: { etcd: { listen: [\"tcp:127.0.0.1:2379$id\"], allowInsecureTCP: true } }" >>"$directory/$id.yaml"; fi
    if uses_sql; then echo "gateways: { hrana: { listen: [\"tcp:$(sql_address "$id")\"], allowInsecureTCP: true } }" >>"$directory/$id.yaml"; fi
    if [ "${KEEP:-0}" = 1 ]; then
        while (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do port=$((port + 1)); done
        page[$id]=127.0.0.1:$((port++))
        echo "metrics: { listen: [\"tcp:${page[$id]}\"] }" >>"$directory/$id.yaml"
    fi
    "$binaries/raftd" check --config "$directory/$id.yaml" >/dev/null
    start "$id"
done

cluster=$(ctl bootstrap --member "1=unix:$directory/1.sock" --member "2=unix:$directory/2.sock" \
    --member "3=unix:$directory/3.sock") || fail "cannot form the cluster"
leader=$(leader_among 1 2 3) || fail "no leader was elected"
echo "cluster $cluster, leader is node $leader"
survivors=()
for id in 1 2 3; do [ "$id" = "$leader" ] || survivors+=("$id"); done

say "Write $writes keys, one at a time; each is acknowledged when a majority has stored it on disk"
start_writer
before=$(now)
write_keys 1 "$writes"
wrote_in=$(milliseconds "$before")
echo "all were acknowledged, in $wrote_in ms"

if uses_etcd; then
    say "Write color=red through etcd's API at the leader; keys and values are in base64"
    post "$leader" kv/put '{"key":"Y29sb3I=","value":"cmVk"}' '"revision"'
    echo "raftctl get color prints $(ctl get color)"
fi

say "Kill the leader, node $leader, with SIGKILL"
old=$leader
before=$(now)
kill -KILL "${process[$old]}"
wait "${process[$old]}" 2>/dev/null || true
acknowledged=$((writes + 1))
write_keys $acknowledged $acknowledged
served_in=$(milliseconds "$before")
stop_writer
leader=$(leader_among "${survivors[@]}") || fail "no new leader was elected"
echo "node $leader has taken over; the next write was acknowledged after $served_in ms"

say "Check that no acknowledged write is lost"
list key- >"$directory/list.txt"
found=$(grep -c "" "$directory/list.txt" || true)
[ "$found" = $acknowledged ] || fail "found only $found of $acknowledged keys"
for number in $(seq 1 $acknowledged); do printf 'key-%s\tvalue-%s\n' "$number" "$number"; done | LC_ALL=C sort >"$directory/expected.txt"
LC_ALL=C sort "$directory/list.txt" | cmp -s - "$directory/expected.txt" || fail "a key has a wrong value"
echo "all $found keys have their values"

if uses_etcd; then
    say "Read color at one survivor, write color=blue at the other, and watch both changes"
    post "${survivors[0]}" kv/range '{"key":"Y29sb3I="}' '"value":"cmVk"'
    post "${survivors[1]}" kv/put '{"key":"Y29sb3I=","value":"Ymx1ZQ=="}' '"revision"'
    post "${survivors[0]}" watch '{"create_request":{"key":"Y29sb3I=","start_revision":1}}' 'cmVk.*Ymx1ZQ=='
fi

if uses_sql; then
    say "Delete all rows over HTTP at one survivor and roll back, then count them at the other"
    hrana "${survivors[0]}" "\"affected_row_count\":$acknowledged" BEGIN "DELETE FROM demo" ROLLBACK
    hrana "${survivors[1]}" "\"value\":\"$acknowledged\"" "SELECT count(*) FROM demo"
fi

say "Restart node $old and wait until it has caught up"
target=$(field "$leader" commitIndex)
before=$(now)
start "$old"
deadline=$((SECONDS + 20))
while :; do
    applied=$(field "$old" appliedIndex)
    [ -n "$applied" ] && [ "$applied" -ge "$target" ] && break
    [ $SECONDS -lt $deadline ] || fail "node $old did not catch up: it applied ${applied:-nothing} of $target entries"
    sleep 0.02
done
caught_up_in=$(milliseconds "$before")
echo "node $old has applied entry $applied after $caught_up_in ms"
# The other follower connects to it a moment later.
for _ in {1..50}; do ctl status --strict &>/dev/null && break || sleep 0.1; done
ctl status

say "Summary"
case $(cd "$binaries" && pwd -P) in */debug) build="debug, several times slower than release" ;; *) build=release ;; esac
printf '%-44s %s\n' \
    "programs" "$build" \
    "writes acknowledged, found after failover" "$acknowledged, $found" \
    "time for a write" "$((wrote_in / writes)).$((wrote_in * 10 / writes % 10)) ms" \
    "time from SIGKILL to the next write" "$served_in ms" \
    "time to restart and catch up" "$caught_up_in ms" \
    "total time" "$(milliseconds "$started_at") ms"

if [ "${KEEP:-0}" = 1 ]; then
    say "The cluster is still running. To use it:"
    echo "export RAFTCTL_ENDPOINTS=$RAFTCTL_ENDPOINTS"
    echo "$binaries/raftctl status"
    if uses_etcd; then echo "export ETCDCTL_ENDPOINTS=127.0.0.1:23791,127.0.0.1:23792,127.0.0.1:23793"; fi
    if uses_sql; then echo "For SQLAlchemy: sqlite+raft://$(sql_address 1) (or node 2: $(sql_address 2), node 3: $(sql_address 3))"; fi
    echo "To see it in a browser: http://${page[1]}/ (or node 2: http://${page[2]}/, node 3: http://${page[3]}/)"
    echo "To see it fail over: kill ${process[$leader]}, which is the leader, node $leader"
    echo "To stop it: kill ${process[*]}; rm -rf $directory"
fi
