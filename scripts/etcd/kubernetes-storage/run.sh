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
BINARIES=$(realpath -m "${BINARIES:-$here/../../.build/static/release}")
[ "$1" != raftd ] || [ -x "$BINARIES/raftd" ] || fail "$BINARIES/raftd is missing: run \`make static\`, or set BINARIES"
[ "$1" != etcd ] || get_etcd

export BINARIES GOPATH=$folder/root/usr/share/gocode GOCACHE=$folder/cache GO111MODULE=off CGO_ENABLED=0 GOTOOLCHAIN=local
# Without optimization and debug information, the tests build faster.
export GOFLAGS='-gcflags=all=-dwarf=false -ldflags=-w'
for slow in k8s.io sigs.k8s.io cel.dev github.com go.opentelemetry.io; do GOFLAGS+=" '-gcflags=$slow/...=-dwarf=false -N -l'"; done
if [ ! -x "$folder/go/bin/go" ]; then
    command -v micromamba >/dev/null || fail "micromamba is missing, which gets a recent Go: see https://mamba.readthedocs.io"
    micromamba create -q -y -p "$folder/go" -c conda-forge go-nocgo >&2
fi
PATH=$folder/go/bin:$PATH

# Unpacks the sources of the API server, with all that they need.
get_sources() {
    local apt=$folder/apt keys=/usr/share/keyrings/debian-archive-keyring.gpg mirror package
    grep -qx ID=debian /etc/os-release || fail "this check needs Debian, whose packages have the sources of Kubernetes"
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -v security | sort -u | sed -n 1p)
    mkdir -p "$apt/lists/partial" "$apt/debs"
    echo "deb [signed-by=$keys] $mirror sid main" >"$apt/sources.list"
    local options=(-o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$apt/lists" -o "Dir::Cache=$apt" -o Dir::State::status=/dev/null -o APT::Sandbox::User=root)
    apt-get -qq "${options[@]}" update
    apt-cache "${options[@]}" depends --recurse --no-{recommends,suggests,conflicts,breaks,replaces,enhances} golang-k8s-apiserver-dev |
        grep -E '^golang-.*-dev$' | sort -u | (cd "$apt/debs" && xargs apt-get -qq "${options[@]}" download)
    # The folder gets its name only when it is complete.
    for package in "$apt"/debs/*.deb; do dpkg-deb -x "$package" "$apt/root"; done
    mv "$apt/root" "$folder/root"
    rm -rf "$apt"
}
[ -d "$folder/root" ] || get_sources >&2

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
