#!/bin/bash
# Runs two PostgreSQL servers under Patroni on a server of the etcd API: start, switchover, and failover. Run it as root.
# usage: check-patroni.sh http://HOST:PORT
# Patroni then uses the addresses of MemberList.
. "$(dirname "$0")/common.sh"
get_patroni
endpoint=${1:-$FOLLOWER}
programs=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
chown postgres "$work"
cd "$work"
for n in 1 2; do
    cat >"$n.yaml" <<END
{scope: check-$$, name: node$n, etcd3: {hosts: "${endpoint#http://}"},
 restapi: {listen: "127.0.0.1:$((PORT + n))", connect_address: "127.0.0.1:$((PORT + n))"},
 bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5}, initdb: [no-sync]},
 postgresql: {listen: "127.0.0.1:$((PORT + 2 + n))", connect_address: "127.0.0.1:$((PORT + 2 + n))", data_dir: $work/data$n,
  bin_dir: $programs, pgpass: $work/pgpass$n, parameters: {unix_socket_directories: $work, fsync: "off"},
  basebackup: {checkpoint: fast}, authentication: {superuser: {username: postgres}, replication: {username: replicator}},
  pg_hba: ["local all all trust", "host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"]}}
END
done
node() { start "node$1" setpriv --reuid postgres --regid postgres --clear-groups patroni "$1.yaml"; }
sql() { "$programs/psql" -h 127.0.0.1 -p $((PORT + 2 + $1)) -U postgres -Atc "$2"; }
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
