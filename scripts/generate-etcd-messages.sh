#!/bin/bash
# Writes Plugins/Etcd/Protocol/etcd.pb.swift from etcd.proto beside it. The result is committed, because the generator
# takes minutes to build. PROTOC_GEN_SWIFT may name one that is built already.
#
# usage: scripts/generate-etcd-messages.sh
set -euo pipefail
cd "$(dirname "$0")/.."
command -v protoc >/dev/null || { echo "protoc is missing: install the package protobuf-compiler" >&2 && exit 1; }
if [ -z "${PROTOC_GEN_SWIFT:-}" ]; then
    swift build --scratch-path .build-protobuf --traits Etcd --product protoc-gen-swift
    PROTOC_GEN_SWIFT=.build-protobuf/debug/protoc-gen-swift
fi
folder=Plugins/Etcd/Protocol
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
protoc --plugin=protoc-gen-swift="$PROTOC_GEN_SWIFT" --proto_path=$folder --swift_out="$scratch" \
    --swift_opt=Visibility=Internal etcd.proto
{ printf '// swift-format-ignore-file\n#if Etcd\n' && cat "$scratch/etcd.pb.swift" && echo '#endif'; } >$folder/etcd.pb.swift
