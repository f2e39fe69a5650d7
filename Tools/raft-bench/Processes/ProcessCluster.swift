import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

/// A cluster of raftd processes on this machine.
struct ProcessCluster: Sendable {
    /// The nodes that run.
    private(set) var nodes: [NodeProcess]
    /// The directory for the files of the flight recorders, or nil if there are none.
    private let recordings: WorkDirectory?

    /// Starts the processes, which then form the cluster.
    ///
    /// - Parameter settings: Lines for the settings file of each node.
    static func start(
        _ parameters: BenchParameters, binaries: String?, settings: String = "", in directory: WorkDirectory
    ) throws(BenchError) -> ProcessCluster {
        let program = "\(binaries ?? ownFolder)/raftd"
        guard FileManager.default.isExecutableFile(atPath: program) else {
            throw BenchError("\(program) does not exist: build it, or set its directory with --binaries", isUsage: true)
        }
        var peers: [String] = []
        var clients: [String] = []
        for number in 1...parameters.nodes {
            switch parameters.transport {
            case .tcp: peers.append("tcp:127.0.0.1:\(try LoopbackPort.free())")
            case .unix, .memory: peers.append(unixAddress("\(directory.path)/\(number).sock"))
            }
            clients.append(unixAddress("\(directory.path)/\(number).client.sock"))
        }
        let certificates = parameters.certificates.map { URL(fileURLWithPath: $0).path }
        let isInsecure = parameters.transport == .tcp && certificates == nil
        let members = peers.enumerated().map { "\"\($0.offset + 1)=\($0.element)\"" }.joined(separator: ", ")
        let recordings = parameters.tracing.sink == .recorderFile ? try NodeTracing.recorderDirectory() : nil
        var nodes: [NodeProcess] = []
        do {
            for number in 1...parameters.nodes {
                let tls = certificates.map { directory in
                    "tls: { certificate: \"\(directory)/member-\(number).pem\", "
                        + "key: \"\(directory)/member-\(number).key\", "
                        + "authorities: \"\(directory)/authorities.pem\" }"
                }
                let configuration = """
                    cluster: bench
                    node: { id: \(number), data: "\(directory.path)/\(number)" }
                    storage: { module: \(parameters.storage.rawValue) }
                    transport: { listen: ["\(peers[number - 1])"], unix: { allowInsecureTCP: \(isInsecure) } }
                    clients: { listen: ["\(clients[number - 1])"] }
                    machine: { module: keyvalue }
                    members: [\(members)]
                    bootstrap: true
                    tracing: { \(tracing(parameters.tracing, recordings: recordings, node: number)) }
                    \(tls ?? "")
                    \(settings)

                    """
                nodes.append(
                    try NodeProcess.start(
                        UInt64(number), program: program, configuration: configuration,
                        clientAddress: clients[number - 1], in: directory.path))
            }
        } catch {
            NodeProcess.stop(nodes)
            recordings?.remove()
            throw error
        }
        return ProcessCluster(nodes: nodes, recordings: recordings)
    }

    /// Returns the tracing settings of a node.
    ///
    /// raftd has no level `none`. The level `critical` is used instead, because a benchmark causes no critical events.
    private static func tracing(
        _ parameters: TraceParameters, recordings: WorkDirectory?, node: Int
    ) -> String {
        let sink = parameters.sink == .journald || parameters.sink == .json ? parameters.sink.rawValue : "stderr"
        let hasNoSink = parameters.sink == .none || parameters.sink == .recorder || parameters.sink == .recorderFile
        let level = hasNoSink ? nil : parameters.threshold.level
        return "sink: \(sink), level: \((level ?? .critical).name), recorderEvents: "
            + "\(parameters.sink.hasRecorder ? NodeTracing.recorderEvents : 0)"
            + (recordings.map { ", recorderFile: \"\($0.path)/\(node).trace\"" } ?? "")
    }

    /// Waits until there is a leader and all nodes have its log, and returns the leader.
    func leader() async throws -> NodeProcess {
        var options = RaftClientOptions()
        options.timeout = .milliseconds(500)
        options.followsLeader = false
        options.retries = false
        let deadline = ContinuousClock.now + .seconds(20)
        while ContinuousClock.now < deadline {
            for node in nodes {
                if let line = node.lastLineIfEnded { throw BenchError("node \(node.id) has ended: \(line)") }
                let client = RaftClient(endpoints: [try RaftAddress(node.clientAddress)], options: options)
                let status = try? await client.status()
                await client.close()
                guard let status, status.role == .leader, status.commitIndex == status.lastIndex,
                    status.peers.count == nodes.count - 1,
                    status.peers.allSatisfy({ $0.matchIndex == status.lastIndex })
                else { continue }
                return node
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw BenchError("the cluster was not ready within 20 seconds")
    }

    /// Ends a node as a crash would. Its files stay.
    mutating func crash(_ node: NodeProcess) {
        // Removed first, so that `stop` sends no signal to a process that has ended.
        nodes.removeAll { $0.id == node.id }
        node.crash()
    }

    /// Starts a node again that has crashed.
    mutating func restart(_ node: NodeProcess) throws(BenchError) -> NodeProcess {
        let node = try node.restart()
        nodes.append(node)
        return node
    }

    func stop() {
        NodeProcess.stop(nodes)
        recordings?.remove()
    }

    /// Returns the address of a Unix socket. If the path is too long for the kernel, the address is an abstract name
    /// instead.
    private static func unixAddress(_ path: String) -> String {
        guard path.utf8.count > RaftAddress.maximumPathBytes else { return "unix:\(path)" }
        return "unix:@raft-bench-\(getpid())-\(path.suffix(40))"
    }

    private static var ownFolder: String {
        let program = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? "."
        return program.lastIndex(of: "/").map { String(program[..<$0]) } ?? "."
    }
}
