#!/bin/bash
# Runs two PostgreSQL servers under Patroni on a server of the etcd API: start, switchover, and failover. Run it as root.
# usage: check-patroni.sh http://HOST:PORT
# Patroni then uses the addresses of MemberList.
. "$(dirname "$0")/common.sh"
get_patroni
endpoint=${1:-$FOLLOWER}
cd "$work"
configure_patroni "hosts: '${endpoint#http://}'"
node() { start "node$1" "${as_postgres[@]}" patroni "$1.yaml"; }
sql() { "$postgres/psql" -h 127.0.0.1 -p $((PORT + 2 + $1)) -U postgres -Atc "$2"; }
members() { patronictl -c 1.yaml list -f tsv; }

patroni --version
node 1
await 90 'first node leads' 'node1\s\S+\sLeader\srunning' members
node 2
second=$!
await 90 'second node follows' 'node2\s\S+\sReplica\sstreaming' members
expect write 'SELECT 1' sql 1 'create table kept as select 42'
expect switchover 'Successfully switched over' patronictl -c 1.yaml switchover --leader node1 --candidate node2 --force
await 90 'first node follows' 'node1\s\S+\sReplica\sstreaming' members
# Without a clean end, only the expiry of the lease frees the leader key.
kill -9 $second
kill -QUIT "$(head -n 1 data2/postmaster.pid)"
await 90 failover '^f $' sql 1 'select pg_is_in_recovery()'
expect 'data is kept' '^42 $' sql 1 'select * from kept'
