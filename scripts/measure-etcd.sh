#!/bin/bash
# Measures a cluster of three etcd processes on this host, with its default settings. Prints a line of JSON for each
# run, for scripts/plot-performance.py.
#
# usage: scripts/measure-etcd.sh writes|reads CLIENTS...    such as: scripts/measure-etcd.sh writes 1 64 1024 >etcd.json
#
#   ETCD       the program; by default the installed one, or else a release, which is downloaded
#   RUNS       the number of runs for each number of clients; by default 5
#   DURATION   the duration of a run in whole seconds, after a warm-up of one second; by default 3
#   TMPDIR     a directory on the disk to measure; by default /tmp
#
# Each client sends the next request when it has the answer to the last one. Values have 256 bytes. h2load, a small program
# in C, is all clients together, so that they take little processor time from etcd. Writes and linearizable reads go to the
# leader.
set -euo pipefail
release=v3.7.2

fail() {
    echo "measure-etcd: $*" >&2
    exit 1
}
case ${1:-} in
    writes) method=Put ;;
    reads) method=Range ;;
    *) fail "usage: scripts/measure-etcd.sh writes|reads CLIENTS..." ;;
esac
shift
duration=${DURATION:-3}
here=$(cd "$(dirname "$0")" && pwd)
command -v curl >/dev/null || "$here/install-packages.sh" curl >&2
command -v h2load >/dev/null || "$here/install-packages.sh" nghttp2-client >&2

etcd=${ETCD:-$(command -v etcd || true)}
if [ -z "$etcd" ]; then
    folder=$here/../.build/etcd-$release
    etcd=$folder/etcd
    if [ ! -x "$etcd" ]; then
        case $(uname -m) in aarch64) processor=arm64 ;; *) processor=amd64 ;; esac
        mkdir -p "$folder"
        curl -fsSL "https://github.com/etcd-io/etcd/releases/download/$release/etcd-$release-linux-$processor.tar.gz" |
            tar -xz -C "$folder" --strip-components 1 --no-same-owner ||
            fail "cannot download etcd $release: install etcd, or set ETCD to the path of the program"
    fi
fi
version=$("$etcd" --version | awk 'NR == 1 { print $NF }')

data=$(mktemp -d "${TMPDIR:-/tmp}/measure-etcd.XXXXXX")
processes=()
finish() {
    [ ${#processes[@]} = 0 ] || kill "${processes[@]}" 2>/dev/null || true
    wait
    rm -rf "$data"
}
trap finish EXIT
trap 'exit 130' INT TERM

members=1=http://127.0.0.1:23801,2=http://127.0.0.1:23802,3=http://127.0.0.1:23803
for n in 1 2 3; do
    "$etcd" --name $n --data-dir "$data/$n" --initial-cluster "$members" --log-level error \
        --listen-peer-urls "http://127.0.0.1:2380$n" --initial-advertise-peer-urls "http://127.0.0.1:2380$n" \
        --listen-client-urls "http://127.0.0.1:2379$n" --advertise-client-urls "http://127.0.0.1:2379$n" \
        >"$data/$n.log" 2>&1 &
    processes+=($!)
done

# Prints the URL of the leader.
leader() {
    local n
    for n in 1 2 3; do
        if curl -fs "http://127.0.0.1:2379$n/metrics" | grep '^etcd_server_is_leader 1' >/dev/null; then
            echo "http://127.0.0.1:2379$n"
            return
        fi
    done
    return 1
}
# Sends requests with a method, and with options for h2load.
send() {
    local method=$1
    shift
    h2load --data "$data/$method" --header 'content-type: application/grpc' --header 'te: trailers' "$@" \
        "$url/etcdserverpb.KV/$method" >"$data/output"
}
# Prints how many requests have succeeded. The status of HTTP is 200 even if etcd refuses a request.
succeeded() {
    curl -fs "$url/metrics" | awk -v "method=\"$method\"" '
        /^grpc_server_handled_total/ && /"OK"/ && index($0, method) { count = $2 }
        END { print count + 0 }'
}

for _ in {1..100}; do url=$(leader) && break || sleep 0.1; done
[ -n "$url" ] || fail "etcd has no leader after 10 seconds: $(tail -qn 1 "$data"/*.log | head -n 1)"
# A message begins with a zero and its length in four bytes. Field 1 is the key, field 2 the value.
printf '\0\0\0\x01\x15\x0a\x10key-000000000000\x12\x80\x02%0256d' 0 >"$data/Put"
printf '\0\0\0\0\x12\x0a\x10key-000000000000' >"$data/Range"
send Put --requests 1

for clients; do
    # As many connections as raft-bench has.
    connections=$((clients < 4 ? clients : 4))
    for _ in $(seq "${RUNS:-5}"); do
        before=$(succeeded)
        send $method --clients $connections --max-concurrent-streams $((clients / connections)) --warm-up-time 1 \
            --duration "$duration" --log-file "$data/times"
        [ $(($(succeeded) - before)) -ge "$(wc -l <"$data/times")" ] ||
            fail "etcd has refused requests: $(tail -qn 1 "$data"/*.log | head -n 1)"
        # Column 3 is the time until the end of an answer, in microseconds.
        cut -f 3 "$data/times" | sort -n | awk -v "name=etcd $version" -v "clients=$clients" -v "seconds=$duration" '
            { time[NR] = $1 }
            END {
                printf "{\"system\":\"%s\",\"clients\":%d,\"ops_s\":%.1f,\"p50_us\":%d,\"p99_us\":%d}\n",
                    name, clients, NR / seconds, time[int((NR + 1) / 2)], time[int((99 * NR + 99) / 100)]
            }'
        rm "$data/times"
    done
done
