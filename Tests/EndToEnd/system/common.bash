# Functions for the system tests: they start nodes, call raftctl, write keys under load, and check the results.
#
# A test first calls `needs COMMAND...` and `prepare`, then `use_programs` when it knows that it can run on this
# host, and `conclude` at the end. Its files are in "$work". A function `undo` can clean up other things.

failures=0
work=
members=
declare -A process=() mounted=()
PATH=$PATH:/usr/sbin:/sbin

# The Debian packages of commands that may be missing on a small system.
declare -A package_of=(
    [fallocate]=util-linux [fsfreeze]=util-linux [ip]=iproute2 [journalctl]=systemd [mkfs.ext4]=e2fsprogs [mount]=mount
    [nft]=nftables [nsenter]=util-linux [openssl]=openssl [pgrep]=procps [python3]=python3
    [systemd-nspawn]=systemd-container [umount]=mount [unshare]=util-linux
)
# Prints the packages of all missing commands.
missing_packages() {
    local command
    for command in "${!package_of[@]}"; do
        command -v "$command" >/dev/null || echo "${package_of[$command]}"
    done | sort -u
}

# skip REASON: ends the test with the exit code 77, which means skipped.
skip() {
    echo "skipped: $*" >&2
    exit 77
}

# needs COMMAND...: skips the test if it does not run as root or a command is missing.
needs() {
    local command
    [ "$(id -u)" = 0 ] || skip "needs root"
    for command in "$@"; do
        : "${package_of[$command]:?add the package of $command to package_of}"
        command -v "$command" >/dev/null || skip "needs $command (package ${package_of[$command]})"
    done
}

# Restarts the test in a separate mount namespace. Otherwise commands such as `ip netns exec` could copy the mounts of a
# test, and a file system would stay in use after the test has unmounted it.
isolate_mounts() {
    [ "${RAFT_TEST_MOUNTS:-}" != "$$" ] || return 0
    unshare --mount --propagation private true 2>/dev/null || skip "this host has no mount namespaces"
    RAFT_TEST_MOUNTS=$$ exec unshare --mount --propagation private -- "$0" "$@"
}

# Creates the directory "$work", and makes sure that the test always cleans up.
prepare() {
    work=$(mktemp -d "${TMPDIR:-/tmp}/raft-system.XXXXXX")
    trap finish EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
}

# use_programs DIRECTORY: sets the directory of raftd and raftctl.
use_programs() {
    local program
    binaries=$(cd "$1" && pwd)
    for program in raftd raftctl; do
        if [ ! -x "$binaries/$program" ]; then
            echo "$program is not in $1: run make deb" >&2
            exit 64
        fi
    done
}

finish() {
    local code=$? id
    trap - EXIT INT TERM
    stop_load
    for id in "${!process[@]}"; do kill_node "$id"; done
    if declare -F undo >/dev/null; then undo; fi
    for id in "${!mounted[@]}"; do umount "${mounted[$id]}" || umount --lazy "${mounted[$id]}"; done
    if [ "${KEEP:-0}" = 1 ] || { [ "$failures" != 0 ] && [ "${KEEP_FAILED:-0}" = 1 ]; }; then
        echo "kept: $work"
    else
        rm -rf "$work"
    fi
    exit "$code"
}

conclude() {
    if [ "$failures" != 0 ]; then
        echo "$failures checks failed"
        local log
        for log in "$work"/*.log; do
            printf -- '-- last lines of %s:\n' "${log##*/}"
            tail -n 12 "$log"
        done
        exit 1
    fi
    echo "all checks passed"
}

say() { printf '== %s\n' "$*"; }
# fail MESSAGE: prints and counts a failure. The test continues.
fail() {
    echo "FAILED: $*"
    failures=$((failures + 1))
}
# check NAME COMMAND...: runs the command, and counts a failure if it fails.
check() {
    local name=$1
    : "${2:?check needs a command}"
    shift
    if "$@"; then echo "ok: $name"; else fail "$name"; fi
}
# eventually COMMAND...: repeats the command until it succeeds, for at most two minutes. After a failed check it only
# waits one minute, because other checks often fail for the same reason.
eventually() {
    local end=$((SECONDS + (failures == 0 ? 120 : 60)))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.02
    done
}
quietly() { "$@" >/dev/null; }
now() { echo $(($(date +%s%N) / 1000000)); }
# random LOW HIGH: prints a random time between LOW and HIGH milliseconds, in seconds.
random() {
    local milliseconds=$(($1 + (RANDOM * 32768 + RANDOM) % ($2 - $1 + 1)))
    printf '%d.%03d' $((milliseconds / 1000)) $((milliseconds % 1000))
}

# configure ID DATA [YAML-LINE]...: writes the settings of a node. The variable `members` contains the list of members.
# STORAGES="sqlite lmdb" names the storages of nodes 1, 2 and so on, which are repeated for further nodes.
configure() {
    local id=$1 data=$2 storages
    shift 2
    read -ra storages <<<"${STORAGES:-lmdb}"
    {
        echo "cluster: system-test"
        echo "node: { id: $id, data: $data }"
        echo "storage: { module: ${storages[(id - 1) % ${#storages[@]}]} }"
        echo "clients: { listen: [\"$(endpoint "$id")\"] }"
        echo "members: [$members]"
        echo "bootstrap: true"
        echo "tracing: { sink: stderr, level: info }"
        [ $# = 0 ] || printf '%s\n' "$@"
    } >"$work/$id.yaml"
}
endpoint() { echo "unix:$work/$1.client.sock"; }

# start ID [PREFIX...]: starts a node, with the command PREFIX in front of raftd.
start() {
    local id=$1
    shift
    "$@" "$binaries/raftd" run --config "$work/$id.yaml" >/dev/null 2>>"$work/$id.log" &
    process[$id]=$!
}
kill_node() {
    [ -n "${process[$1]:-}" ] || return 0
    kill -KILL "${process[$1]}" 2>/dev/null
    wait "${process[$1]}" 2>/dev/null
    unset "process[$1]"
}
runs() { kill -0 "${process[$1]}" 2>/dev/null; }
ended() { ! runs "$1"; }

# Calls raftctl for the cluster. The variable `call_timeout` is the timeout of the call.
ctl() { "$binaries/raftctl" --timeout "${call_timeout:-60s}" "$@"; }
# ask ID ARGUMENT...: calls raftctl for one node.
ask() {
    local id=$1
    shift
    "$binaries/raftctl" --endpoint "$(endpoint "$id")" --no-follow --timeout "${call_timeout:-60s}" "$@"
}
# field ID NAME: prints a field of a node's status (not of its inner objects). Fails if the node does not respond.
field() {
    { call_timeout=2s ask "$1" --output json status 2>/dev/null || [[ $? == [89] ]]; } |
        sed -E ':inner; s/(.)\{[^{}]*\}/\1/; t inner' | sed -nE 's/.*"'"$2"'": *"?([A-Za-z0-9_]+)"?[,}].*/\1/p' | grep .
}
leads() { [ "$(field "$1" role)" = leader ]; }
does_not_lead() { local role; role=$(field "$1" role) && [ "$role" != leader ]; }
# leader_among ID...: prints the id of the leader. If two nodes claim to be leader, prints the one with the higher term.
leader_among() {
    local id term best= best_term=0
    for id in "$@"; do
        if leads "$id"; then
            term=$(field "$id" term)
            if [ -n "$term" ] && [ "$term" -gt "$best_term" ]; then
                best=$id
                best_term=$term
            fi
        fi
    done
    [ -n "$best" ] && echo "$best"
}
# await_leader ID...: waits until one of these nodes is leader, and prints its id.
await_leader() { eventually leader_among "$@"; }
# highest_term ID...: prints the highest term of these nodes, which must all run.
highest_term() {
    local id
    for id in "$@"; do eventually field "$id" term; done | sort -n | tail -n 1
}

# write_keys WRITER ROUND SIZE: writes keys one after the other until the load is stopped.
#
# Before each call, a line "key TAB value" is added to issued.WRITER. When the write is acknowledged, it is added to
# acked.WRITER.
padding=$(printf '%2000s' '' | tr ' ' x)
write_keys() {
    local writer=$1 round=$2 size=$3 number=0 key value
    while [ ! -e "$work/stop" ]; do
        number=$((number + 1))
        key=key-$round-$writer-$number
        value=$key:${padding:0:$((size == 0 ? number * 37 % 1500 : size))}
        printf '%s\t%s\n' "$key" "$value" >>"$work/issued.$writer"
        if call_timeout=${load_timeout:-2s} ctl put "$key" - <<<"$value" >/dev/null 2>>"$work/errors.$writer"; then
            printf '%s\t%s\n' "$key" "$value" >>"$work/acked.$writer"
        else
            echo $? >>"$work/codes.$writer"
        fi
    done
}
declare -a writers=()
# start_load ROUND WRITERS [BYTES]: starts writers, and waits until a write is acknowledged. Values have BYTES bytes, or
# different sizes.
start_load() {
    local writer before
    before=$(acknowledged)
    rm -f "$work/stop"
    for writer in $(seq "$2"); do
        write_keys "$writer" "$1" "${3:-0}" &
        writers+=($!)
    done
    eventually has_acknowledged $((before + 1)) || fail "no write was acknowledged"
}
# goes_on [WRITES]: waits until WRITES more writes are acknowledged.
goes_on() { eventually has_acknowledged $(($(acknowledged) + ${1:-1})); }
stop_load() {
    [ ${#writers[@]} != 0 ] || return 0
    touch "$work/stop"
    wait "${writers[@]}" 2>/dev/null
    writers=()
}
acknowledged() { cat "$work"/acked.* 2>/dev/null | wc -l; }
has_acknowledged() { [ "$(acknowledged)" -ge "$1" ]; }
# Checks that no call of the load has failed. Otherwise prints the exit codes and the last errors.
no_call_failed() {
    local failed
    failed=$(cat "$work"/codes.* 2>/dev/null | sort | uniq -c | sed 's/^ */  /')
    [ -z "$failed" ] || { printf 'calls that failed, by exit code:\n%s\n' "$failed"; tail -n 3 "$work"/errors.*; return 1; }
}

# check_keys FILE NAME: checks the keys that were listed in FILE. All acknowledged writes must be there, and no others
# except those with an unknown outcome.
check_keys() {
    local lost unknown
    # The values end with a newline, which `raftctl list` prints as \n.
    sed -E 's/\\n$//' "$1" | LC_ALL=C sort >"$1.sorted"
    cat "$work"/acked.* 2>/dev/null | LC_ALL=C sort >"$work/sorted.acked"
    cat "$work"/issued.* 2>/dev/null | LC_ALL=C sort >"$work/sorted.issued"
    lost=$(LC_ALL=C comm -23 "$work/sorted.acked" "$1.sorted" | wc -l)
    unknown=$(LC_ALL=C comm -13 "$work/sorted.issued" "$1.sorted" | wc -l)
    if [ "$lost" != 0 ]; then
        fail "$2: $lost of $(wc -l <"$work/sorted.acked") acknowledged keys are lost or changed, the first:" \
            "$(LC_ALL=C comm -23 "$work/sorted.acked" "$1.sorted" | head -n 1 | cut -c 1-60)"
    fi
    if [ "$unknown" != 0 ]; then
        fail "$2: $unknown keys were never written, the first:" \
            "$(LC_ALL=C comm -13 "$work/sorted.issued" "$1.sorted" | head -n 1 | cut -c 1-60)"
    fi
    [ "$lost" = 0 ] && [ "$unknown" = 0 ]
}

# nothing_is_lost NAME: checks that all acknowledged writes can be read from the leader.
nothing_is_lost() {
    if ! ctl list key- >"$work/listed" 2>"$work/listed.error"; then
        fail "${1:-list}: $(head -n 1 "$work/listed.error")"
        return 1
    fi
    check_keys "$work/listed" "${1:-list}"
}

same_index() {
    local id applied first=
    for id in "$@"; do
        applied=$(field "$id" appliedIndex)
        [ -n "$applied" ] || return 1
        [ "${first:=$applied}" = "$applied" ] || return 1
    done
}
# nodes_agree ID...: checks that these nodes have applied the same index and have the same keys.
nodes_agree() {
    local id first=$1
    if ! eventually same_index "$@"; then
        fail "the nodes have different applied indices: $(for id in "$@"; do printf '%s:%s ' "$id" "$(field "$id" appliedIndex)"; done)"
        return 1
    fi
    for id in "$@"; do
        if ! ask "$id" list key- --consistency stale >"$work/listed.$id" 2>"$work/listed.error"; then
            fail "node $id: $(head -n 1 "$work/listed.error")"
            return 1
        fi
        if ! cmp -s "$work/listed.$first" "$work/listed.$id"; then
            fail "nodes $first and $id have different keys at the same index"
            return 1
        fi
    done
}

# make_disk NAME MEGABYTES: creates an ext4 file system in a file, and mounts it on "$work/NAME".
make_disk() {
    truncate -s "$2M" "$work/$1.image"
    mkfs.ext4 -q -F -m 0 "$work/$1.image"
    mkdir -p "$work/$1"
    attach_disk "$1"
}
attach_disk() {
    mount -o loop "$work/$1.image" "$work/$1" || return 1
    mounted[$1]=$work/$1
}
detach_disk() {
    umount "$work/$1" || return 1
    unset "mounted[$1]"
}
