#!/bin/bash
# Installs missing system libraries that the package needs, on Debian and related systems.
#
# On a Mac, and where the system has LMDB 1.0, it builds LMDB 0.9 in .build/lmdb, where the Makefile looks first.
set -euo pipefail
scripts=$(dirname "$0")
build_lmdb() { "$scripts/build-lmdb.sh" "$scripts/../.build/lmdb"; }
if [ "$(uname)" = Darwin ]; then
    build_lmdb
    exit
fi
missing=()
command -v pkg-config >/dev/null || missing+=(pkg-config)
pkg-config --exists libsystemd 2>/dev/null || missing+=(libsystemd-dev)
pkg-config --exists libnghttp2 2>/dev/null || missing+=(libnghttp2-dev)
pkg-config --exists libcrypt 2>/dev/null || missing+=(libcrypt-dev)
pkg-config --exists lmdb 2>/dev/null || missing+=(liblmdb-dev)
pkg-config --exists sqlite3 2>/dev/null || missing+=(libsqlite3-dev)
[ ${#missing[@]} = 0 ] || "$scripts/install-packages.sh" "${missing[@]}"
# The previews of 1.0 call themselves 0.9.90.
pkg-config --exists 'lmdb < 0.9.90' || build_lmdb
