import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Testing

/// A state machine that keeps its commands. It refuses -1, and fails at -2.
struct Log: StateMachine, Codable {
    private struct Broken: Error {}

    private(set) var values: [Int] = []
    var isInline = true

    mutating func apply(_ command: Int, at entry: EntryPosition) throws -> Int {
        if command == -1 { throw CommandRefused("negative") }
        if command == -2 { throw Broken() }
        values.append(command)
        return values.count
    }
}

/// Nodes in one network in memory. A node that is started again has its former storage.
final class MemoryCluster {
    let network = MemoryNetwork()
    private(set) var nodes: [NodeID: Raft<Log>] = [:]
    private(set) var storages: [NodeID: any LogStorage] = [:]
    private let isInline: Bool
    private let options: RaftOptions
    private let tracer: (NodeID) -> RaftTracer

    init(
        isInline: Bool = true, options: RaftOptions = RaftOptions(),
        tracer: @escaping (NodeID) -> RaftTracer = { _ in .silent }
    ) {
        self.isInline = isInline
        self.options = options
        self.tracer = tracer
    }

    /// The nodes that run.
    var ids: [NodeID] { nodes.keys.sorted() }

    static func addresses(of ids: [NodeID]) -> [NodeID: String] {
        Dictionary(uniqueKeysWithValues: ids.map { ($0, "memory:\($0)") })
    }

    @discardableResult
    func start(_ id: NodeID, _ options: RaftOptions? = nil, storage: (any LogStorage)? = nil) async throws -> Raft<Log>
    {
        let storage = storage ?? storages[id] ?? MemoryStorage()
        storages[id] = storage
        let raft = try await Raft.start(
            Log(isInline: isInline), as: id, storage: StorageProvider { _ in storage },
            transport: .memory("\(id)", on: network), options: options ?? self.options, tracer: tracer(id))
        nodes[id] = raft
        return raft
    }

    /// Starts the nodes and forms the cluster. Returns the leader.
    @discardableResult
    func form(_ ids: [NodeID] = [1, 2, 3]) async throws -> Raft<Log> {
        for id in ids { try await start(id) }
        try await nodes[ids[0]]?.bootstrap(Self.addresses(of: ids))
        return try await leader()
    }

    func leader() async throws -> Raft<Log> {
        try await poll("a leader") {
            for id in ids {
                if let node = nodes[id], await node.status().role == .leader { return node }
            }
            return nil
        }
    }

    func change(_ changes: [MembershipChange]) async throws -> LoggedMembership {
        try await atLeader { try await $0.change(changes) }
    }

    func propose(_ command: Int) async throws -> Int { try await atLeader { try await $0.propose(command) } }

    /// Makes a call at the leader, and retries while there is no leader.
    private func atLeader<Value>(_ call: (Raft<Log>) async throws -> Value) async throws -> Value {
        try await poll("a leader that takes the call") {
            do {
                return try await call(leader())
            } catch let error as RaftError where error.code == .notLeader {
                return nil
            }
        }
    }

    func stop(_ id: NodeID) async { await nodes.removeValue(forKey: id)?.shutdown() }

    func stopAll() async { for id in ids { await stop(id) } }
}

/// Calls `ask` until it returns a value, for at most half a minute.
func poll<Value>(_ what: String, _ ask: () async throws -> Value?) async throws -> Value {
    let clock = ContinuousClock()
    let deadline = clock.now + .seconds(30)
    while clock.now < deadline {
        if let value = try await ask() { return value }
        // Lets other threads run between two checks. No result depends on the duration.
        try await Task.sleep(for: .milliseconds(2))
    }
    throw Overdue(what: what)
}

struct Overdue: Error { var what: String }
