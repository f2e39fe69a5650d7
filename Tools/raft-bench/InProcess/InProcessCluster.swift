import RaftClient
import RaftCore
import RaftMembership
import RaftMemory
import RaftService
import RaftStorageLMDB
import RaftStorageSQLite
import RaftTransportUnix

/// A cluster with all its nodes in this process.
struct InProcessCluster<Machine: StateMachine>: Sendable {
    typealias Node = Raft<Machine>

    let nodes: [Node]

    /// Runs `body` with the leader of a new cluster, or with a follower if that is the target.
    /// - Parameter makeMachine: Returns the state machine of the node with this data directory.
    static func running<Value>(
        _ makeMachine: (String) -> Machine, with parameters: BenchParameters,
        _ body: (Node, WorkDirectory) async throws -> Value
    ) async throws -> Value {
        let directory = try WorkDirectory.make(isUsed: parameters.storage != .memory)
        defer { directory.remove() }
        // With `--operations`, a profiler counts their instructions, to which timers must not add.
        let clock = parameters.operations == nil ? nil : StoppedClock()
        func withTimers<Result>(_ work: () async throws -> Result) async rethrows -> Result {
            guard let clock else { return try await work() }
            return try await clock.running(work)
        }
        let cluster = try await withTimers { try await start(makeMachine, parameters, clock: clock, in: directory) }
        do {
            let leader = try await withTimers(cluster.leader)
            let follower = parameters.target == .follower ? cluster.nodes.first { $0 !== leader } : nil
            let value = try await body(follower ?? leader, directory)
            await withTimers(cluster.shutdown)
            return value
        } catch {
            await withTimers(cluster.shutdown)
            throw error
        }
    }

    /// Runs `body` with the address at which `node` serves remote clients meanwhile.
    static func serving<Value>(
        _ node: Node, in directory: WorkDirectory, _ body: (RaftAddress) async throws -> Value
    ) async throws -> Value {
        let server = RaftService(node).clients
        let address = try RaftAddress("unix:\(directory.path)/client.sock")
        try await server.start(listening: [address])
        do {
            let value = try await body(address)
            await server.shutdown()
            return value
        } catch {
            await server.shutdown()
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
        _ makeMachine: (String) -> Machine, _ parameters: BenchParameters, clock: StoppedClock?,
        in directory: WorkDirectory
    ) async throws -> InProcessCluster {
        let network = MemoryNetwork()
        var addresses: [NodeID: String] = [:]
        for number in 1...parameters.nodes {
            addresses[NodeID(UInt64(number))] =
                switch parameters.transport {
                case .memory: "memory:\(number)"
                case .unix: "unix:\(directory.path)/\(number).sock"
                case .tcp: "tcp:127.0.0.1:\(try LoopbackPort.free())"
                case .websocket: preconditionFailure("BenchParameters.validate rejects it")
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
                var transport: TransportProvider =
                    parameters.transport == .memory
                    ? .memory("\(number)", on: network) : .unix(listeningOn: [address], options: options)
                if let clock {
                    let isInMemory = parameters.storage == .memory && parameters.transport == .memory
                    transport = RepeatableEnvironment.wrap(transport, clock: clock, hasOneThread: isInMemory)
                }
                nodes.append(
                    try await Raft.start(
                        makeMachine(data), as: id, cluster: "bench", storage: storage, transport: transport,
                        options: raftOptions(parameters), tracer: parameters.tracing.tracer(of: id.rawValue)))
            }
            try await nodes[0].bootstrap(addresses)
            return InProcessCluster(nodes: nodes)
        } catch {
            for node in nodes { await node.shutdown() }
            throw error
        }
    }

    /// Returns the options of a node. With `--operations` it takes no snapshots, whose cost is not that of a proposal.
    private static func raftOptions(_ parameters: BenchParameters) -> RaftOptions {
        var options = RaftOptions()
        if parameters.operations != nil {
            options.snapshotEntries = 0
        }
        return options
    }

    /// Waits until there is a leader and all nodes have its log, and returns the leader.
    func leader() async throws -> Node {
        let deadline = ContinuousClock.now + .seconds(120)
        while ContinuousClock.now < deadline {
            for node in nodes {
                let metrics = await node.status()
                if metrics.role == .leader, metrics.commitIndex == metrics.lastIndex,
                    metrics.peers.allSatisfy({ $0.matchIndex == metrics.lastIndex })
                {
                    return node
                }
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw BenchError("the cluster was not ready within two minutes")
    }

    func shutdown() async {
        for node in nodes { await node.shutdown() }
    }
}
