# Node 1 of a cluster of three on one host. Every key and its default: `raftd plugins --keys`.
# See what a node would run with: `raftd check --config FILE`.
cluster: demo                          # a cluster's name; its identity is made when it is formed
node: { id: 1, data: /var/lib/raftd/1 }
storage: { module: lmdb }
transport: { listen: ["unix:/run/raftd/1.sock"] }
clients: { listen: ["unix:/run/raftd/1.client.sock"] }
members: ["1=unix:/run/raftd/1.sock", "2=unix:/run/raftd/2.sock", "3=unix:/run/raftd/3.sock"]
bootstrap: true                        # form the cluster from exactly these members, once all of them are up and empty
raft: { heartbeat: 50ms, election: 150ms..300ms }
tracing: { sink: auto, level: info }
