#!/bin/bash
# Builds the program that measures etcd's Raft library, for `raft-bench --table --peer PROGRAM`, and prints the library's
# name and release. Installs Go and the library from Debian if they are missing.
#
# usage: scripts/build-etcd-raft.sh PROGRAM
set -euo pipefail
[ $# = 1 ] || { echo "usage: scripts/build-etcd-raft.sh PROGRAM" >&2; exit 64; }
scripts=$(dirname "$0")
command -v go >/dev/null || "$scripts/install-packages.sh" golang-go >&2
[ -d /usr/share/gocode/src/go.etcd.io/etcd/raft ] || "$scripts/install-packages.sh" golang-etcd-server-dev >&2
GO111MODULE=off GOPATH=/usr/share/gocode go build -o "$1" "$scripts/measure-etcd-raft.go"
dpkg-query --show --showformat 'etcd/raft ${source:Upstream-Version}\n' golang-etcd-server-dev
