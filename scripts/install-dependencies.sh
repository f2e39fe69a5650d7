#!/bin/bash
# Installs missing system libraries that the package needs, on Debian and related systems.
set -euo pipefail
if [ "$(uname)" = Darwin ]; then
    pkg-config --exists lmdb 2>/dev/null && exit
    echo "missing: LMDB or pkg-config; run 'brew install lmdb pkgconf', then retry" >&2
    exit 1
fi
missing=()
command -v pkg-config >/dev/null || missing+=(pkg-config)
pkg-config --exists libsystemd 2>/dev/null || missing+=(libsystemd-dev)
pkg-config --exists libnghttp2 2>/dev/null || missing+=(libnghttp2-dev)
pkg-config --exists libcrypt 2>/dev/null || missing+=(libcrypt-dev)
pkg-config --exists lmdb 2>/dev/null || missing+=(liblmdb-dev)
pkg-config --exists sqlite3 2>/dev/null || missing+=(libsqlite3-dev)
[ ${#missing[@]} = 0 ] || "$(dirname "$0")/install-packages.sh" "${missing[@]}"
