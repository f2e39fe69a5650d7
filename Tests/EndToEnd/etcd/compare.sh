#!/bin/bash
# Gets etcd and its client, and then runs compare.py, which measures raftd and etcd. `compare.sh --help` says more.
. "$(dirname "$0")/common.sh"
need python3 python3
need ss iproute2
get_etcd sid # Debian's newest, unless there is one on the path.
get_load
python3 "$here/compare.py" "$@"
