import Foundation
import RaftClient
import RaftKeyValue
import RaftMembership
import RaftProcesses

extension ProcessCluster {
    /// Runs `body` while a cluster of raftd processes with these parameters runs.
    static func running<Value>(
        _ parameters: BenchParameters, settings: [String: String], spares: Int, in directory: WorkDirectory,
        _ body: (ProcessCluster) async throws -> Value
    ) async throws -> Value {
        let program = try ChildProcess.path(of: "raftd", in: nil)
        let cluster = try ProcessCluster(program: program, size: parameters.nodes, spares: spares, in: directory.path)
        cluster.set(["cluster": "bench", "storage.module": parameters.storage.rawValue])
        cluster.set(settings)
        if parameters.transport == .tcp { try cluster.useTCP(certificates: parameters.certificates) }
        if parameters.transport == .websocket { try cluster.useWebSockets() }
        cluster.set(parameters.tracing.settings)
        defer { cluster.killAll() }
        try cluster.startAll()
        return try await body(cluster)
    }

    /// Removes the size limit of the store if this number of values would come near it.
    func ensureCapacity(forValues count: Int, of size: Int) async throws {
        guard count * (size + KeyValueLimits.versionOverhead) > KeyValueLimits().sizeBytes / 2 else { return }
        try await KeyValueStore(client()).setLimits(KeyValueLimits(sizeBytes: 0))
    }

    /// Starts a node that is not a member, and waits until it answers.
    func startSpare(_ id: Int) async throws {
        try start(id)
        try await wait(for: id)
    }

    /// Adds a running node as a learner. It has not received the state yet when this returns.
    func addLearner(_ id: Int) async throws {
        _ = try await client().change([.add(NodeID(UInt64(id)), addresses: [peerAddress(id)], as: .learner)])
    }

    /// Kills a learner, removes it from the cluster, and deletes its data.
    func discard(_ id: Int) async throws {
        kill(id)
        _ = try await client().change([.remove(NodeID(UInt64(id)))])
        try FileManager.default.removeItem(atPath: path("\(id)"))
    }

    /// Connects the members by WebSocket, without a proxy and in clear text.
    private func useWebSockets() throws {
        let addresses = try ids.map { _ in "ws://127.0.0.1:\(try LoopbackPort.free())/bench" }
        try UUID().uuidString.write(toFile: path("secrets"), atomically: false, encoding: .utf8)
        set([
            "members": zip(ids, addresses).map { "\($0)=\($1)" }.joined(separator: ","),
            "transport.module": "websocket", "transport.websocket.secretsFile": path("secrets"),
            "transport.websocket.allowInsecureTCP": "true",
        ])
        for (id, address) in zip(ids, addresses) { set(["transport.listen": address], of: [id]) }
    }

    /// Connects the members over TCP.
    ///
    /// - Parameter certificates: The directory of the certificates for TLS; nil for clear text.
    private func useTCP(certificates: String?) throws {
        let addresses = try ids.map { _ in "tcp:127.0.0.1:\(try LoopbackPort.free())" }
        set(["members": zip(ids, addresses).map { "\($0)=\($1)" }.joined(separator: ",")])
        set(["transport.unix.allowInsecureTCP": "\(certificates == nil)"])
        for (id, address) in zip(ids, addresses) {
            set(["transport.listen": address], of: [id])
            guard let directory = certificates.map({ URL(fileURLWithPath: $0).path }) else { continue }
            set(
                [
                    "tls.certificate": "\(directory)/member-\(id).pem", "tls.key": "\(directory)/member-\(id).key",
                    "tls.authorities": "\(directory)/authorities.pem",
                ], of: [id])
        }
    }
}
