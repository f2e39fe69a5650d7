#!/bin/bash
# Checks the packages of a newcomer: makes one of each kind with `raftd new`, builds them and runs their tests; and loads the
# manifests of the guides. All share what is built of this package. They have the traits of `make test-all`,
# so in its folder no module of another package is built again.
#
# usage: scripts/check-templates.sh RAFTD --scratch-path DIRECTORY [OPTION…]    options of `swift build`; an absolute path
set -euo pipefail
raftd=$(realpath "${1:?usage: $0 RAFTD --scratch-path DIRECTORY [OPTION…]}")
shift
cd "$(dirname "$0")/.."
package=$PWD
# With random hashes, the traits come in another order for each package, and all modules of swift-raft are built again.
export SWIFT_DETERMINISTIC_HASHING=1
mkdir -p .build/templates
cd .build/templates
for kind in machine storage transport sink gateway; do
    rm -rf "my-$kind"
    "$raftd" new "$kind" "my-$kind" --package "$package" >/dev/null
    echo "-- $kind"
    swift build --package-path "my-$kind" "$@" --build-tests
    swift test --package-path "my-$kind" "$@" --skip-build
    program=$(swift build --package-path "my-$kind" "$@" --show-bin-path)/my-$kind-daemon
    "$program" check --config "my-$kind/node.yaml"
done

for guide in Embedding ThreeHosts; do
    echo "-- the guide $guide"
    rm -rf "$guide"
    mkdir "$guide"
    # The manifest is the Swift block that begins with the version of the tools.
    awk '/^\/\/ swift-tools-version/ { inside = 1 } /^```$/ { if (inside) exit } inside { print }' \
        "$package/Sources/RaftCore/Documentation.docc/$guide.md" >"$guide/Package.swift"
    # Building it would compile GRDB or BoringSSL.
    swift package --package-path "$guide" dump-package >/dev/null
done
