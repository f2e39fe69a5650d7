#!/bin/bash
# Lists the changes of the API that break users, from an earlier release to the last commit. Exits with 1 if there is one.
#
# usage: scripts/compare-api.sh TAG [OPTION...]    the options are those of swift package diagnose-api-breaking-changes
#
# That command builds the earlier release with its default traits, whatever --traits says, and so misses all API behind the
# others. This script runs it in a clone in which both versions have the heavy traits by default.
set -euo pipefail
cd "$(dirname "$0")/.."
earlier=$(git rev-parse --verify "${1:?usage: $0 TAG [OPTION...]}^{commit}")
present=$(git rev-parse HEAD)
clone=$(mktemp -d)
trap 'rm -rf "$clone"' EXIT
git clone --quiet --no-checkout . "$clone"
cd "$clone"

# commit_with_traits COMMIT: checks it out, and adds a commit that enables the heavy traits.
commit_with_traits() {
    git checkout --quiet --detach "$1"
    sed -i 's/\.default(enabledTraits: \[/&"TLS", "Etcd", "SQLite", /' Package.swift
    ! git diff --quiet || { echo "Package.swift of $1 has no .default(enabledTraits:): adapt $0" >&2 && exit 2; }
    git -c user.name=none -c user.email=none -c commit.gpgSign=false commit --quiet --all --message 'Enable the heavy traits'
}
commit_with_traits "$earlier"
git branch baseline
commit_with_traits "$present"
SWIFT_RAFT_ONLY='' swift package diagnose-api-breaking-changes baseline "${@:2}"
