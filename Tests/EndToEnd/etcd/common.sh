# Shared by the scripts of this folder. Other programs are installed once, below $CLIENTS.
# A client uses the ten ports from $PORT on, and clusters use free ports above these.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# Patroni runs as another user, who cannot read the home of root.
if [ "$(id -u)" = 0 ]; then cache=/var/cache; else cache=${XDG_CACHE_HOME:-$HOME/.cache}; fi
export CLIENTS=${CLIENTS:-$cache/swift-raft-etcd} PORT=${PORT:-25500} PYTHONDONTWRITEBYTECODE=1
export no_proxy=127.0.0.1,localhost${no_proxy:+,$no_proxy} NO_PROXY=127.0.0.1,localhost${NO_PROXY:+,$NO_PROXY}
work=$(mktemp -d)
processes=()
passed=0

# A script replaces this to end what it has not begun with `start`.
undo() { :; }
finish() {
    local status=$?
    [ ${#processes[@]} = 0 ] || kill "${processes[@]}" 2>/dev/null || true
    undo
    wait
    if [ $status = 0 ]; then rm -rf "$work"; else rmdir "$work" 2>/dev/null || echo "the logs are in $work" >&2; fi
    [ $status != 0 ] || [ $passed = 0 ] || echo "$passed passed, 0 failed"
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

# need PROGRAM PACKAGE: installs a package of Debian if its program is missing.
need() { command -v "$1" >/dev/null || "$here/../../../scripts/install-packages.sh" "$2" >&2; }
# Sets $python to a Python that has the module grpc. Debian's package is only for Debian's Python.
get_python() {
    for python in python3 /usr/bin/python3; do $python -c 'import grpc' 2>/dev/null && return; done
    "$here/../../../scripts/install-packages.sh" python3-grpcio >&2
}
# Puts etcd and etcdctl 3.5 or later on the path. Progress replies of 3.4 overtake events, and Debian 12 has only that
# release. So this unpacks the programs of Debian 13, or of the suite in the argument, without installing them.
get_etcd() {
    local suite=${1:-trixie}
    local folder=$CLIENTS/etcd-$suite keys=/usr/share/keyrings/debian-archive-keyring.gpg mirror package
    PATH=$PATH:$folder/usr/bin
    if command -v etcdctl >/dev/null && [[ $(etcd --version 2>&1) =~ Version:\ 3\.[5-9] ]]; then return; fi
    PATH=$folder/usr/bin:$PATH
    [ ! -e "$folder/usr/bin/etcdctl" ] || return 0
    grep -qx ID=debian /etc/os-release ||
        fail "etcd 3.5 is missing: put etcd and etcdctl from https://github.com/etcd-io/etcd/releases on the path"
    mirror=$("$here/../../../scripts/apt-mirror.sh")
    mkdir -p "$folder/lists/partial"
    local options=(-qq -o "Dir::Etc::SourceList=$folder/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$folder/lists" -o "Dir::Cache=$folder" -o Dir::State::status=/dev/null
        -o APT::Sandbox::User=root)
    echo "deb [signed-by=$keys] $mirror $suite main" >"$folder/sources.list"
    (cd "$folder" && apt-get "${options[@]}" update && apt-get "${options[@]}" download etcd-server etcd-client) >&2
    for package in "$folder"/etcd-{server,client}_*.deb; do dpkg-deb -x "$package" "$folder"; done
    rm -rf "$folder"/{lists,*.deb,*.bin}
}
# Builds load.go with etcd's Go client, and puts it on the path.
get_load() {
    local library=/usr/share/gocode/src/go.etcd.io/etcd sources=("$here"/{load,soak,contention}.go)
    PATH=$CLIENTS:$PATH
    if [ -e "$CLIENTS/load" ] && [ -z "$(find "${sources[@]}" -newer "$CLIENTS/load")" ]; then return; fi
    need go golang-go
    [ -d $library ] || "$here/../../../scripts/install-packages.sh" golang-etcd-server-dev >&2
    cp "${sources[@]}" "$work"
    # The client has moved in etcd 3.5.
    [ -d $library/clientv3 ] || sed -i 's|etcd/clientv3|etcd/client/v3|' "$work"/*.go
    GO111MODULE=off GOPATH=/usr/share/gocode go build -o "$CLIENTS/load" "$work"/*.go
}
# Puts kube-apiserver and kubectl on the path.
get_kubernetes() {
    PATH=$CLIENTS/kubernetes/bin:$PATH
    if command -v kube-apiserver >/dev/null && command -v kubectl >/dev/null; then return; fi
    command -v micromamba >/dev/null || fail "kube-apiserver or kubectl is missing: put both on the path" \
        "(https://kubernetes.io/releases/download), or install micromamba, which then gets them from conda-forge"
    micromamba create -q -y -p "$CLIENTS/kubernetes" -c conda-forge kubernetes-server kubernetes-client >&2
}
# Puts a recent Go on the path, with the sources of Kubernetes' API server and of etcd's client.
get_go() {
    local folder=$CLIENTS/kubernetes-storage slow
    export GOPATH=$folder/root/usr/share/gocode GOCACHE=$folder/cache GO111MODULE=off CGO_ENABLED=0 GOTOOLCHAIN=local
    # Without optimization and debug information, the tests build faster.
    export GOFLAGS='-gcflags=all=-dwarf=false -ldflags=-w'
    for slow in k8s.io sigs.k8s.io cel.dev github.com go.opentelemetry.io; do
        GOFLAGS+=" '-gcflags=$slow/...=-dwarf=false -N -l'"
    done
    if [ ! -x "$folder/go/bin/go" ]; then
        command -v micromamba >/dev/null || fail "micromamba is missing, which gets a recent Go: see https://mamba.readthedocs.io"
        micromamba create -q -y -p "$folder/go" -c conda-forge go-nocgo >&2
    fi
    PATH=$folder/go/bin:$PATH
    [ -d "$folder/root" ] || get_go_sources >&2
}
# Unpacks the sources of the API server below $folder, with all that they need.
get_go_sources() {
    local apt=$folder/apt keys=/usr/share/keyrings/debian-archive-keyring.gpg mirror package
    grep -qx ID=debian /etc/os-release || fail "this check needs Debian, whose packages have the sources of Kubernetes"
    mirror=$("$here/../../../scripts/apt-mirror.sh")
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
# Installs PostgreSQL, and puts Patroni on the path.
get_patroni() {
    [ "$(id -u)" = 0 ] || fail "run this as root: it starts PostgreSQL as the user postgres"
    ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || "$here/../../../scripts/install-packages.sh" postgresql >&2
    PATH=$CLIENTS/patroni/bin:$PATH
    get_from_pypi patroni 'patroni[etcd3]' psycopg2-binary
}
# get_from_pypi NAME PACKAGE...: installs packages into the virtual environment $CLIENTS/NAME.
get_from_pypi() {
    [ ! -e "$CLIENTS/$1/installed" ] || return 0
    /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || "$here/../../../scripts/install-packages.sh" python3-venv >&2
    /usr/bin/python3 -m venv "$CLIENTS/$1"
    "$CLIENTS/$1/bin/pip" -q install "${@:2}" >&2
    touch "$CLIENTS/$1/installed"
}
# configure_patroni ETCD-SETTINGS: writes 1.yaml and 2.yaml for two nodes, and sets $postgres to the folder of its programs.
configure_patroni() {
    postgres=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
    as_postgres=(setpriv --reuid postgres --regid postgres --clear-groups)
    chown postgres "$work"
    for n in 1 2; do
        cat >"$work/$n.yaml" <<END
{scope: check-$$, name: node$n, etcd3: {$1},
 restapi: {listen: "127.0.0.1:$((PORT + n))", connect_address: "127.0.0.1:$((PORT + n))"},
 bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5}, initdb: [no-sync]},
 postgresql: {listen: "127.0.0.1:$((PORT + 2 + n))", connect_address: "127.0.0.1:$((PORT + 2 + n))", data_dir: $work/data$n,
  bin_dir: $postgres, pgpass: $work/pgpass$n, parameters: {unix_socket_directories: $work, fsync: "off"},
  basebackup: {checkpoint: fast}, authentication: {superuser: {username: postgres}, replication: {username: replicator}},
  pg_hba: ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]}}
END
    done
}

# start NAME COMMAND...: runs a command in the background until the script ends. Its output is in $work/NAME.
start() {
    "${@:2}" >"$work/$1" 2>&1 &
    processes+=($!)
}
# expect WHAT PATTERN COMMAND...: the output of the command must match. With $SECONDS_TO_WAIT it is repeated until it does.
expect() {
    local output end=$((SECONDS + ${SECONDS_TO_WAIT:-0}))
    until output=$("${@:3}" 2>&1 | tr '\n' ' ' || true) && grep -Eq -- "$2" <<<"$output"; do
        [ $SECONDS -lt $end ] || { echo "FAILED: $1: expected '$2', but got: ${output:0:600}" >&2 && exit 1; }
        sleep 0.5
    done
    passed=$((passed + 1))
    echo "ok: $1"
}
# await SECONDS WHAT PATTERN COMMAND...
await() { SECONDS_TO_WAIT=$1 expect "${@:2}"; }
