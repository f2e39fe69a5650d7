import RaftService

@testable import HTTPService

/// The code of the guide "A node without settings" for three hosts. It needs them, so it is only compiled.
func startOnHost(_ id: NodeID) async throws -> any Service {
    let members: [NodeID: String] = [
        1: "tcp:node-1.example:7101", 2: "tcp:node-2.example:7101", 3: "tcp:node-3.example:7101",
    ]
    let files = TLSFiles(
        certificate: "/etc/counter/member-\(id).pem", key: "/etc/counter/member-\(id).key",
        authorities: "/etc/counter/authorities.pem")
    let raft = try await Raft.start(
        Counter(), as: id, cluster: "counter", storage: .lmdb(at: "/var/lib/counter"),
        transport: .tcp(listeningOn: "tcp:0.0.0.0:7101", tls: files))
    return RaftService(raft, bootstrap: members, admin: "tcp:0.0.0.0:7200")
}
