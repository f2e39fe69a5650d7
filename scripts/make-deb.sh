#!/bin/bash
# Creates a Debian package from the files that `make install` wrote to a directory.
#
# The package depends on the libraries to which the programs are linked on this system, and on the certificate
# authorities for wss:// and https://. It does not need Swift.
#
# usage: scripts/make-deb.sh DAEMON INSTALLED-ROOT OUTPUT-DIRECTORY
set -euo pipefail
usage="usage: $0 DAEMON INSTALLED-ROOT OUTPUT-DIRECTORY"
daemon=${1:?$usage}
root=$(cd "${2:?$usage}" && pwd)
mkdir -p "${3:?$usage}"
output=$(cd "$3" && pwd)
cd "$(dirname "$0")/.."
for command in dpkg-deb dpkg-query readelf strip gzip; do
    command -v "$command" >/dev/null || { echo "missing: $command (packages dpkg, binutils, gzip)" >&2; exit 1; }
done

version=$("$root/usr/bin/$daemon" --version | cut -d ' ' -f 2)
architecture=$(dpkg --print-architecture)
doc=$root/usr/share/doc/$daemon

# Keep the symbols, because they are needed to analyse core dumps.
strip --strip-debug "$root/usr/bin/$daemon" "$root/usr/bin/raftctl"

# dependencies PROGRAM: prints the packages of its libraries. The C library has a minimum version: the newest one of
# which the program uses a symbol.
dependencies() {
    local library path package
    readelf -d "$1" | sed -nE 's/.*\(NEEDED\).*\[(.*)\]/\1/p' | while read -r library; do
        path=$(ldd "$1" | awk -v name="$library" '$1 == name { print $3 }')
        # ldd prints no path for the loader.
        [ -n "$path" ] || continue
        # dpkg may know a file in /lib as a file in /usr/lib, or the other way round.
        package=$({ dpkg-query -S "$path" || dpkg-query -S "/usr$path" || dpkg-query -S "${path#/usr}" ||
            dpkg-query -S "$(realpath "$path")"; } 2>/dev/null | head -n 1 | cut -d : -f 1)
        [ -n "$package" ] || { echo "cannot find the package of $path" >&2; exit 1; }
        if [ "$package" = libc6 ]; then
            echo "libc6 (>= $(readelf -V "$1" | grep -oE 'GLIBC_[0-9]+\.[0-9]+' | sed 's/GLIBC_//' | sort -V | tail -n 1))"
        elif [ "$package" = libnghttp2-14 ]; then
            # The first one with limits on resets and on CONTINUATION frames, and the fix for CVE-2026-27135.
            echo "$package (>= 1.52.0-1+deb12u3)"
        else
            echo "$package"
        fi
    done
}
# If a package occurs with two versions, keep the last one, which is the newer one.
depends=$(for program in "$daemon" raftctl; do dependencies "$root/usr/bin/$program"; done | sort -V |
    awk '{ line[$1] = $0 } END { for (name in line) print line[name] }' | sort | paste -s -d , | sed 's/,/, /g')

# The package has no settings, because dpkg would ask about changed ones during an upgrade.
mkdir -p "$root/etc/$daemon" "$root/etc/needrestart/conf.d"
sed "s/raftd/$daemon/g" packaging/needrestart.conf >"$root/etc/needrestart/conf.d/$daemon.conf"
install -m 644 NOTICE "$doc/NOTICE"
{
    echo "Made with swift-raft, which is licensed under the Apache License, Version 2.0, or the MIT license, at your choice."
    echo "The texts of both follow."
    echo
    cat LICENSE-MIT
    echo
    cat LICENSE-APACHE
} >"$doc/copyright"
gzip -9 -n -c CHANGELOG.md >"$doc/changelog.gz"

mkdir -p "$root/DEBIAN"
cat >"$root/DEBIAN/control" <<CONTROL
Package: $daemon
Version: $version
Architecture: $architecture
Maintainer: The swift-raft authors <noreply@example.org>
Section: database
Priority: optional
Depends: $depends, ca-certificates
Recommends: systemd (>= 249)
Suggests: rclone
Provides: raftctl
Conflicts: raftctl
Installed-Size: $(du -sk --exclude DEBIAN "$root" | cut -f 1)
Description: replicated state machine by the Raft consensus algorithm
 $daemon is a node of a cluster that keeps its state on several hosts
 or disks. The state survives the loss of a minority of them. raftctl is the
 command line client and administers a cluster.$([ "$daemon" != raftd ] || echo " raftd also speaks etcd's API.")
 .
 To start a cluster of three nodes on this host, and to form it once:
  cp /usr/share/$daemon/examples/*.yaml /etc/$daemon
  systemctl start $daemon.target
  raftctl --endpoint unix:/run/$daemon/1.client.sock bootstrap
CONTROL
(cd "$root" && find etc -type f | LC_ALL=C sort | sed 's|^|/|') >"$root/DEBIAN/conffiles"
(cd "$root" && find usr -type f -print0 | LC_ALL=C sort -z | xargs -0 md5sum) >"$root/DEBIAN/md5sums"
for script in packaging/deb/*; do sed "s/raftd/$daemon/g" "$script" >"$root/DEBIAN/$(basename "$script")"; done
chmod 755 "$root"/DEBIAN/{postinst,postrm,prerm}

package=$output/${daemon}_${version}_$architecture.deb
dpkg-deb --root-owner-group --build "$root" "$package" >/dev/null
echo "$package"
