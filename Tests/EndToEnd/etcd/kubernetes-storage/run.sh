#!/bin/bash
# Runs Kubernetes' own tests of its storage layer. Each test gets a new cluster of three, and talks to a follower.
#
# usage: run.sh raftd|etcd|embedded [OPTIONS OF GO TEST]    `embedded` runs the tests as Kubernetes does
#
# The sources are packages of Debian unstable, and Go comes from conda-forge; both are kept below $CLIENTS, and are not
# installed. PACKAGES chooses among the packages of k8s.io/apiserver/pkg. Clusters use the ports $PORT to $PORT+99.
. "$(dirname "$0")/../common.sh"
[ $# -gt 0 ] || fail "name the system: raftd, etcd or embedded"
folder=$CLIENTS/kubernetes-storage
export SYSTEM=${1#embedded} SIZE=3 NODE=$here/kubernetes-storage/node.sh
BINARIES=$(realpath -m "${BINARIES:-$here/../../../.build/static/release}")
[ "$1" != raftd ] || [ -x "$BINARIES/raftd" ] || fail "$BINARIES/raftd is missing: run \`make static\`, or set BINARIES"
[ "$1" != etcd ] || get_etcd

export BINARIES
get_go

source=$GOPATH/src/k8s.io/apiserver/pkg status=0
sed -i 's/^func RunEtcd(/func runEmbedded(/' "$source/storage/etcd3/testserver/test_server.go"
cp "$here/kubernetes-storage/outside.go" "$source/storage/etcd3/testserver/"
for package in ${PACKAGES:-storage/etcd3 storage/cacher registry/generic/registry}; do
    program=$folder/${package##*/}.test log=$work/${package##*/}.log
    go test -vet=off -c -o "$program" "k8s.io/apiserver/pkg/$package"
    (cd "$source/$package" && "$program" -test.v -test.timeout 20m "${@:2}") >"$log" 2>&1 || status=1
    grep -aE '^\s*--- FAIL|^panic' "$log" || true
    clusters=$(grep -ac 'judged by' "$log" || true)
    echo "$package on $1: $(grep -ac -- '--- PASS' "$log") passed, $(grep -ac -- '--- FAIL' "$log") failed," \
        "$(grep -ac -- '--- SKIP' "$log") skipped; $clusters clusters"
    [ "$clusters" != 0 ] || [ "$1" = embedded ] || fail "no test of $package has used $1: see whether outside.go still fits"
done
exit $status
