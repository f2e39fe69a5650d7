#!/bin/bash
# Moves a running Kubernetes or Patroni from etcd to raftd and back, with the commands of the guide "Moving from etcd".
# usage: check-move.sh kubernetes | patroni      as root; OBJECTS is the number of objects in Kubernetes (10000)
#
# Each of the three hosts has systemd and a network of its own. Kubernetes and Patroni run in the network of host 1.
. "$(dirname "$0")/common.sh"
[[ ${1:-} =~ ^(kubernetes|patroni)$ ]] || fail "name the client: kubernetes or patroni"
[ "$(id -u)" = 0 ] || fail "run this as root: it makes namespaces"
root=$(realpath "$here/../../..")
binaries=$(realpath -m "${BINARIES:-$root/.build/static/release}")
[ -x "$binaries/raftd" ] || fail "raftd is not in $binaries: run make static, or set BINARIES"
. "$root/Tests/EndToEnd/system/hosts.bash"
. "$root/Tests/EndToEnd/system/systemd-box.bash"
need systemd-nspawn systemd-container && need pgrep procps && need ip iproute2 && need nft nftables
need openssl openssl && need curl curl && need jq jq
get_etcd
get_kubernetes
command -v kubeadm >/dev/null || fail "kubeadm is missing: put it beside kube-apiserver"
[ "$1" != patroni ] || get_patroni
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
cd "$work"
ln -s "$root/scripts" scripts
pki=/etc/kubernetes/pki/etcd
supervisors=() leaders=()
on_host_1=(nsenter "--net=/run/netns/$spaces-1")

undo() {
    # A paused Patroni leaves PostgreSQL running.
    for file in data?/postmaster.pid; do [ ! -e "$file" ] || kill -QUIT "$(head -n 1 "$file")" || true; done
    for n in "${!leaders[@]}"; do
        ssh "root@10.0.0.$n" journalctl --unit etcd --unit "raftd@$n" >"host-$n.log" || true
        box_name=$spaces-$n box_supervisor=${supervisors[n]} box_leader=${leaders[n]} box_stop || true
    done
    remove_network || true
}

# MARK: The guide's commands run in this shell. They call these functions in place of the programs.

ssh() { box_leader=${leaders[${1##*.}]} box bash -ec "cd; ${*:2}"; }
scp() {
    local path paths=()
    for path; do
        [[ ! $path =~ ^root@10\.0\.0\.(.):(.*) ]] || path=/proc/${leaders[BASH_REMATCH[1]]}/root${BASH_REMATCH[2]:-/root}
        paths+=("$path")
    done
    cp -r "${paths[@]}"
}
etcdctl() { switch etcdctl "$@"; }
curl() { switch curl "$@"; }
patronictl() { "${on_host_1[@]}" timeout 120 patronictl -c 1.yaml "$@"; }

# block GUIDE HEADING [NUMBER]: prints the first block of commands below a heading, or a later one.
block() {
    awk -v heading="$2" -v wanted="${3:-1}" '
        /^##+ / { sub(/^#+ /, ""); is_inside = $0 == heading }
        /^```$/ { is_command = 0 }
        is_command { print; found = 1 }
        is_inside && /^```sh$/ { is_command = ++number == wanted }
        END { if (!found) print "echo \"the guide has no commands below: " heading "\" >&2; false" }' "$root/$1"
}
# follow HEADING [NUMBER]: runs a block. The script ends at the first command that fails.
follow() {
    echo "guide: $1"
    set -E
    trap '[ $BASHPID = $$ ] || exit 1; exec >&3 2>&4; tail "$work/guide.log"; fail "FAILED: a command of the guide"' ERR
    { eval "$(block Plugins/Etcd/Documentation.docc/MovingFromEtcd.md "$@")"; } >>guide.log 2>&1
    trap - ERR
}
exec 3>&1 4>&2
# move HEADING PROGRAM: replaces the store, while its clients are cut off.
move() {
    local began=$SECONDS
    follow 'Cut the clients off'
    follow "$1"
    [ "$2" != raftd ] || follow 'Set the limits'
    follow 'Let the clients in'
    echo "downtime: on the way to $2, the port was closed for $((SECONDS - began)) s"
    for n in 1 2 3; do expect "$2 serves on host $n" "\"$2\"" ssh "root@10.0.0.$n" ss -Hltnp sport = :2379; done
}

# MARK: Hosts

# start_hosts OPTION...: starts etcd with kubeadm's certificates and these options, and installs raftd beside it.
start_hosts() {
    local guide=Documentation.docc/AcrossHosts.md host name
    build_network
    scripts/make-certificates.sh --cluster demo >/dev/null
    for n in 1 2 3; do
        host=root@10.0.0.$n
        box_name=$spaces-$n box_start --network-namespace-path="/run/netns/$spaces-$n" --capability=CAP_NET_ADMIN ||
            fail "systemd does not start in a container on this host"
        supervisors[n]=$box_supervisor leaders[n]=$box_leader
        cat >kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.0.0.$n}
nodeRegistration: {name: etcd-$n}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short)
certificatesDir: $work/pki
END
        rm -f pki/etcd/{server,peer}.*
        for name in etcd-{ca,server,peer,healthcheck-client} apiserver-etcd-client; do
            kubeadm init phase certs "$name" --config kubeadm.yaml >>setup.log
        done
        cat >etcd.service <<END
[Service]
Type=notify
ExecStart=etcd --name etcd-$n --data-dir /var/lib/etcd $* \
    --listen-client-urls https://127.0.0.1:2379,https://10.0.0.$n:2379 --advertise-client-urls https://10.0.0.$n:2379 \
    --listen-peer-urls https://10.0.0.$n:2380 --initial-advertise-peer-urls https://10.0.0.$n:2380 \
    --initial-cluster etcd-1=https://10.0.0.1:2380,etcd-2=https://10.0.0.2:2380,etcd-3=https://10.0.0.3:2380 \
    --cert-file $pki/server.crt --key-file $pki/server.key --peer-cert-file $pki/peer.crt --peer-key-file $pki/peer.key \
    --peer-client-cert-auth --peer-trusted-ca-file $pki/ca.crt
[Install]
WantedBy=multi-user.target
END
        ssh $host "rm -rf /var/lib/etcd && mkdir -p $pki /etc/raftd"
        scp pki/etcd/* $host:$pki
        scp etcd.service $host:/etc/systemd/system
        scp $(realpath $(type -P etcd etcdutl)) $host:/usr/bin
        # This stands for the Debian package, which Tests/EndToEnd/system/across-hosts.sh tests.
        DESTDIR=/proc/$box_leader/root PREFIX=/usr UNIT_TYPE=notify "$root/scripts/install-daemon.sh" "$binaries"/{raftd,raftctl}
        ssh $host 'systemd-sysusers raftd.conf && systemd-tmpfiles --create raftd.conf' >>setup.log 2>&1
        scp certificates/{authorities.pem,member-$n.pem,member-$n.key} $host:
        ssh $host "$({ block $guide 'Set up each host' && block $guide 'Open the network'; } |
            sed "s/^N=1$/N=$n/; /^apt-get/d")" >>setup.log 2>&1
    done
    for n in 1 2 3; do ssh "root@10.0.0.$n" systemctl enable --quiet --now --no-block etcd; done
    for n in 1 2 3; do await 90 "etcd runs on host $n" '^active' ssh "root@10.0.0.$n" systemctl is-active etcd; done
    follow Prepare
}
# keys PATTERN: prints all keys with their values, versions and revisions, but not those that match.
keys() {
    etcdctl --endpoints "$all" --command-timeout 2m get '' --from-key --write-out json |
        jq -ec --arg pattern "$1" '.kvs[] | .key |= @base64d | select(.key | test($pattern) | not)'
}
# same FILE COMMAND...: prints "equal" if the command prints the file's content, and otherwise the difference.
same() { [ -s "$1" ] && "${@:2}" | diff "$1" - && echo equal; }

# MARK: Kubernetes

# Prints the objects that the watching client believes to exist.
mirror() {
    awk '$1 == "LIST" { delete seen } $1 == "DELETED" { delete seen[$2] } $1 ~ /ADDED|MODIFIED/ { seen[$2] = $0 }
        END { for (name in seen) print seen[name] }' watched | cut -d ' ' -f 2- | LC_ALL=C sort
}
quiet_objects() { "${client[@]}" list | grep -v ^during-; }
has_more_lines() { [ "$(wc -l <"$1")" -gt "$2" ] && echo yes; }
# move_kubernetes HEADING PROGRAM: moves while a client writes, and then changes objects.
move_kubernetes() {
    local changing='/during-|^/registry/leases/|^compact_rev_key$' writer
    quiet_objects >objects
    keys "$changing" >keys
    start "written-$2" "${client[@]}" write "during-$2"
    writer=$!
    await 60 'a client writes' yes has_more_lines "written-$2" 3
    move "$@"
    await 180 'its writes go on' yes has_more_lines "written-$2" $(($(wc -l <"written-$2") + 20))
    kill $writer
    awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 }
        END { printf "downtime: Kubernetes accepted no write for %.1f s\n", most }' "written-$2"
    expect "$(wc -l <keys) keys are equal, with their revisions" '^equal' same keys keys "$changing"
    expect "$(wc -l <objects) objects are equal, with their versions" '^equal' same objects quiet_objects
    expect 'versions only grow' '^$' sort --check --unique --numeric-sort --key 3,3 "written-$2"
    expect 'objects are updated by their old versions, deleted and created' '^changed' "${client[@]}" change "$2" <objects
    "${client[@]}" list >objects
    expect 'no acknowledged write is lost' '^$' grep -vxFf objects <(cut -d ' ' -f 2- written-*)
    await 180 'the watching client has missed no change' '^equal' same objects mirror
    await 60 'the API server is ready' '^ok' "${client[@]}" ready
}
check_kubernetes() {
    start_hosts --client-cert-auth --trusted-ca-file $pki/ca.crt
    TOKEN=$(openssl rand -hex 16)
    export TOKEN
    client=("${on_host_1[@]}" python3 -u "$here/move-client.py")
    echo "$TOKEN,admin,1,system:masters" >tokens
    openssl genrsa -out key 2048 2>/dev/null
    start server "${on_host_1[@]}" kube-apiserver --etcd-servers "$all" --etcd-cafile pki/etcd/ca.crt \
        --etcd-certfile pki/apiserver-etcd-client.crt --etcd-keyfile pki/apiserver-etcd-client.key \
        --bind-address 127.0.0.1 --advertise-address 10.0.0.1 --endpoint-reconciler-type none --cert-dir serving \
        --token-auth-file tokens --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
        --service-account-issuer https://127.0.0.1 --service-account-key-file key --service-account-signing-key-file key
    local server=$!
    await 180 "$(kube-apiserver --version) runs on etcd" '^ok' "${client[@]}" ready
    "${client[@]}" fill "${OBJECTS:-10000}"
    start watched "${client[@]}" watch
    follow 'Certificates that name users'
    follow 'Identify yourself'
    follow Check
    move_kubernetes 'Replace etcd' raftd
    follow Watch
    move_kubernetes 'Go back' etcd
    kill -9 $server
    wait $server 2>/dev/null || true
}

# MARK: Patroni

sql() { "$postgres/psql" -h "$work" -p $((PORT + 2 + $1)) -U postgres -Atc "$2"; }
etcdctl_as() { ETCDCTL_USER=$1 ETCDCTL_PASSWORD=$2 etcdctl --endpoints "$all" "${@:3}"; }
# move_patroni HEADING PROGRAM PRIMARY REPLICA: moves, and then switches over.
move_patroni() {
    local changing='/(members/.*|leader|status)$' life='select pg_postmaster_start_time(), pg_is_in_recovery()'
    sql "$3" "$life" >life
    follow Patroni 1
    keys "$changing" >keys
    move "$1" "$2"
    expect "$(wc -l <keys) keys are equal, with their revisions" '^equal' same keys keys "$changing"
    expect 'a wrong password is refused' 'authentication failed' etcdctl_as patroni wrong get /service/
    expect 'the user has only its keys' 'permission denied' etcdctl_as patroni "$password" get /other
    await 90 'the leader is the same' "node$3\s\S+\sLeader" patronictl list -f tsv
    await 90 'the replica follows' "node$4\s\S+\sReplica\sstreaming" patronictl list -f tsv
    follow Patroni 2
    expect 'PostgreSQL was not restarted or demoted' '^equal' same life sql "$3" "$life"
    expect write 'SELECT 1' sql "$3" "create table on_$2 as select 42"
    expect switchover 'Successfully switched over' patronictl switchover --leader "node$3" --candidate "node$4" --force
    await 90 'the former leader follows' "node$3\s\S+\sReplica\sstreaming" patronictl list -f tsv
    expect 'data is kept' '^42 $' sql "$4" "select * from on_$2"
}
check_patroni() {
    local command root_password
    start_hosts
    password=p$(openssl rand -hex 8) root_password=$(openssl rand -hex 8)
    for command in "user add root:$root_password" 'user grant-role root root' "user add patroni:$password" 'role add patroni' \
        'role grant-permission patroni --prefix readwrite /service/' 'user grant-role patroni patroni' 'auth enable'; do
        etcdctl --endpoints "$all" $command >>setup.log 2>&1
    done
    configure_patroni "hosts: '${all//https:\/\//}', protocol: https, cacert: $work/ca.crt, username: patroni, password: $password"
    start node1 "${on_host_1[@]}" "${as_postgres[@]}" patroni 1.yaml
    await 90 "$(patroni --version) runs on etcd" 'node1\s\S+\sLeader\srunning' patronictl list -f tsv
    start node2 "${on_host_1[@]}" "${as_postgres[@]}" patroni 2.yaml
    await 90 'a replica follows' 'node2\s\S+\sReplica\sstreaming' patronictl list -f tsv
    follow 'TLS without client certificates'
    follow 'Identify yourself' 2 <<<"$root_password"
    follow Check
    move_patroni 'Replace etcd' raftd 1 2
    follow Watch
    expect 'a user is added on raftd' created etcdctl --endpoints "$all" user add "new:$password"
    move_patroni 'Go back' etcd 2 1
    expect 'etcd accepts its password' '^User: new' etcdctl_as new "$password" user get new
}

"check_$1"
