#!/bin/bash
# Runs the Kubernetes API server on a server of the etcd API, and uses it with kubectl. Everything stays on loopback.
# usage: cluster.py [--tls] check-kubernetes.sh [--kill-leaders | --as-user]      --as-user needs --tls
. "$(dirname "$0")/common.sh"
get_kubernetes
need openssl openssl
openssl genrsa -out "$work/key" 2048 2>/dev/null
token=$(openssl rand -hex 16) prefix=/kubernetes-$$
echo "$token,admin,1,system:masters" >"$work/tokens"
server=(kube-apiserver --etcd-servers "$ENDPOINTS" --etcd-prefix "$prefix" --etcd-compaction-interval 10s --event-ttl 5s
    --lease-reuse-duration-seconds 1 --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port "$PORT"
    --endpoint-reconciler-type none --cert-dir "$work/certificates" --token-auth-file "$work/tokens"
    --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 --service-account-issuer https://127.0.0.1
    --service-account-key-file "$work/key" --service-account-signing-key-file "$work/key")
[ -z "${CERTIFICATES:-}" ] || server+=(--etcd-cafile "$CERTIFICATES/authorities.pem"
    --etcd-certfile "$CERTIFICATES/client-write.pem" --etcd-keyfile "$CERTIFICATES/client-write.key")
as_root() {
    etcdctl --endpoints "$ENDPOINTS" --cacert "$CERTIFICATES/authorities.pem" --cert "$CERTIFICATES/client-operate.pem" \
        --key "$CERTIFICATES/client-operate.key" "$@"
}
if [ "${1:-}" = --as-user ]; then
    # The users are the common names of the certificates.
    for user in root 'client that may operate' 'client that may write'; do as_root user add "$user" --no-password; done >/dev/null
    {
        as_root user grant-role root root
        as_root user grant-role 'client that may operate' root
        as_root role add kubernetes
        as_root role grant-permission kubernetes --prefix readwrite "$prefix/"
        as_root user grant-role 'client that may write' kubernetes
        as_root auth enable
    } >/dev/null
    server+=(--etcd-compaction-interval 0)
fi
client=(kubectl --kubeconfig /dev/null --server "https://127.0.0.1:$PORT" --token "$token" --insecure-skip-tls-verify
    --cache-dir "$work/cache")
k() { "${client[@]}" "$@"; }
create() { k create -f - <<<"$1"; }
count() { k get "$@" -o name | wc -l; }
version() { k get configmap first -o 'jsonpath={.metadata.resourceVersion}'; }
maps=/api/v1/namespaces/default/configmaps

kube-apiserver --version
start server "${server[@]}"
pid=$!
await 180 ready '^ok' k get --raw /readyz
await 20 create 'created' k create configmap first --from-literal a=1
old=$(version)
start watch "${client[@]}" get configmaps --watch --output-watch-events
await 20 'watch begins' 'ADDED +first' cat "$work/watch"
expect 'create twice' 'already exists' k create configmap first
expect update 'patched' k patch configmap first -p '{"data":{"a":"2"}}'
stale='{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"first","resourceVersion":"'$old'"}}'
expect conflict 'has been modified' k replace -f - <<<"$stale"
expect 'list at an old version' '"a":"1"' k get --raw "$maps?resourceVersion=$old&resourceVersionMatch=Exact"
many=$(for n in $(seq 300); do echo '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"many-'"$n"'","labels":{"many":"yes"}}}'; done)
expect 'create 300' 'many-300 created' create "$many"
expect 'list in pages' '^300 $' count configmaps -l many --chunk-size 70
expect 'remaining items' '"remainingItemCount":291' k get --raw "$maps?limit=10"
head -c 700000 /dev/urandom >"$work/large"
expect 'large object' 'created' k create secret generic large --from-file "$work/large"
expect 'custom resource definition' created create '{"apiVersion":"apiextensions.k8s.io/v1","kind":"CustomResourceDefinition",
    "metadata":{"name":"things.example.com"},"spec":{"group":"example.com","scope":"Cluster","names":{"plural":"things",
    "kind":"Thing"},"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object"}}}]}}'
await 30 'custom resource' 'created' create '{"apiVersion":"example.com/v1","kind":"Thing","metadata":{"name":"one"}}'
if [ "${1:-}" = --kill-leaders ]; then
    # A write may fail while a leader dies. Each one that was acknowledged must be kept, and must reach the watch.
    write() {
        for ((n = 0; ; n++)); do
            [ ! -e "$work/enough" ] || return 0
            k create -o name -f - <<<'{"apiVersion":"v1","kind":"ConfigMap",
                "metadata":{"name":"during-'$n'","labels":{"during":"yes"}}}' 2>/dev/null || true
        done
    }
    start acknowledged write
    writer=$!
    for round in 1 2 3; do
        expect "leader $round is killed and restarted" '^restarted' "$here/cluster.py" --kill-leader
        written=$(wc -l <"$work/acknowledged")
        await 60 'writes go on' "^yes" sh -c "[ \$(wc -l <$work/acknowledged) -gt $((written + 2)) ] && echo yes"
    done
    touch "$work/enough"
    wait $writer
    missing() { grep -vxFf <("$@") "$work/acknowledged" | wc -l; }
    await 30 'no acknowledged write is lost' '^0 $' missing k get configmaps -o name
    await 30 'the watch has each write' '^0 $' missing awk '$1 == "ADDED" { print "configmap/" $2 }' "$work/watch"
fi
await 60 'event with a lease' 'created|already exists' create \
    '{"apiVersion":"v1","kind":"Event","metadata":{"name":"short"},"involvedObject":{"namespace":"default"}}'
await 60 'event expires' NotFound k get event short
expect 'delete a collection' 'ConfigMapList' k delete --raw "$maps?labelSelector=many"
await 30 'watch saw everything' '^300 300 $' sh -c "grep -c '^ADDED *many' $work/watch; grep -c '^DELETED *many' $work/watch"
if [ "${1:-}" = --as-user ]; then
    # The API server learns nothing of this, and its cache keeps the old version.
    expect 'root compacts' compacted as_root compact "$((old + 100))"
else
    await 90 compaction 'Expired|too old' k get --raw "$maps?resourceVersion=$old&resourceVersionMatch=Exact"
fi
k create secret generic newer >/dev/null  # The cache of config maps now needs a progress reply.
expect 'consistent list' '^1 $' count configmaps -l '!during'
expect 'progress requests are on' '^0 $' grep -c 'RequestWatchProgress feature is not supported' "$work/server"
expect 'no call lacks a right' '^0 $' grep -c 'etcdserver: permission denied' "$work/server"
kill -9 $pid
wait $pid 2>/dev/null || true
start second "${server[@]}"
await 180 'ready after a restart' '^ok' k get --raw /readyz
await 20 'state after a restart' '^2 ?$' k get configmap first -o 'jsonpath={.data.a}'
kill -9 $!
wait $! 2>/dev/null || true
