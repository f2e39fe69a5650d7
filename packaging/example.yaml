# Node 1 of a cluster of three on one host. Every key and its default: `raftd plugins --keys`.
# To print the effective settings: `raftd check --config FILE`.
cluster: demo                          # nodes with another name are rejected
# The mark detects lost data. If you move the data to another disk, leave the mark here.
node: { id: 1, data: /var/lib/raftd/1, mark: /var/lib/raftd/1.mark }
storage: { module: lmdb }
transport: { listen: ["unix:/run/raftd/1.sock"] }
clients: { listen: ["unix:/run/raftd/1.client.sock"] }
# When all these members run, form the cluster once: `raftctl --endpoint unix:/run/raftd/1.client.sock bootstrap`.
members: ["1=unix:/run/raftd/1.sock", "2=unix:/run/raftd/2.sock", "3=unix:/run/raftd/3.sock"]
# To serve etcd's API too, for etcdctl, curl and other clients of etcd, remove the # below. Each node needs its own port.
# Without certificates for etcd, every user of this host can then read and change everything.
# gateways: { etcd: { listen: ["tcp:127.0.0.1:23791"], allowInsecureTCP: true } }
# For SQL from libSQL's drivers, use these two lines instead. Only clients with a token in that file get in.
# machine: { module: sql }
# gateways: { hrana: { listen: ["tcp:127.0.0.1:8081"], tokens: tokens, defaultRole: none } }
raft: { heartbeat: 50ms, election: 150ms..300ms }
tracing: { sink: auto, level: info }
