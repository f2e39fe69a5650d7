import Foundation
import RaftProcesses
import RaftTracing

extension ProcessCluster {
    /// Runs `body` while a cluster of raftd processes with these parameters runs.
    ///
    /// - Parameter settings: Further settings of each node, by key.
    static func running<Value>(
        _ parameters: BenchParameters, binaries: String?, settings: [String: String] = [:], in directory: WorkDirectory,
        _ body: (ProcessCluster) async throws -> Value
    ) async throws -> Value {
        let program: String
        do {
            program = try ChildProcess.path(of: "raftd", in: binaries)
        } catch {
            throw BenchError("\(error), or set its directory with --binaries", isUsage: true)
        }
        let cluster = try ProcessCluster(program: program, size: parameters.nodes, in: directory.path)
        cluster.set(["cluster": "bench", "storage.module": parameters.storage.rawValue])
        cluster.set(settings)
        if parameters.transport == .tcp { try cluster.useTCP(certificates: parameters.certificates) }
        let recordings = parameters.tracing.sink == .recorderFile ? try NodeTracing.recorderDirectory() : nil
        defer { recordings?.remove() }
        cluster.trace(parameters.tracing, recordings: recordings)
        defer { cluster.killAll() }
        try cluster.startAll()
        return try await body(cluster)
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

    /// Sets the sink, the level and the flight recorder of the nodes.
    ///
    /// raftd has no level `none`. The level `critical` is used instead, because a benchmark causes no critical events.
    private func trace(_ parameters: TraceParameters, recordings: WorkDirectory?) {
        let sink = parameters.sink == .journald || parameters.sink == .json ? parameters.sink.rawValue : "stderr"
        let hasNoSink = parameters.sink == .none || parameters.sink == .recorder || parameters.sink == .recorderFile
        let level = hasNoSink ? nil : parameters.threshold.level
        set([
            "tracing.sink": sink, "tracing.level": (level ?? .critical).name,
            "tracing.recorderEvents": "\(parameters.sink.hasRecorder ? NodeTracing.recorderEvents : 0)",
        ])
        guard let recordings else { return }
        for id in ids { set(["tracing.recorderFile": "\(recordings.path)/\(id).trace"], of: [id]) }
    }
}
