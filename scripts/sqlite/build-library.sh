#!/bin/bash
# Builds the libsqlite3.a that installed programs hold, from Debian's source package. Does nothing if it is up to date.
#
# The version is pinned, because all members of a cluster need the same one. Announce a new one in CHANGELOG.md.
#
# usage: scripts/sqlite/build-library.sh FOLDER
set -euo pipefail
version=3.53.4
sha256=05366adc8ee80c6b1faa71285b49d133c2121238ca58934b077fdeb95934abd4
# A mirror drops a version when Debian has a newer one. The snapshot archive keeps it, under its SHA-1.
pool=pool/main/s/sqlite3/sqlite3_$version.orig.tar.xz
snapshot=https://snapshot.debian.org/file/de280fe9be54a8b703352cfe890b06f4db8013f2
options=(ENABLE_COLUMN_METADATA ENABLE_DBSTAT_VTAB ENABLE_FTS5 ENABLE_MATH_FUNCTIONS ENABLE_PREUPDATE_HOOK ENABLE_RTREE
    ENABLE_SNAPSHOT LIKE_DOESNT_MATCH_BLOBS MAX_VARIABLE_NUMBER=250000 USE_URI)
# SQLite parses the text of every client. These are Debian's flags; some compilers predefine another level.
hardening=(-fstack-protector-strong -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
# A fused multiply-add rounds once instead of twice. Compilers use it on arm64 but not on x86-64, so the date functions
# would return different results, and the replicas of a mixed cluster would diverge.
rounding=-ffp-contract=off

folder=${1:?usage: $0 FOLDER}
scripts=$(cd "$(dirname "$0")/.." && pwd)
recipe="$version ${options[*]} ${hardening[*]} $rounding"
[ "$(cat "$folder/recipe" 2>/dev/null)" != "$recipe" ] || exit 0
for tool in curl:curl xz:xz-utils; do
    command -v "${tool%:*}" >/dev/null || "$scripts/install-packages.sh" "${tool#*:}"
done
echo "building SQLite $version (only needed once)"
mkdir -p "$folder"
cd "$folder"
rm -rf recipe source libsqlite3.a
mkdir source
# Unlike curl, apt's helper knows the proxy and the credentials of the mirror.
{ mirror=$("$scripts/apt-mirror.sh") && /usr/lib/apt/apt-helper download-file "$mirror/$pool" source/archive "SHA256:$sha256"; } &>/dev/null ||
    curl --fail --silent --show-error --location --retry 3 --output source/archive "$snapshot" || true
sha256sum --check --status <<<"$sha256  source/archive" 2>/dev/null || {
    echo "cannot download SQLite $version from the mirror of apt or from $snapshot: name a folder with libsqlite3.a in SQLITE=FOLDER" >&2
    exit 1
}
export CC=${CC:-clang}
(
    cd source
    tar --extract --xz --strip-components 1 --file archive
    { CC_FOR_BUILD=$CC ./configure --disable-tcl && make sqlite3.c; } >log 2>&1 || { tail log >&2; exit 1; }
    "$CC" -O2 -fPIC "${hardening[@]}" $rounding -DHAVE_FDATASYNC -DHAVE_USLEEP "${options[@]/#/-DSQLITE_}" -c sqlite3.c
    ar rcs ../libsqlite3.a sqlite3.o
)
rm -r source
echo "$recipe" >recipe
