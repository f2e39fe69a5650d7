#!/bin/bash
# Checks the files that people deploy, and the GitHub workflow. No part needs a container engine. Each gets the tools that it needs.
#
# usage: Tests/EndToEnd/packaging/check.sh [PART...]    by default all parts
#
#   alerts       promtool accepts the alerts, and they fire when their cases say so
#   workflow     actionlint accepts the workflows, and they have the right versions of Swift
#   image        the context of the Dockerfile has the whole package, and the image has the programs' libraries
#   hardening    the programs have full RELRO, and their SQLite a stack protector and _FORTIFY_SOURCE
#   rounding     the pinned SQLite has no fused multiply-add even if the processor has one, and make static warns of one that has
#   compose      Compose accepts its file, and three nodes run as the file says, also with sql; needs root
#   kubernetes   the API server and the controllers of Kubernetes start, update, scale, evict and restore the nodes; needs root
#   maintenance  a real systemd runs the archiver, and uploads to MinIO; needs root
#   offsite      a cluster comes back from MinIO after the loss of all disks, and no lost archive volume harms the bucket
#
# BINARIES is the directory of raftd and raftctl, with the traits TLS, Etcd and SQLite; by default .build/static/release.
# It uses other ports than the checks of etcd's API, so that both can run at the same time.
PORT=${PORT:-25900}
. "$(dirname "$0")/../etcd/common.sh"
BINARIES=$(realpath -m "${BINARIES:-$here/../../../.build/static/release}")
export BINARIES PATH=$PATH:/usr/sbin:/sbin
cd "$here/../../.."
tools=$cache/swift-raft-packaging

# get PROGRAM [PACKAGE]: puts a program that Debian does not have on the path.
get() {
    PATH=$PATH:$tools/$1/bin
    ! command -v "$1" >/dev/null || return 0
    command -v micromamba >/dev/null || fail "$1 is missing: put it on the path, or install micromamba, which gets it from conda-forge"
    micromamba create -q -y -p "$tools/$1" -c conda-forge "${2:-$1}" >&2 || fail "cannot get $1 from conda-forge: put it on the path"
}
# check WHAT COMMAND...: the command must succeed.
check() {
    "${2:?check needs a command}" "${@:3}" >"$work/output" 2>&1 || { cat "$work/output" && fail "FAILED: $1"; }
    echo "ok: $1"
}
# Runs nodes in a network of their own, which this host does not reach. All processes end with the script.
run_containers() {
    [ "$(id -u)" = 0 ] || fail "run this as root: it makes namespaces"
    need bwrap bubblewrap && need ip iproute2 && need curl curl && need openssl openssl && need python3 python3
    WORK=$(mktemp -d -p "$work") PYTHONPATH=$PWD/Tests/EndToEnd unshare --net --pid --mount-proc --kill-child "Tests/EndToEnd/packaging/$1"
}

[ $# -gt 0 ] || set -- alerts workflow image hardening rounding compose kubernetes maintenance offsite
for part; do
    echo "== $part"
    case $part in
        alerts | workflow | rounding) ;;
        *) [ -x "$BINARIES/raftd" ] || fail "raftd is not in $BINARIES: run make static, or set BINARIES" ;;
    esac
    case $part in
        alerts)
            # The package is only unpacked, because installing it would start a server.
            PATH=$PATH:$tools/prometheus/usr/bin
            command -v promtool >/dev/null || scripts/install-packages.sh --unpack "$tools/prometheus" prometheus
            rules=packaging/prometheus/raftd.rules
            check 'the alerts are valid' promtool check rules --lint-fatal $rules.yaml
            check 'their cases pass' promtool test rules $rules.test.yaml
            check 'each alert fires in a case' diff <(sed -n 's/.*- alert: //p' $rules.yaml | sort) \
                <(grep -oP 'alertname="\K\w+' $rules.test.yaml | sort -u)
            ;;
        workflow)
            get actionlint
            check 'actionlint accepts the workflows' actionlint .github/workflows/*.yml
            versions() { grep -oP 'swift:\K[0-9][.0-9]*' | sort -u; }
            oldest='/^  oldest-swift:/,/^$/'
            check 'the job oldest-swift has the Swift that Package.swift asks for' test \
                "$(sed -n "${oldest}p" .github/workflows/ci.yml | versions)" = "$(sed -n '1s/.*: *//p' Package.swift)"
            check 'the other jobs, the dev container and the image have the same Swift' test "$(sed "${oldest}d" \
                .github/workflows/*.yml .devcontainer/devcontainer.json packaging/Dockerfile | versions | wc -l)" = 1
            ;;
        image)
            mkdir "$work/context"
            sed -n 's/^!//p' packaging/Dockerfile.dockerignore | tar --create --exclude '.build*' --files-from - |
                tar --extract --directory "$work/context"
            check 'the context has every target of the package' swift package --package-path "$work/context" describe
            check 'make static can start in it' make --directory "$work/context" --dry-run static
            # The others are in the base image, or are linked statically by `make static`.
            for library in $(readelf -d "$BINARIES"/{raftd,raftctl} | grep -oP 'NEEDED.*\[\Klib[^.]+' | sort -u |
                grep -vE '^lib(c|m|dl|pthread|gcc_s|stdc\+\+|swift.*|_?Foundation.*|dispatch|BlocksRuntime)$'); do
                check "the image installs $library" grep -qE "apt-get install.* $library-?[0-9]" packaging/Dockerfile
            done
            ;;
        hardening)
            for program in raftd raftctl; do
                check "$program has a RELRO segment" grep -q GNU_RELRO <(readelf --segments --wide "$BINARIES/$program")
                check "$program binds its symbols at the start" grep -qE 'FLAGS.*NOW' <(readelf --dynamic "$BINARIES/$program")
            done
            # Swift and BoringSSL call these functions too, so only the code between SQLite's exported functions counts.
            readelf --dyn-syms --wide "$BINARIES/raftd" | awk '$4 == "FUNC" && $7 != "UND" && $8 ~ /^sqlite3_/ { print $2 }' |
                sort >"$work/addresses"
            check 'raftd holds SQLite' test -s "$work/addresses"
            objdump --disassemble --start-address="0x$(head -n 1 "$work/addresses")" \
                --stop-address="0x$(tail -n 1 "$work/addresses")" "$BINARIES/raftd" >"$work/sqlite.s"
            check 'SQLite has a stack protector' grep -q '<__stack_chk_fail' "$work/sqlite.s"
            check 'SQLite has _FORTIFY_SOURCE' grep -qE '<__mem(cpy|set)_chk' "$work/sqlite.s"
            ;;
        rounding)
            # Every arm64 processor has the instruction. clang chooses what to fuse before it optimises, so -O0 saves time.
            printf '#!/bin/sh\nexec clang "$@" -O0 %s\n' "$([ "$(uname -m)" != x86_64 ] || echo -mfma)" >"$work/cc"
            chmod +x "$work/cc"
            check 'SQLite builds' env CC="$work/cc" scripts/sqlite/build-library.sh "$work/sqlite"
            prepare() { scripts/sqlite/prepare-static.sh "$work/sqlite" "$work/held" &>"$work/prepared"; }
            check 'make static accepts it' prepare
            check 'it has no fused multiply-add' test -z "$(grep fused "$work/prepared")"
            "$work/cc" -x c -c -o "$work/fused.o" - <<<'double fused(double a, double b, double c) { return a * b + c; }'
            ar rs "$work/sqlite/libsqlite3.a" "$work/fused.o"
            check 'make static accepts a library that has one' prepare
            check 'but warns' grep -q 'warning: .*fused' "$work/prepared"
            ;;
        compose)
            docker compose version >/dev/null 2>&1 || get docker-compose
            get_etcd
            run_containers compose.py
            ;;
        kubernetes)
            get_etcd
            get_kubernetes
            command -v kube-controller-manager >/dev/null || fail "kube-controller-manager is missing: put it beside kube-apiserver"
            get rclone && get minio minio-server
            run_containers kubernetes.py
            ;;
        maintenance)
            need systemd-nspawn systemd-container && need pgrep procps
            get rclone && get minio minio-server
            Tests/EndToEnd/system/maintenance.sh "$BINARIES"
            ;;
        offsite)
            need python3 python3 && need pgrep procps
            get rclone && get minio minio-server
            Tests/EndToEnd/packaging/offsite.py
            ;;
        *) fail "unknown part '$part': the first lines of this file list them" ;;
    esac
done
