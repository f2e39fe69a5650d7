#!/bin/bash
# Uses a server with etcdctl. It writes below /check/, and compacts.
# usage: check-etcdctl.sh http://HOST:PORT
. "$(dirname "$0")/common.sh"
get_etcd
export ETCDCTL_ENDPOINTS=${1:-$FOLLOWER}
[ -z "${CERTIFICATES:-}" ] || export ETCDCTL_CACERT=$CERTIFICATES/authorities.pem \
    ETCDCTL_CERT=$CERTIFICATES/client-operate.pem ETCDCTL_KEY=$CERTIFICATES/client-operate.key
revision() { etcdctl get / -w fields | awk '/"Revision"/ { print $3 }'; }
transaction() { printf '%s\n\n%s\n\n%s\n\n' "$@" | etcdctl txn; }
etcdctl del --prefix /check/ >/dev/null

expect health 'is healthy' etcdctl endpoint health
expect status '"Version" : "3\.' etcdctl endpoint status -w fields
expect members '(started.*){3}' etcdctl member list
await 10 'addresses of all members' '(is healthy.*){3}' etcdctl endpoint health --cluster
expect 'auth status' 'Status: false' etcdctl auth status
expect 'a password is ignored' 'OK' etcdctl --user someone:anything put /check/a 1
first=$(revision)
start watch etcdctl watch --prefix /check/ --prev-kv --rev "$first"
expect 'put with previous value' '^OK /check/a 1 $' etcdctl put /check/a 2 --prev-kv
expect 'old revision' '^1 $' etcdctl get /check/a --rev "$first" --print-value-only
expect 'txn succeeds' '^SUCCESS' transaction 'value("/check/a") = "2"' 'put /check/b 3' 'get /check/a'
expect 'txn fails' '^FAILURE +/check/a 2' transaction 'create("/check/a") = "0"' 'put /check/b 4' 'get /check/a'
expect 'sorted range' '^/check/b +$' etcdctl get --prefix /check/ --sort-by MODIFY --order DESCEND --limit 1 --keys-only
expect delete '^1 $' etcdctl del /check/b
await 10 watch 'PUT /check/a 1 PUT /check/a 1 /check/a 2 PUT /check/b 3 DELETE /check/b 3' cat "$work/watch"
expect compact 'compacted revision' etcdctl compact "$(revision)"
expect 'compacted read' 'required revision has been compacted' etcdctl get /check/a --rev "$first"
expect 'compacted watch' 'required revision has been compacted' timeout 10 etcdctl watch /check/a --rev "$first"

lease=$(etcdctl lease grant 4 | cut -d ' ' -f 2)
expect 'put with lease' OK etcdctl put /check/leased x --lease "$lease"
expect 'keep alive' 'TTL\(4\)' timeout 6 etcdctl lease keep-alive "$lease"
expect 'time to live' 'granted with TTL\(4s\).*/check/leased' etcdctl lease timetolive "$lease" --keys
await 15 expiry 'DELETE /check/leased' cat "$work/watch"
expect 'expired lease' 'already expired' etcdctl lease timetolive "$lease"

for _ in 1 2 3; do etcdctl lock /check/lock -- sh -c "echo in >>$work/lock; sleep 0.5; echo out >>$work/lock" & done
await 20 lock '^(in out ){3}$' cat "$work/lock"
start first etcdctl elect /check/election one
await 10 'first candidate leads' one cat "$work/first"
start second etcdctl elect /check/election two
kill "${processes[-2]}"
await 10 'second candidate leads' two cat "$work/second"

if [ -n "${CERTIFICATES:-}" ]; then
    as() { ETCDCTL_CERT=$CERTIFICATES/client-$1.pem ETCDCTL_KEY=$CERTIFICATES/client-$1.key etcdctl "${@:2}"; }
    expect 'the role read may read' '^2 $' as read get /check/a --print-value-only
    expect 'the role read may not write' 'permission denied' as read put /check/a 3
    expect 'the role write may write' OK as write put /check/a 3
    expect 'the role write may not take a backup' 'permission denied' as write snapshot save "$work/refused"
    expect 'no certificate, no access' 'deadline exceeded' env -u ETCDCTL_CERT -u ETCDCTL_KEY etcdctl --command-timeout 1s get /
fi

expect alarms '^$' etcdctl alarm list
expect defrag 'Finished' etcdctl defrag
expect hash '[0-9]+, [0-9]+' etcdctl endpoint hashkv
expect snapshot 'Snapshot saved' etcdctl snapshot save "$work/snapshot"
