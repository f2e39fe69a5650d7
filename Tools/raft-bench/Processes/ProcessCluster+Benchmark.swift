import Foundation
import RaftKeyValue
import RaftProcesses

extension ProcessCluster {
    /// Runs `body` while a cluster of raftd processes with these parameters runs.
    ///
    /// - Parameter settings: Further settings of each node, by key.
    static func running<Value>(
        _ parameters: BenchParameters, settings: [String: String] = [:], in directory: WorkDirectory,
        _ body: (ProcessCluster) async throws -> Value
    ) async throws -> Value {
        let program = try ChildProcess.path(of: "raftd", in: nil)
        let cluster = try ProcessCluster(program: program, size: parameters.nodes, in: directory.path)
        cluster.set(["cluster": "bench", "storage.module": parameters.storage.rawValue])
        cluster.set(settings)
        if parameters.transport == .tcp { try cluster.useTCP(certificates: parameters.certificates) }
        cluster.set(parameters.tracing.settings)
        defer { cluster.killAll() }
        try cluster.startAll()
        return try await body(cluster)
    }

    /// Removes the size limit of the store if this number of values would come near it.
    func makeRoom(forValues count: Int, of size: Int) async throws {
        guard count * (size + KeyValueLimits.versionOverhead) > KeyValueLimits().sizeBytes / 2 else { return }
        try await client().store.setLimits(KeyValueLimits(sizeBytes: 0))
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
