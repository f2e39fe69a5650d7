@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

@Suite("The log's time")
struct LogTimeTests {
    private static let millisecond: UInt64 = 1_000_000

    private static func node(log: [Term] = [], _ options: RaftOptions = RaftOptions()) throws -> TestEngine {
        try TestEngine(log: log, options: options)
    }

    private static func heartbeat(_ term: Term, milliseconds: UInt64) -> Message {
        .heartbeat(
            Heartbeat(
                term: term, attempt: 1, previous: .zero, leaderCommit: .zero, round: 1, time: milliseconds * millisecond
            )
        )
    }

    /// Returns the stamp of the last entry, in milliseconds.
    private static func stamp(_ node: TestEngine) -> UInt64? {
        let last = node.engine.log.cachedEntries(from: node.engine.log.last.index, maxCount: 1)
        return last?.extensions(at: 0)?.leaderTime.map { $0 / millisecond }
    }

    /// Lets node 2 and the leader store all entries, and the leader apply them.
    private static func applyAll(_ leader: inout TestEngine) {
        leader.settle([2])
        leader.step(.applied(through: leader.engine.log.last.index))
    }

    /// Returns a leader of three nodes that has applied its log.
    private static func leader(_ options: RaftOptions = RaftOptions()) throws -> TestEngine {
        var leader = try node(options)
        leader.lead()
        applyAll(&leader)
        return leader
    }

    /// Leads for this number of heartbeats, which the followers answer. Returns the milliseconds that the log counts.
    private static func count(_ leader: inout TestEngine, heartbeats: Int, isDiskFull: Bool = false) -> UInt64 {
        let before = leader.engine.logTime(at: leader.now)
        for _ in 0..<heartbeats {
            leader.beat([], times: 1)
            for peer in leader.engine.others { leader.beat(peer.id.rawValue, isDiskFull: isDiskFull) }
        }
        #expect(leader.engine.role == .leader)
        return (leader.engine.logTime(at: leader.now) - before) / millisecond
    }

    @Test("The time stands still while the disks of the followers are full, and then goes on (K3, D4)")
    func fullQuorum() throws {
        var leader = try Self.leader()
        #expect(Self.count(&leader, heartbeats: 200, isDiskFull: true) <= 100)
        #expect(Self.count(&leader, heartbeats: 200) >= 9900)
    }

    @Test("The time stands still while the disk of the only voter is full (K3, D4)")
    func fullAlone() throws {
        var leader = try TestEngine(1, TestEngine.membership([1]))
        leader.lead(with: [])
        leader.step(.applied(through: leader.engine.log.last.index))
        leader.propose([[1]])
        leader.rejectWrite()
        #expect(Self.count(&leader, heartbeats: 200) <= 50)
    }

    @Test("The time stands still while the state machine of the leader has halted (K3, C11)")
    func halted() throws {
        var leader = try TestEngine(1, TestEngine.membership([1]))
        leader.lead(with: [])
        leader.step(.machineHalted(RaftStatus.Halt(index: 1, reason: "a test")))
        #expect(Self.count(&leader, heartbeats: 200) <= 50)
    }

    @Test(
        "The time stands still while the disks of the followers or the state machine hang (K3, D5)",
        arguments: [true, false])
    func hanging(isCommitted: Bool) throws {
        var leader = try Self.leader()
        leader.propose([[1]])
        leader.settle(isCommitted ? [2] : [])
        #expect(Self.count(&leader, heartbeats: 200) <= 450)
        let now = leader.now
        let deadline = leader.engine.logTime(at: leader.now) + 1
        #expect(TimerSchedule().next(deadline, &leader.engine, at: now) == .distantFuture, "no alarm may spin")
        Self.applyAll(&leader)
        #expect(Self.count(&leader, heartbeats: 200) >= 9950)
    }

    @Test(
        "The time goes on in a cluster in which entries always wait, also if each write is slow (K3)",
        arguments: [(4, 3950), (20, 6000)] as [(Int, UInt64)])
    func busy(heartbeatsPerWrite: Int, atLeast: UInt64) throws {
        var leader = try Self.leader()
        var counted: UInt64 = 0
        for _ in 0..<20 {
            leader.propose([[1]])
            leader.persist()
            counted += Self.count(&leader, heartbeats: heartbeatsPerWrite)
            Self.applyAll(&leader)
        }
        #expect(counted >= atLeast)
    }

    @Test("The time stands still while entries wait behind many slow commands (K3)")
    func slowCommands() throws {
        var leader = try Self.leader()
        leader.propose(Array(repeating: [1], count: 100))
        leader.settle([2])
        var counted: UInt64 = 0
        for _ in 0..<99 {
            leader.step(.applied(through: leader.engine.appliedIndex.next))
            counted += Self.count(&leader, heartbeats: 1)
        }
        #expect(counted <= 450)
    }

    /// K3: a leader does not count the time in which it refuses all commands.
    static func skipsOutage(_ options: RaftOptions) throws -> Bool {
        var node = try leader(options)
        return count(&node, heartbeats: 200, isDiskFull: true) <= 100
    }

    @Test("Stamps count towards the limit of uncommitted bytes (P8, K3)")
    func limit() throws {
        var options = RaftOptions()
        let size = [UInt8]([1]).entrySize + EntryExtensions.timeBytes
        options.maximumUncommittedBytes = 3 * size - 1
        var leader = try Self.node(options)
        leader.lead()
        leader.settle([2])
        for _ in 0..<3 { _ = leader.propose([[1]]) }
        #expect(leader.engine.uncommitted.bytes == 2 * size)
    }

    @Test("A leader stamps its no-op, commands, configurations and heartbeats at the rate of its clock (K3)")
    func stamps() throws {
        var leader = try Self.node()
        leader.lead()
        #expect(Self.stamp(leader) == 0)
        leader.settle([2])
        leader.pass(milliseconds: 7)
        _ = leader.propose([[1]])
        #expect(Self.stamp(leader) == 7)
        leader.settle([2])
        leader.pass(milliseconds: 2)
        leader.change(TestEngine.added(4, as: .learner))
        #expect(leader.engine.effective.id == leader.engine.log.last && Self.stamp(leader) == 9)
        Self.applyAll(&leader)
        let began = leader.now
        let sent = leader.beat([2], times: 40).heartbeats.last?.time
        #expect(sent == 9 * Self.millisecond + (leader.now - began) + 1)
    }

    @Test("Every leader stamps its heartbeats and the first entry of a batch, which stays plain (K3)")
    func everyLeader() throws {
        var leader = try TestEngine.leader()
        let first = leader.engine.log.last.index.next
        _ = leader.propose([[1], [2]])
        let batch = try #require(leader.engine.log.cache.entries(from: first, maxCount: 2, maxBytes: .max))
        #expect(batch.isPlain)
        #expect((0..<2).map { batch.timestamp(ofPlainEntryAt: $0) != nil } == [true, false])
        #expect(leader.beat([2]).heartbeats.map { $0.time != nil } == [true, true])
    }

    @Test("A new leader goes on from the last heartbeat, and does not count the election (K3)")
    func election() throws {
        var node = try Self.node(log: [2])
        node.receive(Self.heartbeat(2, milliseconds: 5000))
        node.persist()
        node.pass(milliseconds: 60_000)
        #expect(node.engine.logTime(at: node.now) == 5000 * Self.millisecond + node.engine.options.heartbeatInterval)
        node.lead()
        #expect(Self.stamp(node) == 5000)
    }

    @Test("A leader goes on from the applied entries if they are later (K3)")
    func applied() throws {
        var leader = try Self.node(log: [2])
        leader.lead()
        leader.step(.applied(through: .zero, time: 800 * Self.millisecond))
        _ = leader.propose([[1]])
        leader.pass(milliseconds: 3)
        _ = leader.propose([[2]])
        #expect(Self.stamp(leader) == 803)
    }

    /// K3: a leader does not count a pause of its own that is longer than an election timeout.
    static func skipsPause(_ options: RaftOptions) throws -> Bool {
        var leader = try node(options)
        leader.lead()
        leader.pass(milliseconds: 60_000)
        _ = leader.propose([[1]])
        return stamp(leader) == 0
    }

    /// K3: the leader of term 2 went on counting while term 3 began, so its time is ahead of that term's entries.
    static func ignoresOtherTerm(_ options: RaftOptions) throws -> Bool {
        var node = try node(log: [2], options)
        node.receive(heartbeat(2, milliseconds: 5000))
        node.receive(node.append(3, after: node.engine.log.last, [3]), from: 3)
        node.persist()
        node.lead()
        return stamp(node) == 0
    }

    @Test(
        "A heartbeat keeps its time on the wire, with and without an obstacle",
        arguments: [nil, ForwardingObstacle.halted])
    func wire(obstacle: ForwardingObstacle?) throws {
        let heartbeat = Heartbeat(
            term: 2, attempt: 1, previous: .zero, leaderCommit: .zero, round: 1, obstacle: obstacle, time: 12345)
        let envelope = Envelope(from: TestEngine.member(1), to: TestEngine.member(2), message: .heartbeat(heartbeat))
        #expect(try MessageCodec.encode(envelope).head.withUnsafeBytes { try MessageCodec.decode($0) } == envelope)
    }
}
