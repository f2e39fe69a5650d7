#!/bin/bash
# Checks that no file was changed, added or removed in the kept data of a release, by its checksum in releases.txt.
#
# usage: scripts/check-kept-data.sh [VERSION]    with a version, it prints that checksum instead
set -euo pipefail
cd "$(dirname "$0")/.."
kept=Tests/Server/IntegrationTests/Kept

checksum() { (cd "$kept/$1" && find . -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -d ' ' -f 1); }
if [ $# != 0 ]; then
    checksum "$1"
    exit
fi

status=0
while read -r version _ expected; do
    [ "$(checksum "$version")" != "$expected" ] || continue
    echo "$kept/$version has changed, but users have such data: restore these files with git, and change the code instead"
    status=1
done < <(grep -v '^#' scripts/releases.txt)

# Only the newest version can be unreleased.
for version in $(find $kept -mindepth 1 -maxdepth 1 -printf '%f\n' | sort --version-sort | head -n -1); do
    cut -d ' ' -f 1 scripts/releases.txt | grep -qxF "$version" && continue
    echo "scripts/releases.txt lacks $version, so nothing protects its kept data: add its line"
    status=1
done
exit $status
