#!/bin/bash
# Gets etcd and the clients, and then runs compare.py, which measures raftd and etcd. `compare.sh --help` says more.
. "$(dirname "$0")/common.sh"
need python3 python3
need h2load nghttp2-client
get_etcd
if [ ! "$CLIENTS/load" -nt "$here/load.go" ]; then
    need go golang-go
    library=/usr/share/gocode/src/go.etcd.io/etcd
    [ -d $library ] || "$here/../install-packages.sh" golang-etcd-server-dev >&2
    cp "$here/load.go" "$work"
    # The client has moved in etcd 3.5.
    [ -d $library/clientv3 ] || sed -i 's|etcd/clientv3|etcd/client/v3|' "$work/load.go"
    GO111MODULE=off GOPATH=/usr/share/gocode go build -o "$CLIENTS/load" "$work/load.go"
fi
PATH=$CLIENTS:$PATH python3 "$here/compare.py" "$@"
