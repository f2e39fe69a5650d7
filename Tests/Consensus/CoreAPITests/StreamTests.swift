import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Testing

@Suite("Streams on running nodes", .timeLimit(.minutes(2)))
struct StreamTests {
    struct Broken: Error {}

    /// A state machine that implements nothing for streams. A command of zero halts it.
    struct Counter: StateMachine, Codable {
        var isInline = true
        private(set) var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            guard amount != 0 else { throw Broken() }
            total += amount
            return total
        }

        func answer(_ question: String) -> Int { total }
    }

    private let network = MemoryNetwork()

    private func start(_ id: UInt64, _ machine: Counter = Counter()) async throws -> Raft<Counter> {
        var options = RaftOptions()
        // A busy host must cause no elections.
        options.electionTimeout = .seconds(1) ... .seconds(2)
        return try await Raft.start(
            machine, as: NodeID(id), storage: .memory, transport: .memory("\(id)", on: network), options: options,
            tracer: .silent)
    }

    private func startAlone(_ machine: Counter = Counter()) async throws -> Raft<Counter> {
        let node = try await start(1, machine)
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        return node
    }

    /// Returns the code of the error that ends `stream`.
    private func end(of stream: RaftStream<Int>) async -> RaftError.Code? {
        await #expect(throws: RaftError.self) { for try await _ in stream {} }?.code
    }

    /// Returns a stream that has had its first answer.
    private func opened(on node: Raft<Counter>, _ guarantee: ReadGuarantee = .linearizable) async throws
        -> RaftStream<Int>
    {
        let stream = node.stream("total", guarantee)
        _ = try #require(try await stream.first { _ in true })
        return stream
    }

    @Test("A pulse wakes no stream (H5)", arguments: [true, false])
    func pulse(isInline: Bool) async throws {
        var options = RaftOptions()
        options.healthLimit = .seconds(1)
        let node = try await Raft.start(
            Counter(isInline: isInline), as: 1, storage: .memory, transport: .memory("1", on: network),
            options: options, tracer: .silent)
        try await node.bootstrap([1: "memory:1"])
        try await node.wait(for: .role(.leader))
        let stream = try await opened(on: node)
        async let next = stream.first { _ in true }
        let last = await node.status().lastIndex
        try await node.wait(for: RaftCondition("a pulse") { $0.appliedIndex > last })
        _ = try await node.propose(7)
        #expect(try await next == 7)
        await node.shutdown()
    }

    @Test("Readers that race with commands see growing answers, up to the last one", arguments: [true, false])
    func race(isInline: Bool) async throws {
        let node = try await startAlone(Counter(isInline: isInline))
        try await withThrowingTaskGroup(of: Void.self) { group in
            for _ in 0..<8 {
                group.addTask {
                    var last = -1
                    for try await total in node.stream("total") {
                        try #require(total > last)
                        last = total
                        if total == 300 { return }
                    }
                    Issue.record("the stream has ended")
                }
            }
            for _ in 0..<300 { _ = try await node.propose(1) }
            try await group.waitForAll()
        }
        #expect(await node.metrics().openStreams == 0, "a stream closes when it is released")
        await node.shutdown()
    }

    @Test("A new member refuses streams until it has the snapshot, and ends them when it is removed (R8)")
    func snapshotAndRemoval() async throws {
        let leader = try await startAlone()
        let new = try await start(2)
        #expect(await end(of: new.stream("total", .stale)) == .tooStale)
        _ = try await leader.propose(7)
        _ = try await leader.compact()
        _ = try await leader.change([.add(2, addresses: ["memory:2"], as: .learner)])
        try await new.wait(for: .applied(leader.status().commitIndex))
        let stream = new.stream("total", .stale)
        #expect(try await stream.first { _ in true } == 7)
        let metrics = await new.metrics()
        #expect(metrics.snapshots.installed == 1 && metrics.openStreams == 1)
        _ = try await leader.change([.remove(2)])
        #expect(await end(of: stream) == .removed)
        for node in [leader, new] { await node.shutdown() }
    }

    @Test("An observer gets the results of its closure that are not nil", arguments: [true, false])
    func observer(isInline: Bool) async throws {
        let node = try await startAlone(Counter(isInline: isInline))
        let stream = node.observe(.linearizable) { $0.total % 10 == 0 ? $0.total : nil }
        #expect(try await stream.first { _ in true } == 0)
        stream.requestProgress()
        #expect(try await stream.first { _ in true } == 0)
        _ = try await node.propose(1)
        async let next = stream.first { _ in true }
        for _ in 2...10 { _ = try await node.propose(1) }
        #expect(try await next == 10)
        await node.shutdown()
        #expect(await end(of: stream) == .stopped)
    }

    @Test("A stream ends with its task, and with its node")
    func ended() async throws {
        let node = try await startAlone()
        let first = try await opened(on: node)
        let second = try await opened(on: node)
        let reader = Task { await end(of: first) }
        await Task.yield()
        reader.cancel()
        #expect(await reader.value == .cancelled)
        #expect(await node.metrics().openStreams == 1)
        await node.shutdown()
        #expect(await end(of: second) == .stopped)
        #expect(await end(of: node.stream("total", .stale)) == .stopped)
    }

    @Test("A stream ends when the state machine halts (C11)")
    func halted() async throws {
        let node = try await startAlone()
        let stream = try await opened(on: node)
        await #expect(throws: RaftError.self) { try await node.propose(0) }
        #expect(await end(of: stream) == .halted)
        #expect(await end(of: node.stream("total", .stale)) == .halted)
        await node.shutdown()
    }
}
