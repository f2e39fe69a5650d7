# The settings of all nodes in compose.yaml. Each gets its id from the variable RAFTD_NODE_ID.
cluster: demo
node: { data: /data/raft }
members: ["1=tcp:raft-1:7100", "2=tcp:raft-2:7100", "3=tcp:raft-3:7100"]
# For development only. In production, remove this line, and run `raftctl bootstrap` once.
bootstrap: true
transport: { listen: ["tcp:0.0.0.0:7100"], unix: { allowInsecureTCP: true } }
clients: { listen: ["tcp:0.0.0.0:7200"], allowInsecureTCP: true }
# etcd's API. Remove it for another state machine, such as sql.
gateways: { etcd: { listen: ["tcp:0.0.0.0:2379"], allowInsecureTCP: true } }
metrics: { listen: ["tcp:0.0.0.0:9464"], allowInsecureTCP: true }
