import RaftCore
import RaftMembership
import RaftMemory
import RaftStorageLMDB
import RaftStorageSQLite
import RaftTransportUnix

/// A cluster with all its nodes in this process.
struct InProcessCluster<Machine: StateMachine>: Sendable {
    typealias Node = Raft<Machine>

    let nodes: [Node]
    /// The time between two checks for a leader.
    private let pollInterval: Duration

    /// Runs `body` with the leader of a new cluster.
    /// - Parameter makeMachine: Returns the state machine of the node with this data directory.
    static func running<Value>(
        _ makeMachine: (String) -> Machine, with parameters: BenchParameters,
        _ body: (Node, WorkDirectory) async throws -> Value
    ) async throws -> Value {
        let directory = try WorkDirectory.make(isUsed: parameters.storage != .memory)
        defer { directory.remove() }
        let cluster = try await start(makeMachine, parameters, in: directory)
        do {
            let value = try await body(try await cluster.leader(), directory)
            await cluster.shutdown()
            return value
        } catch {
            await cluster.shutdown()
            throw error
        }
    }

    private static func storage(_ parameters: BenchParameters, in directory: String) -> StorageProvider {
        #if SQLite
        if parameters.storage == .sqlite { return .sqlite(at: directory) }
        #endif
        return parameters.storage == .memory
            ? .memory(MemoryStorage(commitsInstantly: !parameters.isQueued)) : .lmdb(at: directory)
    }

    /// Starts the nodes and forms the cluster.
    private static func start(
        _ makeMachine: (String) -> Machine, _ parameters: BenchParameters, in directory: WorkDirectory
    ) async throws -> InProcessCluster {
        let network = MemoryNetwork()
        var addresses: [NodeID: String] = [:]
        for number in 1...parameters.nodes {
            addresses[NodeID(UInt64(number))] =
                switch parameters.transport {
                case .memory: "memory:\(number)"
                case .unix: "unix:\(directory.path)/\(number).sock"
                case .tcp: "tcp:127.0.0.1:\(try LoopbackPort.free())"
                }
        }
        var options = UnixTransportOptions()
        options.allowInsecureTCP = parameters.certificates == nil
        var nodes: [Node] = []
        do {
            for number in 1...parameters.nodes {
                let id = NodeID(UInt64(number))
                let address = addresses[id] ?? ""
                options.tls = parameters.certificates.map { directory in
                    TLSFiles(
                        certificate: "\(directory)/member-\(id).pem", key: "\(directory)/member-\(id).key",
                        authorities: "\(directory)/authorities.pem")
                }
                let data = "\(directory.path)/\(number)"
                let storage = Self.storage(parameters, in: data)
                let transport: TransportProvider =
                    parameters.transport == .memory
                    ? .memory("\(number)", on: network) : .unix(listeningOn: [address], options: options)
                nodes.append(
                    try await Raft.start(
                        makeMachine(data), as: id, cluster: "bench", storage: storage,
                        transport: parameters.isQueued ? OneThreadEnvironment.wrap(transport) : transport,
                        options: raftOptions(parameters), tracer: parameters.tracing.tracer(of: id.rawValue)))
            }
            try await nodes[0].bootstrap(addresses)
            let cluster = InProcessCluster(
                nodes: nodes, pollInterval: .milliseconds(parameters.operations == nil ? 5 : 100))
            _ = try await cluster.leader()
            return cluster
        } catch {
            for node in nodes { await node.shutdown() }
            throw error
        }
    }

    /// Returns the options of a node.
    ///
    /// With `--operations`, the instructions of the operations are counted. Periodic work would change the count, more
    /// so under valgrind, where the program is slow. Heartbeats are therefore rare, and there are no snapshots and no
    /// periodic reports of health. Nor does the slowness end a time slice, which would split the batches.
    private static func raftOptions(_ parameters: BenchParameters) -> RaftOptions {
        var options = RaftOptions()
        guard parameters.operations != nil else { return options }
        options.heartbeatInterval = .seconds(1)
        options.electionTimeout = .seconds(2) ... .seconds(3)
        options.healthLimit = .seconds(24 * 60 * 60)
        options.snapshotEntries = 0
        options.timeSlice = .seconds(1)
        return options
    }

    /// Waits until there is a leader and all nodes have its log, and returns the leader.
    func leader() async throws -> Node {
        let deadline = ContinuousClock.now + .seconds(20)
        while ContinuousClock.now < deadline {
            for node in nodes {
                let metrics = await node.status()
                if metrics.role == .leader, metrics.commitIndex == metrics.lastIndex,
                    metrics.peers.allSatisfy({ $0.matchIndex == metrics.lastIndex })
                {
                    return node
                }
            }
            try await Task.sleep(for: pollInterval)
        }
        throw BenchError("the cluster was not ready within 20 seconds")
    }

    func shutdown() async {
        for node in nodes { await node.shutdown() }
    }
}
