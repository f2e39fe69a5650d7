#!/bin/bash
# Runs the tests that need root and real system services: systemd, journald, power failures, full disks, network
# partitions and a cluster across hosts.
#
# usage: Tests/EndToEnd/test-system.sh --prepare
#        Tests/EndToEnd/test-system.sh DIRECTORY-OF-PROGRAMS DEBIAN-PACKAGE
#
# --prepare installs missing packages, and prints which tests will be skipped because this host cannot run them.
# CUTS=50 sets the number of power failures. KEEP_FAILED=1 keeps the files of failed tests.
set -euo pipefail
usage="usage: $0 --prepare | DIRECTORY-OF-PROGRAMS DEBIAN-PACKAGE"
if [ "$(id -u)" != 0 ]; then
    command -v sudo >/dev/null || { echo "the system tests need root: run them as root, or install sudo" >&2; exit 1; }
    exec sudo --preserve-env=CUTS,WRITERS,HOLD,KEEP,KEEP_FAILED,SYSTEM_ROOT,TMPDIR "$0" "$@"
fi

if [ "${1:?$usage}" = --prepare ]; then
    cd "$(dirname "$0")/../.."
    # shellcheck source=system/common.bash
    . Tests/EndToEnd/system/common.bash
    mapfile -t packages < <(missing_packages)
    [ ${#packages[@]} = 0 ] || scripts/install-packages.sh "${packages[@]}"
    for test in journald power-cut full-disk network readme systemd across-hosts; do
        status=0
        reason=$("Tests/EndToEnd/system/$test.sh" --probe 2>&1) || status=$?
        [ $status != 77 ] || echo "$test will be skipped: $(tail -n 1 <<<"$reason" | sed 's/^skipped: //')"
    done
    exit
fi

binaries=$(cd "$1" && pwd)
package=$(realpath "${2:?$usage}")
cd "$(dirname "$0")/../.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat > "$work/node.yaml" <<YAML
cluster: system-test
node: { id: 1, data: $work/data }
transport: { listen: ["unix:$work/1.sock"] }
clients: { listen: ["unix:$work/1.client.sock"] }
members: ["1=unix:$work/1.sock"]
bootstrap: true
tracing: { sink: journald, spans: sink }
YAML

passed=0
failed=0
skipped=0
run() {
    local name=$1 status=0
    shift
    echo "-- $name"
    "$@" || status=$?
    case $status in
        0) echo "passed: $name"; passed=$((passed + 1)) ;;
        77) skipped=$((skipped + 1)) ;;
        *) echo "FAILED: $name ($status)"; failed=$((failed + 1)) ;;
    esac
}
WRITE="$binaries/raftctl --endpoint unix:$work/1.client.sock --timeout 60s put key value" \
    TRACE="$binaries/raftctl --endpoint unix:$work/1.client.sock trace --level trace" \
    run journald Tests/EndToEnd/system/journald.sh "$binaries/raftd" run --config "$work/node.yaml"
run power-cut Tests/EndToEnd/system/power-cut.sh "$binaries"
run full-disk Tests/EndToEnd/system/full-disk.sh "$binaries"
STORAGES="sqlite lmdb" run power-cut-mixed Tests/EndToEnd/system/power-cut.sh "$binaries"
STORAGES="sqlite lmdb" run full-disk-mixed Tests/EndToEnd/system/full-disk.sh "$binaries"
run network Tests/EndToEnd/system/network.sh "$binaries"
run readme Tests/EndToEnd/system/readme.sh "$binaries"
run systemd Tests/EndToEnd/system/systemd.sh "$package"
run across-hosts Tests/EndToEnd/system/across-hosts.sh "$package"

echo "$passed passed, $failed failed$([ $skipped = 0 ] || echo ", $skipped skipped")"
[ $failed = 0 ]
