@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import RaftTracing
import Testing

/// Rules W6 to W9 on the member that forwards, with queues and time moved by hand. The test takes the leader's part.
@Suite("Forwarding commands")
struct ForwardingTests {
    private static let second: UInt64 = 1_000_000_000

    /// Returns node 1, which follows node 2.
    private static func follower(isInline: Bool = true, options: RaftOptions = RaftOptions()) throws -> DriverBench {
        let bench = try DriverBench(TestEngine.three, isInline: isInline, options: options)
        bench.hear()
        return bench
    }

    @Test(
        "A follower forwards commands, and returns the outputs of its own state machine (W6, W7)",
        arguments: [true, false])
    func forwards(isInline: Bool) throws {
        let bench = try Self.follower(isInline: isInline)
        bench.propose(7, 8)
        bench.settle()
        let messages = bench.forwarded()
        #expect(messages.map(\.after) == [0] && messages.map(\.serials) == [[1, 2]])
        #expect(bench.proposals.results.isEmpty)
        bench.commit(try #require(messages.first))
        #expect(bench.proposals.values == [1, 2])
        bench.propose(9)
        bench.settle()
        let next = bench.forwarded()
        #expect(next.map(\.after) == [2] && next.map(\.serials) == [[3]])
    }

    @Test("A command that arrives with the deciding vote does not overtake one that waits for a leader (W14)")
    func orderAcrossElection() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        for _ in 0..<20 where bench.engine.role == .follower { bench.ring() }
        for isPreVote in [true, false] {
            bench.settle()
            let term = bench.engine.term
            let reply = VoteReply(
                term: term, askedTerm: isPreVote ? term.next : term, round: bench.engine.election.campaign,
                isPreVote: isPreVote, isGranted: true)
            bench.receive(.voteReply(reply))
        }
        bench.propose(8)
        bench.settle()
        bench.acknowledge()
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.values.map(\.commands) == [[7, 8]])
    }

    @Test("The command of another member does not end a call with the same number (W7)")
    func otherMember() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        let own = try #require(bench.forwarded().first)
        bench.commit(ForwardedCommands([[5]], from: MemberRun(member: TestEngine.member(3), start: 1)))
        #expect(bench.proposals.results.isEmpty)
        bench.commit(own)
        #expect(bench.proposals.values == [2])
    }

    @Test("A lost message is sent again at growing intervals, also after an idle time (W6, P5)")
    func lostMessage() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        bench.commit(try #require(bench.forwarded().first))
        bench.pass(Self.second)
        bench.propose(8)
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[2]])
        var repeated: [ForwardedCommands] = []
        for _ in 0..<50 {
            bench.pass(Self.second / 10)
            repeated += bench.forwarded()
        }
        #expect((3...8).contains(repeated.count))
        #expect(repeated.allSatisfy { $0.after == 0 && $0.serials == [2] })
        bench.commit(try #require(repeated.last))
        #expect(bench.proposals.values == [1, 2])
        bench.pass(Self.second)
        #expect(bench.forwarded().isEmpty)
    }

    @Test("A new leader gets all commands that wait, and each is applied once (W6)")
    func newLeader() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        let first = try #require(bench.forwarded().first)
        bench.propose(8)
        bench.settle()
        #expect(bench.forwarded().map(\.after) == [1])
        bench.hear(3, term: 3)
        let all = try #require(bench.forwarded().first)
        #expect(all.after == 0 && all.serials == [1, 2])
        // The former leader had replicated the first command to the new one.
        bench.commit(first, by: 3, term: 3)
        bench.commit(all, by: 3, term: 3)
        #expect(bench.proposals.values == [1, 2])
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.values.first?.commands == [7, 8])
    }

    @Test("A node that comes to lead appends the commands that it has forwarded before (W6)")
    func ownLeadership() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        bench.lead()
        bench.acknowledge()
        #expect(bench.engine.role == .leader && bench.proposals.values == [1])
    }

    @Test("A forwarded command keeps its reservation of disk space when a later command overtakes it (D15)")
    func overtakenReservation() throws {
        // One command is in flight at a time, so the second one is still unsent when this node has become the leader.
        var options = RaftOptions()
        options.maximumRequestBytes = 1
        options.windowRequests = 1
        let bench = try Self.follower(options: options)
        bench.proposeWithinQuota(growth: 0)
        bench.proposeWithinQuota(growth: 600)
        bench.lead(acknowledged: false)
        // The log gets the no-op at index 2, then the first command, this remote one, and the second one at index 5.
        bench.proposeWithinQuota(growth: 0, isRemote: true)
        for index in [2, 3, 4] as [LogIndex] {
            bench.acknowledge(through: index)
        }
        try #require(bench.proposals.values == [1, 2])
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)

        bench.acknowledge(through: 5)
        try #require(bench.proposals.values == [1, 2, 3])
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)
    }

    @Test("A caller waits longer, but not for ever, while the leader's write lock is held (P11, W8)")
    func writeLocked() throws {
        let bench = try Self.follower()
        bench.hear(obstacle: .writeLocked)
        bench.propose(7)
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[1]])
        for _ in 0..<680 { bench.pass(Self.second / 10, obstacle: .writeLocked) }
        #expect(bench.proposals.results.isEmpty)
        for _ in 0..<20 { bench.pass(Self.second / 10, obstacle: .writeLocked) }
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
    }

    @Test("A command that was sent and not answered ends as unknown after a while, never as rejected (W8)")
    func deadline() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        for _ in 0..<85 { bench.pass(Self.second / 10) }
        #expect(bench.proposals.results.isEmpty)
        for _ in 0..<35 { bench.pass(Self.second / 10) }
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
    }

    @Test("A rejection fails its commands and the rest of their batch, and later ones are retransmitted at once (W8)")
    func rejection() throws {
        var options = RaftOptions()
        options.maximumRequestBytes = 1
        let bench = try Self.follower(options: options)
        let output = UnsafeMutablePointer<Int>.allocate(capacity: 1)
        defer { output.deallocate() }
        let group = ProposalGroup(count: 2) {}
        let batch = (0..<2).map { _ in
            GroupedProposal(
                payload: [8], traits: CommandTraits(), requiredTerm: nil, trace: nil, group: group, output: output)
        }
        bench.propose(7)
        bench.driver.mailbox.post(proposals: batch)
        bench.propose(9)
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[1], [2], [3], [4]])
        bench.reject(after: 1, through: 2)
        #expect(batch.map(\.error?.outcome) == [.rejected, .rejected])
        let repeated = bench.forwarded()
        #expect(repeated.map(\.serials) == [[4]])
        #expect(repeated.map { [$0.after, $0.rejectedThrough] } == [[1, 2]])

        // Neither a duplicate nor an impossible rejection has an effect.
        bench.reject(after: 1, through: 2)
        bench.reject(after: 0, through: 99)
        bench.reject(after: 99, through: 4)
        #expect(bench.forwarded().isEmpty)
        #expect(bench.proposals.results.isEmpty)
    }

    /// W8: an earlier leader may have appended a command that the present one rejects.
    static func staysUnknownAfterFailover(_ options: RaftOptions) throws -> Bool {
        let bench = try follower(options: options)
        bench.propose(7)
        bench.settle()
        bench.hear(2, term: 3)
        bench.propose(8)
        bench.settle()
        bench.reject(after: 0, through: 2)
        let errors = bench.proposals.errors
        return errors.map(\.outcome) == [.unknown, .rejected] && errors.allSatisfy { $0.message.hasSuffix("busy") }
    }

    @Test("At a shutdown a command that was sent is unknown, and one that was not is rejected (W8)")
    func shutdown() throws {
        var options = RaftOptions()
        options.windowRequests = 1
        let bench = try Self.follower(options: options)
        bench.propose(7)
        bench.settle()
        bench.propose(8)
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[1]])
        #expect(bench.stop())
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .rejected])
    }

    @Test("A removed node ends its calls, and refuses others (W8, W9)")
    func removed() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        var builder = EntryBatchBuilder(firstIndex: bench.engine.log.last.index.next)
        TestEngine.append(TestEngine.membership([2, 3]), term: 2, to: &builder)
        bench.append(builder.finish())
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
        bench.propose(8)
        bench.settle()
        #expect(bench.proposals.errors.last?.code == .removed && bench.proposals.errors.last?.outcome == .rejected)
    }

    @Test("Commands wait for an election, but not for ever, and later ones are refused at once (W8, W9)")
    func noElection() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.propose(7)
        bench.settle()
        #expect(bench.proposals.results.isEmpty)
        for _ in 0..<100 where bench.proposals.results.isEmpty {
            bench.ring()
            bench.settle()
        }
        #expect(bench.proposals.errors.map(\.code) == [.notLeader])
        bench.propose(8)
        bench.settle()
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected, .rejected])
    }

    enum Obstacle: CaseIterable, Sendable { case fullDisk, farBehind }

    @Test(
        "A node that would not apply a command soon refuses it at once, and names the leader (W9)",
        arguments: Obstacle.allCases)
    func refused(obstacle: Obstacle) throws {
        let bench = try Self.follower()
        switch obstacle {
        case .fullDisk:
            bench.storage.isFull = true
            bench.append(Samples.commands(1, from: bench.engine.log.last.index.next))
            #expect(bench.engine.logSpace.isFull)
        case .farBehind: bench.append(.empty, commit: 20_000)
        }
        bench.propose(7)
        bench.settle()
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected])
        #expect(bench.proposals.errors.map(\.leader?.id) == [2])
        #expect(bench.forwarded().isEmpty)
    }

    @Test("A wrong commit index does not keep a node from forwarding for long (W9, N6)", arguments: [true, false])
    func wrongCommitIndex(isIdle: Bool) throws {
        let bench = try Self.follower()
        bench.append(.empty, commit: 1_000_000_000)
        if isIdle { for _ in 0..<10 { bench.pass(Self.second / 10) } } else { bench.append(.empty, commit: 1) }
        bench.propose(7)
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[1]])
    }

    @Test("The commands that wait are bounded in number and size (W9, P4)")
    func bounds() throws {
        var options = RaftOptions()
        options.inboxCalls = 2
        let few = try Self.follower(options: options)
        few.propose(1, 2)
        few.settle()
        few.propose(3)
        few.settle()
        #expect(few.proposals.errors.map(\.code) == [.overloaded])

        options = RaftOptions()
        options.maximumUncommittedBytes = 70
        let small = try Self.follower(options: options)
        small.propose(1, 2, 3)
        small.settle()
        #expect(small.proposals.errors.map(\.code) == [.overloaded])
    }

    @Test("After a command that exceeds the capacity, a smaller one of the same batch is rejected too (W6, W9)")
    func noGap() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 500
        let bench = try Self.follower(options: options)
        for size in [1, 1000, 1] {
            let proposal = CallbackProposal<Int>(payload: Array(repeating: 7, count: size)) {
                [outcomes = bench.proposals] result in outcomes.append(result.map { $0.output })
            }
            bench.driver.mailbox.post(proposal: proposal)
        }
        bench.settle()
        #expect(bench.forwarded().map(\.serials) == [[1]])
        #expect(bench.proposals.errors.map(\.code) == [.overloaded, .overloaded])
    }

    @Test(
        "A command that the leader would drop is not sent, and is refused with the reason (W8, W9)",
        arguments: ForwardingObstacle.allCases.filter { $0 != .quorumLowOnSpace && $0 != .writeLocked })
    func leaderWouldDrop(obstacle: ForwardingObstacle) throws {
        let bench = try Self.follower()
        bench.hear(obstacle: obstacle)
        bench.propose(7)
        bench.settle()
        for _ in 0..<7 { bench.pass(Self.second / 10, obstacle: obstacle) }
        // The next one does not wait at all.
        bench.propose(8)
        bench.settle()
        #expect(bench.forwarded().isEmpty)
        #expect(bench.proposals.errors.map(\.outcome) == [.rejected, .rejected])
        let error = try #require(bench.proposals.errors.first)
        let codes: [ForwardingObstacle: RaftError.Code] = [
            .diskFull: .diskFull, .quorumFull: .diskFull, .halted: .halted, .undialled: .unlinked, .unheard: .unlinked,
        ]
        #expect(error.code == codes[obstacle, default: .notLeader] && error.leader?.id == 2)
        #expect(error.message.hasPrefix("node 2 is the leader, but accepts no commands from node 1: "))
        bench.hear()
        bench.propose(9)
        bench.settle()
        bench.commit(try #require(bench.forwarded().first))
        #expect(bench.proposals.values == [1])
    }

    @Test("A command waits for a connection that is being made, or for the next leader (W9)", arguments: [false, true])
    func obstaclePasses(hasNewLeader: Bool) throws {
        let bench = try Self.follower()
        bench.hear(obstacle: .undialled)
        bench.propose(7)
        bench.pass(Self.second / 10, obstacle: .undialled)
        #expect(bench.forwarded().isEmpty)
        if hasNewLeader { bench.hear(3, term: 3) } else { bench.hear() }
        #expect(bench.forwarded().map(\.serials) == [[1]] && bench.proposals.results.isEmpty)
    }

    @Test("A command is not sent before the first heartbeat says that the leader takes it (W9)")
    func beforeHeartbeat() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.append(.empty, commit: 1)
        bench.propose(7)
        bench.settle()
        #expect(bench.engine.leader?.id == 2 && bench.forwarded().isEmpty)
        bench.hear()
        #expect(bench.forwarded().map(\.serials) == [[1]])
    }

    @Test("A command that was sent before the leader's disk was full ends as unknown, with the reason (W8)")
    func sentBeforeObstacle() throws {
        let bench = try Self.follower()
        bench.propose(7)
        bench.settle()
        for _ in 0..<14 { bench.pass(Self.second / 10, obstacle: .diskFull) }
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
        #expect(bench.proposals.errors.first?.message.contains("it has no space for entries") == true)
    }

    @Test("A leader's heartbeats say why it would drop the commands of a member (W9)")
    func heartbeatsNameObstacle() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        // Node 2 answers, and node 3 does not.
        bench.driver.host.reached(TestEngine.member(2), processRun: .unknown)
        #expect(try bench.nextObstacles() == [nil, .undialled])
        bench.driver.host.reached(TestEngine.member(3), processRun: .unknown)
        #expect(try bench.nextObstacles() == [nil, nil])
        for _ in 0..<13 { _ = try bench.nextObstacles() }
        #expect(try bench.nextObstacles() == [nil, .unheard])
        bench.storage.isFull = true
        bench.propose(7)
        #expect(try bench.nextObstacles() == [.diskFull, .diskFull])
    }

    @Test("A leader warns of a member that it cannot connect to, but not at once, and not each time (W9, N6)")
    func warning() throws {
        let sink = MemorySink()
        let bench = try DriverBench(TestEngine.three, tracer: RaftTracer(sink: sink, level: .warning))
        bench.lead()
        var warnings: [Int] = []
        for _ in 0..<3 {
            bench.driver.host.dialled(3, at: nil)
            bench.settle()
            warnings.append(sink.events.count { $0.kind == .peerUnreachable })
            for _ in 0..<21 { _ = try bench.nextObstacles() }
        }
        #expect(warnings == [0, 1, 1])
    }

    @Test("A heartbeat keeps its obstacle on the wire (W9)", arguments: ForwardingObstacle.allCases)
    func encoded(obstacle: ForwardingObstacle) throws {
        let heartbeat = Heartbeat(term: 2, attempt: 1, previous: .zero, leaderCommit: 0, round: 1, obstacle: obstacle)
        let envelope = Envelope(from: TestEngine.member(2), to: TestEngine.member(1), message: .heartbeat(heartbeat))
        let bytes = MessageCodec.encode(envelope).head
        #expect(try bytes.withUnsafeBytes { try MessageCodec.decode($0) } == envelope)
    }

    @Test("A leader takes commands only from a member that it has found at the member's own address (C9, N6)")
    func unverifiedSender() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        let last = bench.engine.log.last.index
        let member = TestEngine.member(3)
        bench.receive(.forwardedCommands(ForwardedCommands([[5]], from: MemberRun(member: member, start: 9))), from: 3)
        bench.settle()
        #expect(bench.engine.log.last.index == last)
        bench.driver.host.reached(member, processRun: .unknown)
        bench.receive(.forwardedCommands(ForwardedCommands([[7]], from: MemberRun(member: member, start: 1))), from: 3)
        bench.settle()
        #expect(bench.engine.log.last.index == last.next)
    }

    @Test("A linearizable read on a follower asks the leader, unless it must not (R7)")
    func reads() throws {
        let bench = try Self.follower()
        bench.read()
        bench.read(mayAskLeader: true)
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.notLeader] && bench.reads.results.count == 1)
        let questions = bench.transport.drainMessages().compactMap { message -> ReadIndex? in
            if case .readIndex(let question) = message { question } else { nil }
        }
        let question = try #require(questions.first)
        bench.receive(Samples.readIndexReply(question, 1))
        bench.append(.empty, commit: 1)
        #expect(bench.reads.values.count == 1)
    }

    @Test(
        "The reads of a turn share one request, which does not wait for the answer to an earlier one (R9)",
        arguments: [ReadKind.linearizable, .follower])
    func pipelinedReads(kind: ReadKind) throws {
        let bench = try Self.follower()
        for count in [1, 5, 5] {
            for _ in 0..<count { bench.read(kind, mayAskLeader: true) }
            bench.settle()
            #expect(bench.transport.drainMessages().count { if case .readIndex = $0 { true } else { false } } == 1)
        }
    }

    @Test("A read with a limit of age keeps it when its leader loses leadership (R7)")
    func boundedReads() throws {
        let millisecond: UInt64 = 1_000_000
        let bench = try DriverBench(TestEngine.three)
        bench.lead()
        bench.environment.set(bench.environment.now() + 40 * millisecond)
        bench.read(.stale(atMost: 20 * millisecond), mayAskLeader: true)
        bench.settle()
        #expect(bench.reads.results.isEmpty)
        bench.hear(3, term: bench.engine.term.next)
        let questions = bench.transport.drainMessages().compactMap { message -> ReadIndex? in
            if case .readIndex(let question) = message { question } else { nil }
        }
        let question = try #require(questions.last)
        bench.environment.set(bench.environment.now() + 30 * millisecond)
        bench.receive(Samples.readIndexReply(question, 1), from: 3)
        bench.settle()
        #expect(bench.reads.errors.map(\.code) == [.tooStale])
    }
}

extension ForwardedCommands {
    fileprivate var serials: [UInt64] {
        (0..<entries.count).compactMap { entries.extensions(at: $0)?.forwarded?.serial }
    }
}

extension DriverBench {
    /// Hears from node 2, which leads, that it has rejected these commands.
    fileprivate func reject(after: UInt64, through: UInt64) {
        let rejection = CommandsRejected(
            term: engine.term, start: engine.ownRun.start, after: after, through: through, code: .overloaded,
            reason: "busy")
        receive(.commandsRejected(rejection))
        settle()
    }

    /// Lets node 2 acknowledge this leader's entries up to `index`.
    fileprivate func acknowledge(through index: LogIndex) {
        let progress = engine.progress[1]
        let reply = AppendReply(
            term: engine.term, attempt: progress.attempt, sequence: progress.sequence, outcome: .matched(index))
        receive(.appendReply(reply))
        settle()
    }

    /// Lets time pass, at the end of which the node hears from its leader.
    fileprivate func pass(_ nanoseconds: UInt64, obstacle: ForwardingObstacle? = nil) {
        environment.set(environment.now() + nanoseconds)
        hear(obstacle: obstacle)
    }

    /// Lets this leader send its next heartbeats, which node 2 answers. Returns their obstacles for nodes 2 and 3.
    fileprivate func nextObstacles() throws -> [ForwardingObstacle?] {
        settle()
        let due = engine.times.heartbeat
        try #require(engine.role == .leader)
        for _ in 0..<10 where engine.times.heartbeat == due { ring() }
        let sent = transport.drainMessages().compactMap { message -> Heartbeat? in
            if case .heartbeat(let heartbeat) = message { heartbeat } else { nil }
        }
        answerHeartbeat()
        return sent.suffix(2).map(\.obstacle)
    }
}
