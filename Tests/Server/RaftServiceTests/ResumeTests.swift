import RaftMemory
import TestHelpers
import Testing

@testable import RaftService
@testable import RaftTesting

@Suite("Resuming and filtering the outputs", .timeLimit(.minutes(1)))
struct ResumeTests {
    private typealias Event = FollowEvent<Int, Int>
    private typealias Received = (events: [Event], last: FollowPosition?)
    private typealias Load<Machine: StateMachine> = @Sendable (Machine.Reader) -> Int

    private struct Disconnected: Error {}
    private struct Filter { var includes: @Sendable (Int) -> Bool = { _ in true } }

    /// The ways in which a node finds the position of a read.
    enum Kind: CaseIterable { case inline, ownQueue, stored, copies }

    /// Counts its commands on the driver's queue.
    private struct InlineCount: StateMachine, Codable {
        var count = 0
        var isInline: Bool { true }

        mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
            count += 1
            return count
        }
    }

    private let cluster = TestCluster(Tally())
    private let network = MemoryNetwork()

    private func start<Machine: StateMachine>(_ machine: Machine, as id: NodeID = 1) async throws -> Raft<Machine> {
        var options = RaftOptions()
        options.logRetained = 0
        options.logPinned = 0
        return try await Raft.start(
            machine, as: id, storage: .memory, transport: .memory("\(id)", on: network), options: options,
            tracer: .silent)
    }

    /// Follows `node` until it has delivered `count` events.
    /// - Parameter onEvent: Runs after each event.
    private func receive<Machine: StateMachine>(
        _ count: Int, from node: any RaftNode<Machine>, load: @escaping Load<Machine>,
        after position: FollowPosition? = nil, filter: Filter = Filter(),
        onEvent: (Event) async throws -> Void = { _ in }
    ) async throws -> Received where Machine.Output == Int {
        var received: Received = ([], nil)
        do {
            try await node.follow(load, after: position, where: filter.includes) { event, position in
                received.events.append(event)
                received.last = position
                if received.events.count == count { throw Disconnected() }
                try await onEvent(event)
            }
        } catch is Disconnected {}
        return received
    }

    private func add(_ count: Int) async throws {
        _ = try await cluster.propose(batch: Array(repeating: 1, count: count))
    }

    // MARK: Resuming

    /// Disconnects after the state and within a batch, and then resumes again and again beside a writer.
    private func checkResuming<Machine: StateMachine>(
        on node: any RaftNode<Machine>, _ load: @escaping Load<Machine>
    ) async throws where Machine.Command == Int, Machine.Output == Int {
        _ = try await node.propose(1)
        let first = try await receive(1, from: node, load: load)
        #expect(first.events == [.state(1)])
        _ = try await node.propose(batch: [1, 1, 1])
        var received = try await receive(2, from: node, load: load, after: first.last)
        #expect(received.events == [.output(2), .output(3)])
        for next in stride(from: 4, to: 100, by: 2) {
            async let written = node.propose(batch: [1, 1])
            async let fresh = receive(1, from: node, load: load)
            received = try await receive(2, from: node, load: load, after: received.last)
            #expect(received.events == [.output(next), .output(next + 1)])
            // The position of a state that was loaded beside a write is exact too.
            let (loaded, _) = try await (fresh, written)
            guard case .state(let count)? = loaded.events.first else { throw Tally.Broken() }
            #expect(try await receive(1, from: node, load: load, after: first.last).events == [.output(2)])
            guard count < next + 2 else { continue }
            #expect(try await receive(1, from: node, load: load, after: loaded.last).events == [.output(count + 1)])
        }
    }

    private func checkResuming<Machine: StateMachine>(
        _ make: () -> Machine, _ load: @escaping Load<Machine>
    ) async throws where Machine.Command == Int, Machine.Output == Int {
        try await checkResuming(on: TestCluster(make()), load)
        let node = try await start(make())
        try await node.bootstrap([1: "memory:1"])
        try await checkResuming(on: node, load)
        await node.shutdown()
    }

    @Test("A reader that resumes gets each later output once, on a node and in a TestCluster", arguments: Kind.allCases)
    func exactly(kind: Kind) async throws {
        func makeList() -> StoredList {
            let disk = ListDisk()
            disk.change { $0.makesCopies = kind == .copies }
            return StoredList(disk)
        }
        switch kind {
        case .inline: try await checkResuming({ InlineCount() }, { $0.count })
        case .ownQueue: try await checkResuming({ Tally() }, { $0.total })
        case .stored, .copies: try await checkResuming(makeList, { $0.count })
        }
    }

    @Test("A reader resumes on the node of a daemon, whose outputs are bytes")
    func daemon() async throws {
        let daemon = try await start(AnyStateMachine(Tally()))
        try await daemon.bootstrap([1: "memory:1"])
        try await checkResuming(on: daemon.node(Tally.self)) { $0.total }
        await daemon.shutdown()
    }

    @Test("A reader resumes on another member, but gets the state from one that has not kept its outputs")
    func otherMember() async throws {
        let nodes = [try await start(Tally()), try await start(Tally(), as: 2), try await start(Tally(), as: 3)]
        try await withThrowingDiscardingTaskGroup { group in
            for node in nodes {
                group.addTask { try await node.bootstrap([1: "memory:1", 2: "memory:2", 3: "memory:3"]) }
            }
        }
        _ = try await receive(1, from: nodes[1], load: \.total)
        let first = try await receive(2, from: nodes[0], load: \.total) { _ in _ = try await nodes[0].propose(1) }
        #expect(first.events == [.state(0), .output(1)])
        _ = try await nodes[0].propose(batch: [1, -1, 1])
        #expect(
            try await receive(2, from: nodes[1], load: \.total, after: first.last).events == [.output(2), .output(3)])
        #expect(try await receive(1, from: nodes[2], load: \.total, after: first.last).events == [.state(3)])
        for node in nodes { await node.shutdown() }
    }

    @Test("A state on disk that was opened again has the position of its last commit")
    func reopened() async throws {
        let disk = ListDisk()
        let earlier = TestCluster(StoredList(disk))
        let last = try await receive(2, from: earlier, load: \.count) { _ in _ = try await earlier.propose(1) }.last
        earlier.close()
        #expect(try await receive(1, from: TestCluster(StoredList(disk)), load: \.count).last == last)
    }

    // MARK: Readers that cannot resume

    @Test("A reader gets the state as soon as one output after its position is not kept any more")
    func evicted() async throws {
        let first = try await receive(1, from: cluster, load: \.total).last
        try await add(1)
        try await add(OutputFeed<Int>.capacity - 1)
        let second = try await receive(1, from: cluster, load: \.total, after: first)
        #expect(second.events == [.output(1)])
        try await add(1)
        #expect(try await receive(1, from: cluster, load: \.total, after: first).events == [.state(16_385)])
        #expect(try await receive(1, from: cluster, load: \.total, after: second.last).events == [.output(2)])
    }

    @Test("A position of another cluster, or beyond the log, gets the state")
    func foreign() async throws {
        let own = try #require(try await receive(1, from: cluster, load: \.total).last)
        try await add(2)
        let other = FollowPosition(cluster: ClusterID(high: 7, low: 7), index: own.index)
        for position in [other, FollowPosition(cluster: own.cluster, index: 3)] {
            #expect(try await receive(1, from: cluster, load: \.total, after: position).events == [.state(2)])
        }
    }

    @Test("A gap ends the history, and only a reader that has not missed it begins the next one")
    func gap() async throws {
        let feed = OutputFeed<Int>()
        let early = feed.subscribe().dropping(through: 0)
        early.keepHistory()
        feed.collect(1, at: 1)
        feed.publishGap()
        feed.collect(10, at: 10)
        feed.publish()
        early.keepHistory()
        let late = feed.subscribe().dropping(through: 10)
        #expect(late.resumed(after: 1) == nil)
        late.keepHistory()
        feed.collect(11, at: 11)
        feed.publish()
        #expect(late.resumed(after: 1) == nil)
        let resumed = try #require(late.resumed(after: 10))
        #expect(await resumed.nextBatch() == [.output(11, at: 11)])
    }

    @Test("A reader that is too slow gets the state, and can resume from there")
    func slow() async throws {
        let received = try await receive(2, from: cluster, load: \.total) { _ in
            try await add(OutputFeed<Int>.capacity)
            try await add(1)
        }
        #expect(received.events == [.state(0), .state(16_385)])
        try await add(1)
        #expect(try await receive(1, from: cluster, load: \.total, after: received.last).events == [.output(16_386)])
    }

    @Test("A node keeps no outputs for a reader without positions")
    func noHistory() async throws {
        await #expect(throws: Disconnected.self) {
            try await cluster.follow(\.total, onState: { _ in throw Disconnected() }, onOutput: { _ in })
        }
        try await add(1)
        let position = FollowPosition(cluster: try #require(cluster.status().cluster), index: 0)
        #expect(try await receive(1, from: cluster, load: \.total, after: position).events == [.state(1)])
    }

    @Test("A reader that resumes on a node without a leader is told that its state may be stale (H6)")
    func stale() async throws {
        let position = try await receive(1, from: cluster, load: \.total).last
        cluster.failure = RaftError(.notLeader, "there is no leader")
        let options = FollowOptions<Int>(check: FreshnessCheck(interval: .zero, tolerance: .zero))
        let error = await #expect(throws: RaftError.self) {
            try await cluster.follow(\.total, after: position, options) { _, _ in }
        }
        #expect(error?.code == .tooStale)
    }

    // MARK: Filters and positions

    @Test("A filter excludes outputs, and progress lets its reader resume after more of them than a node keeps")
    func filter() async throws {
        let rare = Filter { $0 == 2 || $0 > 21_000 }
        let received = try await receive(22, from: cluster, load: \.total, filter: rare) { _ in
            if cluster.machine.total < 21_000 { try await add(1050) }
        }
        #expect(received.events == [.state(0), .output(2)] + Array(repeating: .progress, count: 20))
        #expect(received.last?.index == LogIndex(2 + 20 * 1024))
        try await add(1)
        let resumed = try await receive(1, from: cluster, load: \.total, after: received.last, filter: rare)
        #expect(resumed.events == [.output(21_001)])
    }

    @Test("An output has the index of its command, and the state that of the last entry before it")
    func indexes() async throws {
        try await add(2)
        var indexes: [LogIndex] = []
        try await cluster.follow(\.total) { event, position in
            indexes.append(position.index)
            if event == .state(2) { _ = try await cluster.propose(batch: [1, -1, 1]) } else { cluster.close() }
        }
        #expect(indexes == [2, 3, 5])
    }

    @Test("A position survives as text, and other text is no position")
    func text() {
        let position = FollowPosition(cluster: ClusterID(high: 1, low: .max), index: 42)
        #expect("\(position)" == "0000000000000001ffffffffffffffff-42")
        #expect(FollowPosition("\(position)") == position)
        for text in ["", "42", "1-42", "\(position.cluster)-", "\(position)-1", "\(position)99999999999999999999"] {
            #expect(FollowPosition(text) == nil, "\(text)")
        }
    }
}
