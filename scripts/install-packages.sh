#!/bin/bash
# Installs Debian packages, and prints one line.
#
# usage: scripts/install-packages.sh [--unpack DIRECTORY] PACKAGE...
#
# With --unpack, the files of the packages are only put into a directory: no dependency is installed, and no service starts.
set -euo pipefail
into=
if [ "$1" = --unpack ]; then
    into=$2
    shift 2
fi
names=$(printf ', %s' "$@")
names=${names:2}
if ! command -v apt-get >/dev/null; then
    echo "missing: $names (names of Debian packages); install them, then retry" >&2
    exit 1
fi
as_root=()
if [ "$(id -u)" != 0 ]; then as_root=(sudo); fi
# Wait for another apt-get, which often runs on a host that has just started.
apt() { "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 "$@" 2>&1; }
install() { output=$(apt install --yes --no-install-recommends "$@"); }
if [ -n "$into" ]; then
    mkdir -p "$into"
    cd "$into"
    install() { output=$(apt-get download "$@" 2>&1) && for file in *.deb; do dpkg --extract "$file" . && rm "$file"; done; }
fi

echo "installing $names (only needed once)"
if install "$@"; then exit 0; fi
# The package lists can be empty on a new host, or refer to files that no longer exist.
apt update >/dev/null || true
if install "$@"; then exit 0; fi
echo "cannot install $names: $(grep -m 1 '^E: ' <<<"$output" || tail -n 1 <<<"$output")" >&2
exit 1
