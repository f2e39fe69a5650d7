#!/bin/bash
# Becomes member $3 of a cluster of $2 members of $1 (raftd or etcd), with its data below $4.
# Member n serves clients on port $5+n, and its peers on port $5+5+n. raftd is in $BINARIES.
set -eu
system=$1 size=$2 id=$3 data=$4 port=$5 members=
client=127.0.0.1:$((port + id)) peer=127.0.0.1:$((port + 5 + id))
if [ "$system" = etcd ]; then
    for n in $(seq "$size"); do members+=${members:+,}$n=http://127.0.0.1:$((port + 5 + n)); done
    progress=--watch-progress-notify-interval
    etcd --version | grep -q 'etcd Version: 3\.5' && progress=--experimental-${progress#--}
    exec etcd --name "$id" --data-dir "$data/$id" --initial-cluster "$members" --log-level error \
        --listen-peer-urls "http://$peer" --initial-advertise-peer-urls "http://$peer" \
        --listen-client-urls "http://$client" --advertise-client-urls "http://$client" \
        "$progress" "${PROGRESS:-10m}"
fi
for n in $(seq "$size"); do members+=${members:+, }\"$n=tcp:127.0.0.1:$((port + 5 + n))\"; done
cat >"$data/$id.yaml" <<END
cluster: judged
node: { id: $id, data: "$data/$id" }
transport: { listen: ["tcp:$peer"], unix: { allowInsecureTCP: true } }
clients: { listen: ["unix:$data/$id.sock"] }
members: [$members]
bootstrap: true
raft: { bootstrapDelay: 0s }
gateways: { etcd: { listen: ["tcp:$client"], allowInsecureTCP: true, threads: 4, progressInterval: ${PROGRESS:-10m} } }
tracing: { sink: stderr }
END
SWIFT_BACKTRACE=enable=no exec "$BINARIES/raftd" run --config "$data/$id.yaml"
