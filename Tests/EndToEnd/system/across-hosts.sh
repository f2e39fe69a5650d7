#!/bin/bash
# Runs the commands of the guides "A cluster across hosts" and "Manage certificates" on three hosts, each with systemd and
# a network of its own.
#
#   Tests/EndToEnd/system/across-hosts.sh PACKAGE.deb
#
# Checks under load that certificates are renewed, that a killed leader is replaced, and that authority and keys are
# replaced, and that no call fails. Also checks which certificates are refused.
#
# Needs root, systemd-nspawn, iproute2, nftables and openssl. Exit codes: 0 passed, 1 failed, 77 this host cannot run
# the test.
set -u
if [ $# != 1 ] || [ ! -f "$1" ]; then
    echo "usage: $0 PACKAGE.deb" >&2
    exit 64
fi
repository=$(cd "$(dirname "$0")/../../.." && pwd)
guides=("$repository"/Documentation.docc/{AcrossHosts,Certificates}.md)
# shellcheck source=common.bash
. "$repository/Tests/EndToEnd/system/common.bash"
# shellcheck source=hosts.bash
. "$repository/Tests/EndToEnd/system/hosts.bash"
# shellcheck source=systemd-box.bash
. "$repository/Tests/EndToEnd/system/systemd-box.bash"
needs systemd-nspawn nsenter unshare pgrep ip nft openssl
prepare

declare -A supervisor=()
undo() {
    local id
    if [ -n "${watcher:-}" ]; then kill "$watcher" 2>/dev/null; fi
    for id in "${!supervisor[@]}"; do
        box_name=$spaces-$id box_supervisor=${supervisor[$id]} box_leader=$(<"$work/leader.$id") box_stop
    done
    remove_network
}
say "starting three hosts"
build_network 2>"$work/network.error" ||
    skip "cannot create network namespaces with a filtering bridge: $(tail -n 1 "$work/network.error")"
for id in 1 2 3; do
    box_name=$spaces-$id
    box_start --network-namespace-path="/run/netns/$spaces-$id" --capability=CAP_NET_ADMIN ||
        skip "systemd does not start in a container on this host"
    supervisor[$id]=$box_supervisor
    echo "$box_leader" >"$work/leader.$id"
done

# The operator of the guide works on this host, beside the bridge. Its checkout has the package and the scripts.
mkdir -p "$work/checkout/.build/deb/usr/bin"
cp "$1" "$work/checkout/.build/raftd_0.0.0_test.deb"
dpkg-deb --extract "$1" "$work/package"
ln -s "$repository/scripts" "$work/checkout/scripts"
binaries=$work/checkout/.build/deb/usr/bin
printf '#!/bin/sh\nexec nsenter --net=/run/netns/%s %s "$@"\n' "$spaces-switch" "$work/package/usr/bin/raftctl" \
    >"$binaries/raftctl"
chmod +x "$binaries/raftctl"
cd "$work/checkout" || exit 1

# host ID COMMAND...: runs a command on a host.
host() { box_leader=$(<"$work/leader.$1") box "${@:2}"; }
# The guide's commands call these instead of the real ones.
make() { :; }
ssh() { host "${1#root@10.0.0.}" "${@:2}"; }
scp() {
    local target=${!#} id path
    id=${target#root@10.0.0.}
    id=${id%%:*}
    path=${target#*:}
    [[ $path == /* ]] || path=/root/$path
    cp "${@:1:$#-1}" "/proc/$(<"$work/leader.$id")/root$path"
}
export work
export -f box host make ssh scp

# commands HEADING...: prints the shell commands below these headings of the guides.
commands() {
    local heading
    for heading in "$@"; do
        awk -v heading="$heading" '
            /^##+ / { sub(/^#+ /, ""); is_inside = $0 == heading }
            /^```$/ { is_command = 0 }
            is_inside && is_command
            /^```sh$/ { is_command = 1 }' "${guides[@]}" | grep . || echo "echo 'the guide has no commands below: $heading' >&2; exit 1"
    done
}
# follow NAME COMMANDS [ID]: runs commands of the guide here, or on one of the three hosts, up to the first that fails.
follow() {
    local log=$work/guide.log
    local trap='trap '\''echo "exit code $? of: $BASH_COMMAND"'\'' ERR'
    printf -- '-- %s\n' "$1" >>"$log"
    if [ $# = 2 ]; then bash -ec "$trap; $2"; else host "$3" bash -ec "$trap; cd; $2"; fi >>"$log" 2>&1 </dev/null || {
        fail "$1: a command of the guide fails:"
        tail -n 5 "$log"
        false
    }
}

endpoint() { echo "tcp:10.0.0.$1:7200"; }
records() { host "$1" journalctl --sync 2>/dev/null; host "$1" journalctl --quiet --no-pager --output=cat -u "raftd@$1" "${@:2}"; }
has_record() { [ -n "$(records "$@")" ]; }
status_is() { [[ $(host "$1" systemctl show --value --property StatusText "raftd@$1") == $2 ]]; }
is_up_to_date() { status_is "$1" "ready: *[0-9]"; }
all_are_up_to_date() { is_up_to_date 1 && is_up_to_date 2 && is_up_to_date 3; }
# The days until the certificate of a node expires.
seconds_left() { call_timeout=5s ask "$1" metrics 2>/dev/null | sed -nE 's/^raft_certificate_expiry_seconds(\{.*\})? ([0-9]+).*/\2/p' | grep .; }
is_renewed() { local left; left=$(seconds_left "$1") && [ "$left" -ge $((80 * 86400)) ]; }
# The connections between members, one per line.
connections() {
    local id
    for id in 1 2 3; do ip netns exec "$spaces-$id" ss -Htn state established sport = :7101; done | awk '{ print $3, $4 }' | sort
}
# were_replaced FILE: checks that no connection in a file still exists.
were_replaced() { [ -z "$(comm -12 "$1" <(connections))" ]; }
connects() { switch timeout 2 bash -c "exec 3<>/dev/tcp/10.0.0.1/$1" 2>/dev/null; }
does_not_connect() { ! connects "$1"; }
# refused NAME COMMAND...: checks that a call fails with one line, and prints it.
refused() {
    local name=$1 code
    shift
    call_timeout=5s "$@" >/dev/null 2>"$work/refusal"
    code=$?
    if [ $code = 0 ] || [ $code = 64 ]; then
        fail "$name is not refused (exit code $code): $(head -n 1 "$work/refusal")"
    elif [ "$(wc -l <"$work/refusal")" != 1 ]; then
        fail "$name is not refused with one line (exit code $code):"
        head -n 5 "$work/refusal"
    else
        echo "ok: $name is refused ($code): $(<"$work/refusal")"
    fi
}
# Counts in a session, so that no call fails when the leader does.
count_up() {
    local number=0
    while [ ! -e "$work/stop" ]; do
        ctl cas counter "$number" $((number + 1)) >/dev/null 2>>"$work/errors.counter" || { echo $? >>"$work/codes.counter"; break; }
        number=$((number + 1))
        echo "$number" >>"$work/counted"
    done
}
counted() { tail -n 1 "$work/counted"; }
counts_on() { [ "$(counted)" -ge $(($1 + 20)) ]; }
start_counting() {
    ctl put counter 0 >/dev/null 2>>"$work/errors.counter" || echo $? >>"$work/codes.counter"
    echo 0 >"$work/counted"
    rm -f "$work/stop"
    count_up &
    writers+=($!)
}
# The timeout is long, so that calls do not fail because the host is busy.
load_timeout=60s

say "following the guide"
# The first certificates expire soon, so that renewed ones can be told apart.
follow "Prepare the files" "$(commands "Prepare the files" | sed 's/--cluster demo$/& --days 20/')" || conclude
for id in 1 2 3; do
    # Replaced connections end soon. A busy host causes no elections.
    host $id mkdir -p /etc/systemd/system/raftd@.service.d
    host $id tee /etc/systemd/system/raftd@.service.d/test.conf >/dev/null <<'CONF'
[Service]
Environment=RAFTD_TLS_MAXIMUM_AGE=2s RAFTD_RAFT_ELECTION=1s..2s
CONF
    follow "Set up host $id" \
        "$(commands "Set up each host" "Open the network" "Start the node" | sed "s/^N=1$/N=$id/")" $id || conclude
done
commands "Form the cluster" | grep '^export ' >"$work/exports"
# shellcheck disable=SC1091
. "$work/exports"
follow "Form the cluster" "$(commands "Form the cluster")" || conclude
check "the nodes find each other" eventually all_are_up_to_date
[ $failures = 0 ] || conclude
follow "Use the cluster" "$(commands "Use the cluster")"
check "a value can be read" test "$(ctl get message)" = hello
check "a client can connect" connects 7200
check "the firewall keeps a client away from the port for members" does_not_connect 7101
check "the key is in no file that the node's user can read" \
    test -z "$(host 1 find /etc/credstore /etc/raftd -name '*.key' -perm /077)"
for id in 1 2 3; do
    check "node $id warns that its certificate expires" has_record $id RAFT_EVENT=raft.certificate.expiring
done

say "trying other certificates"
scripts/make-certificates.sh --directory "$work/foreign" >/dev/null
scripts/make-certificates.sh --directory certificates --cluster other --members 4 >/dev/null
mv certificates/client-operate.pem "$work/other.pem"
scripts/make-certificates.sh --directory certificates --cluster demo --members 4 >/dev/null
refused "a client without a certificate" env -u RAFTCTL_CERTIFICATE -u RAFTCTL_KEY -u RAFTCTL_AUTHORITIES \
    "$binaries/raftctl" --timeout 5s get message
refused "a certificate of another authority" ctl get message \
    --certificate "$work/foreign/client-operate.pem" --key "$work/foreign/client-operate.key"
refused "a node of another authority" ctl get message --authorities "$work/foreign/authorities.pem"
refused "a certificate of another cluster" ctl get message --certificate "$work/other.pem"
reader=(--certificate certificates/client-read.pem --key certificates/client-read.key)
check "a client with the role read can read" test "$(ctl get message "${reader[@]}")" = hello
refused "a write with the role read" ctl put message bye "${reader[@]}"
scp certificates/member-4.pem root@10.0.0.3:/etc/raftd/certificate.pem
host 3 systemctl reload raftd@3
check "node 3 refuses the certificate of member 4" eventually status_is 3 "*certificates not reloaded: *"
check "node 3 goes on with its own" quietly ask 3 status
scp certificates/member-3.pem root@10.0.0.3:/etc/raftd/certificate.pem
host 3 systemctl reload raftd@3
check "node 3 accepts its own certificate again" eventually is_up_to_date 3

say "renewing the certificates under load"
ctl watch message >"$work/watched" 2>"$work/errors.watch" &
watcher=$!
start_load renewal 2
start_counting
connections >"$work/connections"
check "the members are connected" test -s "$work/connections"
follow "Renew the certificates" "$(commands "Renew the certificates")"
for id in 1 2 3; do check "node $id has a new certificate" eventually is_renewed $id; done
check "all connections between members are replaced" eventually were_replaced "$work/connections"
goes_on 20
stop_load
check "no call failed ($(acknowledged) writes)" no_call_failed
check "a client that stayed connected noticed nothing" test ! -s "$work/errors.watch"
[ ! -s "$work/errors.watch" ] || head -n 3 "$work/errors.watch"
kill $watcher

say "killing the leader"
leader=$(await_leader 1 2 3)
start_counting
eventually counts_on 0
host "$leader" systemctl kill --kill-who=main --signal=KILL "raftd@$leader"
# shellcheck disable=SC2046
check "another node becomes leader" quietly await_leader $(for id in 1 2 3; do [ $id = "$leader" ] || echo $id; done)
check "clients go on" eventually counts_on "$(counted)"
check "the killed node comes back" eventually all_are_up_to_date
stop_load
check "no call failed" no_call_failed
check "each call was applied once" test "$(ctl get counter)" = "$(counted)"

say "revoking the key of a client"
writer=(--certificate certificates/client-write.pem --key certificates/client-write.key)
is_shut_out() { ! call_timeout=2s ask "$1" status "${writer[@]}" >/dev/null 2>&1; }
check "the client is served before" quietly ctl get message "${writer[@]}"
follow "Revoke a stolen key" "$(commands "Revoke a stolen key")"
for id in 1 2 3; do check "node $id refuses the revoked key" eventually is_shut_out $id; done
check "other clients are served" test "$(ctl get message)" = hello

say "replacing the authority and all keys under load"
# The section has three blocks: for the new authority, for one node, and against the old authority.
replace=$(commands "Replace the authority and all keys")
trust=${replace%%n=1*}
restart=${replace#"$trust"}
forget=${restart#*systemctl restart raftd@\$n}
restart=${restart%"$forget"}
follow "trust both authorities" "$trust"
export RAFTCTL_AUTHORITIES=$PWD/both.pem
start_load authority 2
start_counting
for id in 1 2 3; do
    follow "restart node $id" "${restart/n=1/n=$id}"
    check "all nodes are up to date" eventually all_are_up_to_date
done
connections >"$work/connections"
follow "forget the old authority" "$forget"
check "all connections between members are replaced" eventually were_replaced "$work/connections"
goes_on 20
stop_load
check "no call failed" no_call_failed
old=(--certificate old-certificates/client-operate.pem --key old-certificates/client-operate.key)
refused "a certificate of the former authority" ctl get message "${old[@]}"

check "none of $(acknowledged) acknowledged writes is lost" nothing_is_lost "at the end"
check "all nodes have the same keys" nodes_agree 1 2 3
if [ $failures != 0 ]; then for id in 1 2 3; do records $id -n 30 >"$work/node-$id.log"; done; fi
conclude
