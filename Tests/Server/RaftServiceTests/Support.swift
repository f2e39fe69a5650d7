import Logging
import RaftService
import Synchronization
import TestHelpers
import Testing

/// A counter that refuses negative amounts, and halts at an amount of zero.
struct Tally: StateMachine, Codable {
    struct Broken: Error {}

    private(set) var total = 0

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
        if amount < 0 { throw CommandRefused("the amount is negative") }
        if amount == 0 { throw Broken() }
        total += amount
        return total
    }

    func answer(_ question: String) -> Int { total }
}

/// A service that runs in a `ServiceGroup` of its own.
struct Running {
    private let group: ServiceGroup
    let task: Task<Void, any Error>

    init(_ service: any Service) {
        let started = AsyncStream.makeStream(of: Void.self)
        let group = ServiceGroup(
            services: [Announcing(service: service, started: started.continuation)],
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        self.group = group
        self.started = started.stream
        task = Task { try await group.run() }
    }

    private let started: AsyncStream<Void>

    /// Shuts the service down gracefully, as SIGTERM does, and waits for its end.
    func stop() async throws {
        // A group that is shut down before it runs never starts its services.
        for await _ in started {}
        await group.triggerGracefulShutdown()
        try await task.value
    }

    private struct Announcing: Service {
        let service: any Service
        let started: AsyncStream<Void>.Continuation

        func run() async throws {
            started.finish()
            try await service.run()
        }
    }
}

/// A node with a `Tally` that is embedded as in a server, with its files in a directory.
struct Embedded {
    let raft: Raft<Tally>
    let events = MemorySink()
    let admin: String
    let running: Running

    /// - Parameter members: The first members of the cluster.
    init(
        _ id: NodeID, of members: [NodeID], in directory: TemporaryDirectory,
        options: RaftServiceOptions = RaftServiceOptions()
    ) async throws {
        var timing = RaftOptions()
        timing.bootstrapDelay = .zero
        // The timeout is so long that a busy host does not cause an election.
        if members.count > 1 { timing.electionTimeout = .seconds(1) ... .seconds(2) }
        let recorder = try FlightRecorder(events: 64, cluster: "raft", node: id.rawValue)
        raft = try await Raft.start(
            Tally(), as: id, storage: .lmdb(at: "\(directory.path)/\(id)"),
            transport: .unix(listeningOn: directory.socket("\(id)")), options: timing,
            tracer: RaftTracer(sink: events, level: .info, recorder: recorder))
        admin = directory.socket("admin-\(id)")
        let addresses = Dictionary(uniqueKeysWithValues: members.map { ($0, directory.socket("\($0)")) })
        running = Running(RaftService(raft, bootstrap: addresses, admin: admin, options: options))
    }

    /// Starts three nodes, and returns them when they have formed a cluster. The leader is the first one.
    static func cluster(in directory: TemporaryDirectory) async throws -> [Embedded] {
        var nodes: [Embedded] = []
        for id: NodeID in [1, 2, 3] { nodes.append(try await Embedded(id, of: [1, 2, 3], in: directory)) }
        for node in nodes { try await node.raft.waitForLeader() }
        let leader = try await nodes[0].raft.waitForLeader()
        nodes.swapAt(0, Int(leader.rawValue) - 1)
        try await nodes[0].raft.wait(for: .voters([1, 2, 3]))
        return nodes
    }
}

/// A list to which any task can add.
final class Notes: Sendable {
    private let lines = Mutex<[String]>([])

    var all: [String] { lines.withLock { $0 } }

    func add(_ line: String) { lines.withLock { $0.append(line) } }

    /// Waits until the list has as many lines as `expected`, and compares them.
    func expect(_ expected: [String], sourceLocation: SourceLocation = #_sourceLocation) async {
        _ = await eventually { self.all.count >= expected.count }
        #expect(all == expected, sourceLocation: sourceLocation)
    }

    /// A logger that adds its messages to the list.
    var logger: Logger { Logger(label: "test") { _ in Handler(notes: self) } }

    private struct Handler: LogHandler {
        let notes: Notes
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { notes.add("\(event.message)") }
    }
}

/// Returns when the task is cancelled.
func cancellation() async { for await _ in AsyncStream<Never>(Never.self, { _ in }) {} }
