#!/bin/bash
# Checks the packages of a newcomer: makes one of each kind with `raftd new`, builds them and runs their tests; runs the commands
# of the guide "A daemon of your own"; and loads the manifests of the guides. All share what is built of this package,
# with the traits of RAFTD. RAFTD must be in a build folder of this checkout, so that the packages depend on it.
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
for kind in machine stored-machine storage transport sink gateway; do
    rm -rf "my-$kind"
    "$raftd" new "$kind" "my-$kind" >/dev/null
    echo "-- $kind"
    swift build --package-path "my-$kind" "$@" --build-tests
    swift test --package-path "my-$kind" "$@" --skip-build
    program=$(swift build --package-path "my-$kind" "$@" --show-bin-path)/my-$kind-daemon
    "$program" check --config "my-$kind/node.yaml"
done

echo "-- the guide Daemons"
(
    rm -rf event-file
    options=("$@")
    # Uses the program and the folder that are already built.
    swift() { command swift "$@" "${options[@]}"; }
    guide=$package/Sources/RaftDaemon/Documentation.docc/Daemons.md
    eval "$(sed -n '/^## Start from a template/,/^## /{s|^\.build-test/debug/raftd |"$raftd" |p; /^swift /p}' "$guide")"
    "$(swift build --show-bin-path)/event-file-daemon" check --config node.yaml
)

for page in Sources/RaftCore/Documentation.docc/Embedding.md Documentation.docc/AcrossHosts.md; do
    guide=$(basename "$page" .md)
    echo "-- the guide $guide"
    rm -rf "$guide"
    mkdir "$guide"
    # The manifest is the Swift block that begins with the version of the tools.
    awk '/^\/\/ swift-tools-version/ { inside = 1 } /^```$/ { if (inside) exit } inside { print }' \
        "$package/$page" >"$guide/Package.swift"
    # Building it would compile GRDB or BoringSSL.
    swift package --package-path "$guide" dump-package >/dev/null
done
