#!/bin/bash
# Builds raftd and raftctl for arm64 on x86-64 Debian, with the Swift of Debian's suite sid. It needs root.
#
# usage: scripts/cross-build.sh [PRODUCT...]
#
# It installs nothing. The first run downloads 1.4 GB, and unpacks the compiler, qemu and the libraries for arm64 into
# .build-cross. Remove that folder to get a newer compiler. .build-cross/bin gets scripts that run the programs under qemu.
#
# TRAITS are the package's traits. SUITE is another suite than sid, and MIRROR another mirror than apt's.
set -euo pipefail
cd "$(dirname "$0")/.."
fail() { echo "$1" >&2 && exit 1; }
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
[ $UID = 0 ] || fail "run this as root: the compiler runs in a chroot"
[ "$(uname -m)" = x86_64 ] || fail "this host is $(uname -m): run this on x86_64"
[ -e $keyring ] || fail "$keyring is missing: run this on Debian"
folder=$PWD/.build-cross
host=$folder/host       # The root of the compiler, which needs a newer C library than a stable Debian has.
sysroot=$folder/sysroot # The libraries for arm64.
scratch=$host/scratch

# apt_for ARCHITECTURE ARGUMENT...: runs apt-get with lists and a cache of its own, as if no package were installed.
apt_for() {
    local state=$folder/apt-$1 mirror
    local options=(-qq -o "Dir::Etc::SourceList=$state/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o "Dir::State::Lists=$state/lists" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state"
        -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o APT::Sandbox::User=root -o Acquire::Languages=none)
    if [ "$2" = update ]; then
        mirror=${MIRROR:-$(scripts/apt-mirror.sh)}
        mkdir -p "$state"/{lists,archives}/partial
        echo "deb [signed-by=$keyring] $mirror ${SUITE:-sid} main" >"$state/sources.list"
        touch "$state/status"
    fi
    (cd "$state/archives" && apt-get "${options[@]}" "${@:2}")
}

# unpack ROOT FILE [OPTION OF TAR...]
unpack() { dpkg-deb --fsys-tarfile "$2" | tar --extract --keep-directory-symlink --directory "$1" "${@:3}"; }

# make_root ROOT ARCHITECTURE PACKAGE...: unpacks packages and their dependencies into a new root.
make_root() {
    apt_for "$2" update --error-on=any
    apt_for "$2" install --yes --download-only --no-install-recommends "${@:3}"
    rm -rf "$1"
    for name in bin sbin lib lib64; do
        mkdir -p "$1/usr/$name"
        ln -s "usr/$name" "$1/$name"
    done
    for file in "$folder/apt-$2"/archives/*.deb; do
        unpack "$1" "$file"
        rm "$file"
    done
}

if [ ! -e "$host/complete" ]; then
    echo "getting the compiler and qemu (only needed once)"
    make_root "$host" amd64 swiftlang libc6-dev g++ git pkgconf bash dash coreutils sed grep rsync qemu-user
    mkdir -p "$host"/{proc,dev,tmp,root,checkout,sysroot,scratch}
    echo 'root:x:0:0:root:/root:/bin/bash' >"$host/etc/passwd"
    rm -r "$folder/apt-amd64"
    touch "$host/complete"
fi
if [ ! -e "$sysroot/complete" ]; then
    echo "getting the libraries for arm64 (only needed once)"
    make_root "$sysroot" arm64 libswiftlang libc6-dev "libstdc++-$(ls "$host/usr/lib/gcc/x86_64-linux-gnu")-dev" \
        liblmdb-dev libsystemd-dev libsqlite3-dev libnghttp2-dev libcrypt-dev
    # The modules of the standard library and swiftrt.o are only in the package of the compiler.
    apt_for arm64 download swiftlang
    unpack "$sysroot" "$folder"/apt-arm64/archives/swiftlang_*.deb --exclude '*/swift/host/*' --exclude '*/swift/pm/*' \
        --exclude '*/swift/embedded/*' --wildcards '*/lib/swift/*' '*/lib/clang/*'
    ln -sfn ../libexec/swift/lib/swift "$sysroot/usr/lib/swift"
    rm -r "$folder/apt-arm64"
    touch "$sysroot/complete"
fi

# SwiftPM fetches packages as this host's git would: with its name servers, certificates, proxies and rewritten URLs.
for file in /etc/resolv.conf /etc/hosts /etc/ssl/certs/ca-certificates.crt; do
    [ ! -e $file ] || install -D -m 644 $file "$host$file"
done
printf '[safe]\n\tdirectory = *\n' >"$host/root/.gitconfig"
local_mirrors=()
while read -r key url; do
    git config --file "$host/root/.gitconfig" --add "$key" "$url"
    base=${key#url.}
    base=${base%.insteadof}
    if [[ $base = /* && -d $base ]]; then local_mirrors+=("$base"); fi
done < <(git config --get-regexp '^url\..*\.insteadof$')

# The prefix of a command that runs in the compiler's root. Its mounts are private, and disappear with it.
mapfile -t proxies < <(env | grep -iE '^(https?|no)_proxy=')
inside=(env host="$host" sysroot="$sysroot" mirrors="$(printf '%s\n' "${local_mirrors[@]}" | sort -u)" unshare --mount bash -ec '
    mount -t proc proc "$host/proc"
    mount --rbind /dev "$host/dev"
    mount --bind -o ro "$sysroot" "$host/sysroot"
    mount --bind -o ro . "$host/checkout"
    while read -r path; do
        [ -z "$path" ] || mount --bind -o ro,X-mount.mkdir "$path" "$host$path"
    done <<<"$mirrors"
    exec chroot "$host" /usr/bin/env -i "$@"' -
    HOME=/root PATH=/usr/libexec/swift/bin:/usr/bin SWIFT_DETERMINISTIC_HASHING=1 "${proxies[@]}"
    PKG_CONFIG_PATH=/sysroot/usr/lib/aarch64-linux-gnu/pkgconfig PKG_CONFIG_SYSROOT_DIR=/sysroot)

# SwiftPM gives "sdk" only to clang. Without -sdk, swiftc does not find the module SwiftGlibc.
cat >"$scratch/destination.json" <<'JSON'
{"version": 1, "sdk": "/sysroot", "toolchain-bin-dir": "/usr/libexec/swift/bin", "target": "aarch64-unknown-linux-gnu",
 "extra-cc-flags": ["-fPIC"], "extra-cpp-flags": [],
 "extra-swiftc-flags": ["-use-ld=lld", "-sdk", "/sysroot", "-resource-dir", "/sysroot/usr/lib/swift"]}
JSON
# The build uses a copy of the sources, so that another SwiftPM does not rewrite the checkout's Package.resolved.
"${inside[@]}" rsync --recursive --links --checksum --delete --exclude '.build*' --exclude /.git --exclude /Package.resolved \
    /checkout/ /scratch/swift-raft
"${inside[@]}" swift --version 2>&1 | sed -n 1p

[ $# -gt 0 ] || set -- raftd raftctl
mkdir -p "$folder/bin"
for product; do
    # QUICK has the Makefile's flags for debug builds.
    scripts/show-progress.sh "Building $product for arm64" "${inside[@]}" swift build \
        --package-path /scratch/swift-raft --scratch-path /scratch/build --destination /scratch/destination.json \
        --disable-index-store ${QUICK:-} --traits "${TRAITS:-default}" --product "$product"
    # The kernel may have no handler for arm64 programs, so a script calls qemu.
    printf '#!/bin/bash\nexec %q -L %q -E LD_LIBRARY_PATH=/usr/lib/swift/linux %q "$@"\n' "$host/usr/bin/qemu-aarch64" \
        "$sysroot" "$scratch/build/aarch64-unknown-linux-gnu/debug/$product" >"$folder/bin/$product"
    chmod +x "$folder/bin/$product"
done
