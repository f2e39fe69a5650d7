#!/bin/bash
# Installs a daemon, with raftctl and what belongs to them: units of systemd, an example of a configuration, completions, manual
# pages. The files in packaging are those of raftd; for another daemon they get its name.
#
# usage: scripts/install-daemon.sh DAEMON RAFTCTL [GENERATE-MANUAL]      paths of programs; without the last, no manual pages
#        DESTDIR, PREFIX, UNIT_TYPE and MANUAL_DATE are variables of the Makefile.
set -euo pipefail
usage="usage: $0 DAEMON RAFTCTL [GENERATE-MANUAL]"
program=$(realpath "${1:?$usage}")
raftctl=$(realpath "${2:?$usage}")
generate_manual=${3:+$(realpath "$3")}
daemon=$(basename "$program")
root=${DESTDIR:-}${PREFIX:?}
cd "$(dirname "$0")/.."

# render FILE PATH: installs a file of packaging below the prefix, for this daemon.
render() {
    mkdir -p "$(dirname "$root/$2")"
    sed "s|raftd|$daemon|g; s|@PREFIX@|$PREFIX|g; s|@TYPE@|${UNIT_TYPE:?}|g" "packaging/$1" >"$root/$2"
    chmod 644 "$root/$2"
}

install -D -m 755 -t "$root/bin" "$program" "$raftctl"
for unit in raftd@.service raftd-peer@.socket raftd-client@.socket raftd.target raftd-archive@.service raftd-offsite@.{service,timer}; do
    render "$unit" "lib/systemd/system/${unit/raftd/$daemon}"
done
render raftd-offsite "bin/$daemon-offsite"
chmod 755 "$root/bin/$daemon-offsite"
# systemd sends the signal itself then.
[ "$UNIT_TYPE" != notify-reload ] || sed -i '/^ExecReload=/d' "$root/lib/systemd/system/$daemon@.service"
render raftd.sysusers "lib/sysusers.d/$daemon.conf"
render raftd.tmpfiles "lib/tmpfiles.d/$daemon.conf"
render raftd.catalog "lib/systemd/catalog/$daemon.catalog"
render example.yaml "share/doc/$daemon/example.yaml"
render prometheus/raftd.rules.yaml "share/doc/$daemon/$daemon.rules.yaml"
# Another daemon need not have the gateway that the example mentions.
[ "$daemon" = raftd ] || sed -i '/^# .*etcd[:,]/d' "$root/share/doc/$daemon/example.yaml"
# The settings of three nodes on one host. They differ only in the node's number, which may also be in the daemon's name.
# Minimal systems leave out share/doc.
mkdir -p "$root/share/$daemon/examples"
for id in 1 2 3; do
    sed -E "s/^# Node 1 /# Node $id /; s/:(2379|808)1/:\1$id/; /^(node|transport|clients):/s/([ /])1([,. ])/\1$id\2/g" \
        "$root/share/doc/$daemon/example.yaml" >"$root/share/$daemon/examples/$id.yaml"
done

share=$root/share
pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
mkdir -p "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,man/man{1,5,8}}
for path in "$program" "$raftctl"; do
    name=$(basename "$path")
    "$path" --generate-completion-script bash >"$share/bash-completion/completions/$name"
    "$path" --generate-completion-script zsh >"$share/zsh/site-functions/_$name"
    "$path" --generate-completion-script fish >"$share/fish/vendor_completions.d/$name.fish"
    [ -n "$generate_manual" ] || continue
    section=$([ "$path" = "$raftctl" ] && echo 1 || echo 8)
    # The page has the name of the command, which can differ from that of the file.
    "$generate_manual" "$path" --section "$section" --date "${MANUAL_DATE:?}" --output-directory "$pages"
    sed 's/^$/.Pp/' "$pages"/*."$section" >"$share/man/man$section/$name.$section"
done
[ -z "$generate_manual" ] || scripts/write-manual-of-keys.sh "$program" "$MANUAL_DATE" >"$share/man/man5/$daemon.yaml.5"
