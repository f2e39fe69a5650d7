#!/bin/bash
# Prepares the SQLite that installed programs hold: checks it, and makes the files sqlite.o and exported for the linker.
# Programs that hold another one are deleted, because SwiftPM would not link them again.
#
# usage: scripts/sqlite/prepare-static.sh FOLDER-WITH-libsqlite3.a DESTINATION [PROGRAM...]
set -euo pipefail
library=${1:?usage: $0 FOLDER DESTINATION [PROGRAM...]}/libsqlite3.a
destination=${2:?usage: $0 FOLDER DESTINATION [PROGRAM...]}
[ -f "$library" ] || { echo "$library does not exist: name its folder with SQLITE=FOLDER" >&2; exit 1; }
mkdir -p "$destination"
# Two parts of `make release-check` can get here at the same time.
exec {lock}>"$destination/lock"
flock $lock

"${CC:-clang}" -x c -o "$destination/describe" - -x none "$library" -lm -ldl -lpthread <<'C'
#include <stdio.h>
const char *sqlite3_libversion(void), *sqlite3_sourceid(void);
int sqlite3_libversion_number(void), sqlite3_threadsafe(void), sqlite3_compileoption_used(const char *);
int main(void) {
    const char *lacks = sqlite3_libversion_number() < 3037000 ? "is older than 3.37"
        : !sqlite3_threadsafe() ? "was not built for threads"
        : !sqlite3_compileoption_used("ENABLE_PREUPDATE_HOOK") ? "was built without SQLITE_ENABLE_PREUPDATE_HOOK"
        : !sqlite3_compileoption_used("USE_URI") ? "was built without SQLITE_USE_URI" : "";
    printf("%s %.10s %s\n", sqlite3_libversion(), sqlite3_sourceid(), lacks);
}
C
description=$("$destination/describe")
read -r version released lacks <<<"$description"
advice="see “Upgrading SQLite” in Documentation.docc/Upgrading.md, and name another with SQLITE=FOLDER"
[ -z "$lacks" ] || { echo "$library $lacks: $advice" >&2; exit 1; }
echo "the programs hold SQLite $version, from $library"
if [[ $released < $(date --date '2 years ago' +%F) ]]; then
    echo "warning: SQLite $version is of $released, and has bugs with which a query can end a node: $advice" >&2
fi
# Only a warning, because such a library is safe in a cluster whose members all have it.
instructions=$(objdump --disassemble --no-show-raw-insn "$library" | awk -F '\t' '{ print $2 }' | sort -u)
if grep -qE '^v?fn?m(add|sub|la|ls)' <<<"$instructions"; then
    echo "warning: $library has fused multiply-add instructions, so members with another build or architecture can diverge:" \
        "compile it with -ffp-contract=off" >&2
fi

# The plugin looks up the functions that Swift does not import by their names, so the programs must export them. With a
# static Swift runtime the linker exports nothing from an archive, so they get an object file.
ld --relocatable --whole-archive "$library" -o "$destination/new.o"
cmp -s "$destination/new.o" "$destination/sqlite.o" || { rm -f "${@:3}" && mv "$destination/new.o" "$destination/sqlite.o"; }
echo '{ sqlite3_*; };' >"$destination/exported"
