@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Node 1 leads term 2, appends commands after its no-op at index 2, and loses its leadership.
@Suite("Proposals of a leader that loses its leadership")
struct LostLeadershipTests {
    private static func leader(isInline: Bool = true, options: RaftOptions = RaftOptions()) throws -> DriverBench {
        let bench = try DriverBench(TestEngine.three, isInline: isInline, options: options)
        bench.lead()
        return bench
    }

    @Test("A proposal that the next leader commits is answered, however late (W2)", arguments: [true, false])
    func committedLater(isInline: Bool) throws {
        let bench = try Self.leader(isInline: isInline)
        bench.propose(7, 8)
        bench.settle()
        bench.wait(seconds: 5)
        #expect(bench.engine.role != .leader && bench.proposals.results.isEmpty)
        bench.get([9], after: 4, of: 2, commit: 5)
        #expect(bench.proposals.values == [1, 2] && bench.forwarded().isEmpty)
    }

    @Test("Lost proposals are forwarded in order, before newer calls (W2, W6)", arguments: [true, false])
    func forwarded(isInline: Bool) throws {
        let bench = try Self.leader(isInline: isInline)
        bench.propose(6, 7, 8)
        bench.settle()
        bench.hear(3, term: 9)
        bench.propose(9)
        bench.get([9], after: 3, of: 2, commit: 3)
        #expect(bench.proposals.values == [1] && bench.forwarded().isEmpty)
        bench.get([], after: 4, of: 9, commit: 4)
        let message = try #require(bench.forwarded().first)
        #expect(message.commands == [7, 8, 9])
        bench.commit(message, by: 3, term: 9)
        #expect(bench.proposals.values == [1, 2, 3, 4] && bench.proposals.errors.isEmpty)
        #expect(bench.driver.metrics(at: bench.environment.now()).proposals.accepted == 4)
    }

    @Test("A node that leads again appends its lost commands before newer ones (W2)")
    func leadsAgain() throws {
        let bench = try Self.leader()
        bench.propose(7, 8)
        bench.settle()
        bench.get([9], after: 2, of: 2, commit: 2)
        bench.lead(acknowledged: false)
        bench.propose(9)
        bench.settle()
        for _ in 0..<2 { bench.acknowledge() }
        bench.read(.anyAge)
        bench.settle()
        #expect(bench.reads.values.first?.commands == [7, 8, 9] && bench.proposals.values == [1, 2, 3])
    }

    @Test("A lost proposal that names a term, or that comes from a remote client, is rejected (W2, W11)")
    func rejected() throws {
        let bench = try Self.leader()
        bench.driver.mailbox.post(
            proposal: CallbackProposal<Int>(payload: [7], requiredTerm: 2) { [proposals = bench.proposals] in
                proposals.append($0.map(\.output))
            })
        bench.propose(8, mayForward: false)
        bench.settle()
        bench.get([9], after: 2, of: 2, commit: 3)
        #expect(bench.proposals.errors.map(\.code) == [.termChanged, .notLeader])
        #expect(bench.proposals.errors.allSatisfy { $0.outcome == .rejected } && bench.forwarded().isEmpty)
        #expect(bench.proposals.errors.last?.leader?.id == 3)
    }

    @Test("Without a decision a proposal ends as unknown, that of a remote client first (W1, W2)")
    func undecided() throws {
        let bench = try Self.leader()
        bench.propose(7)
        bench.propose(8, mayForward: false)
        bench.settle()
        bench.hear(3, term: 9)
        bench.wait(seconds: 2)
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
        bench.wait(seconds: 8)
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown, .unknown] && bench.driver.load.proposals == 0)
    }

    @Test("A node that leads again does not blame its disk for an undecided proposal (W2)")
    func undecidedAtLeader() throws {
        let bench = try Self.leader()
        bench.propose(7, mayForward: false)
        bench.settle()
        bench.hear(3, term: 9)
        bench.lead(acknowledged: false)
        try #require(bench.proposals.errors.isEmpty)
        for _ in 0..<200 where bench.proposals.errors.isEmpty && bench.engine.role == .leader {
            bench.ring()
            let engine = bench.engine
            let reply = HeartbeatReply(
                term: engine.term, attempt: engine.progress[1].attempt, round: engine.reads.round, hasMatch: true,
                accepted: .zero, matched: .zero)
            bench.receive(.heartbeatReply(reply))
            bench.settle()
        }
        #expect(bench.engine.role == .leader)
        #expect(bench.proposals.errors.map(\.message) == [RaftError.leadershipLost.message])
    }

    @Test("An undecided proposal keeps its reservation of disk space, also when calls time out (W2, D15)")
    func undecidedReservation() throws {
        let bench = try Self.leader()
        bench.proposeWithinQuota(growth: 600)
        bench.proposeWithinQuota(growth: 0, isRemote: true)
        bench.hear(3, term: 9)
        bench.wait(seconds: 2)
        try #require(bench.proposals.errors.map(\.outcome) == [.unknown])
        bench.hear(3, term: 9)
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)
        // The first call times out too, but its entry may still be committed.
        bench.wait(seconds: 8)
        bench.hear(3, term: 9)
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 2)
        // An entry of a later term decides both entries, although the log is now shorter.
        bench.get([9], after: 2, of: 2, commit: 3)
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 2)
    }

    @Test(
        "A committed proposal of a former leader keeps its reservation of disk space until it is applied (W2, D15)",
        arguments: [true, false])
    func committedReservation(commitsAsLeader: Bool) throws {
        let bench = try Self.leader(isInline: false)
        bench.proposeWithinQuota(growth: 600)
        if commitsAsLeader {
            let progress = bench.engine.progress[1]
            let reply = AppendReply(
                term: 2, attempt: progress.attempt, sequence: progress.sequence, outcome: .matched(3))
            bench.receive(.appendReply(reply))
            bench.settleWithoutApplying()
        }
        var builder = EntryBatchBuilder(firstIndex: 4)
        builder.append(.noOp, term: 9, payload: [])
        let request = AppendEntries(
            term: 9, attempt: 1, sequence: 1, previous: TestEngine.id(3, 2), leaderCommit: 3, entries: builder.finish())
        bench.receive(.appendEntries(request), from: 3)
        bench.settleWithoutApplying()
        try #require(bench.engine.role == .follower && bench.proposals.results.isEmpty)
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)
        bench.settle()
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.proposals.values == [1] && bench.quotaRejections == 1)
    }

    @Test("A lost proposal keeps its reservation of disk space while it is forwarded (W2, D15)")
    func lostReservation() throws {
        let bench = try Self.leader()
        bench.proposeWithinQuota(growth: 600)
        bench.get([9], after: 2, of: 2, commit: 3)
        bench.hear(3, term: 9)
        let message = try #require(bench.forwarded().first)
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)
        bench.commit(message, by: 3, term: 9)
        try #require(bench.proposals.values == [1])
        bench.proposeWithinQuota(growth: 600)
        #expect(bench.quotaRejections == 1)
    }

    @Test("A lost command is not forwarded if the version that it needs was lost with it (W2, C9)")
    func laterVersion() throws {
        let bench = try Self.leader()
        let proposal = CallbackProposal<Int>(payload: [7], traits: CommandTraits(version: 2)) {
            [proposals = bench.proposals] in
            proposals.append($0.map(\.output))
        }
        // A leader admits such a command as soon as it has appended the configuration with that version.
        bench.driver.applyQueue.waiters.append([proposal], from: 3, term: 2)
        bench.get([9], after: 2, of: 2, commit: 3)
        bench.hear(3, term: 9)
        #expect(bench.proposals.errors.map(\.code) == [.notSupported] && bench.forwarded().isEmpty)
    }

    @Test("A call during a leadership transfer does not overtake a command that is lost in it (W2)")
    func duringLeaderTransfer() throws {
        let bench = try Self.leader()
        bench.answerHeartbeat()
        bench.propose(7)
        bench.settle()
        bench.driver.submit(.transfer(to: 2, givesUp: false) { _ in })
        bench.settle()
        try #require(bench.engine.role == .leader && bench.engine.leaderTransfer?.blocksProposals == true)
        bench.propose(8)
        bench.settle()
        bench.get([9], after: 2, of: 2, commit: 3)
        bench.hear(3, term: 9)
        #expect(bench.forwarded().map(\.commands) == [[7, 8]])
    }

    @Test("A snapshot of a later term decides the proposals behind it, and leaves no gap in a batch (W2)")
    func behindSnapshot() throws {
        let bench = try Self.leader()
        let group = ProposalGroup(count: 2) {}
        let output = UnsafeMutablePointer<Int>.allocate(capacity: 1)
        defer { output.deallocate() }
        let batch = [6, 7].map {
            GroupedProposal<Int>(
                payload: [$0], traits: CommandTraits(), requiredTerm: nil, trace: nil, group: group, output: output)
        }
        bench.driver.mailbox.post(proposals: batch)
        bench.propose(8)
        bench.settle()
        bench.hear(3, term: 9)
        // The engine installs the snapshot and orders its restoration, and no entry follows.
        let last = TestEngine.id(3, 9)
        bench.driver.engine.log.reset(
            to: Snapshot(last: last, cluster: TestEngine.cluster, configuration: bench.engine.committed, size: 9))
        bench.driver.decideProposals(through: last.index)
        #expect(batch.map(\.error?.code) == [.unknown, .notLeader])
        bench.driver.calls.failOverdue(&bench.driver.engine, at: bench.environment.now())
        guard case .forwardedCommands(let message) = bench.driver.calls.nextForwarded(bench.engine)?.message else {
            throw RaftError(.failed, "the single command is not forwarded")
        }
        #expect(message.commands == [8])
    }

    @Test("A truncated entry may come back and be committed (W2, W3)")
    func figure8() throws { #expect(try Self.survivesTruncation(RaftOptions())) }

    static func survivesTruncation(_ options: RaftOptions) throws -> Bool {
        let bench = try leader(options: options)
        bench.propose(6, 7)
        bench.settle()
        // The leader of term 9 replaces the second command, and commits only the first.
        bench.get([9], after: 3, of: 2, commit: 3)
        bench.hear(3, term: 9)
        // The leader of term 10 still has it.
        bench.get([2, 10], after: 3, of: 2, commit: 5, term: 10)
        return bench.proposals.values == [1, 2] && bench.forwarded().isEmpty && bench.driver.load.proposals == 0
    }

    @Test("If a snapshot covers the index, the outcome stays unknown (W2)")
    func snapshot() throws { #expect(try Self.staysUnknownUnderSnapshot(RaftOptions())) }

    static func staysUnknownUnderSnapshot(_ options: RaftOptions) throws -> Bool {
        var undecided = UndecidedProposals()
        let waiters = ([3, 4] as [LogIndex]).map { index in
            Waiter(
                id: TestEngine.id(index, 2), proposal: CallbackProposal<Int>(payload: [UInt8(index.rawValue)]) { _ in })
        }
        undecided.add(waiters, EngineOptions(options), at: .origin)
        // Entry 3 is in a snapshot, and entry 4 is that of another leader.
        var log = try TestEngine(log: [2, 2, 9]).engine.log
        log.purge(through: TestEngine.id(3, 2))
        let decision = undecided.decide(through: 4, after: 2, in: log)
        return decision.covered.map(\.payload) == [[3]] && decision.lost.map(\.payload) == [[4]]
    }
}

extension ForwardedCommands {
    fileprivate var commands: [UInt8] { (0..<entries.count).map { entries.withPayload(at: $0) { $0[0] } } }
}

extension DriverBench {
    /// Gets entries of these terms from node 3, which leads. One of term 2 is the command 7, the others are no-ops.
    fileprivate func get(_ terms: [Term], after index: LogIndex, of previous: Term, commit: LogIndex, term: Term = 9) {
        var builder = EntryBatchBuilder(firstIndex: index.next)
        for term in terms { builder.append(term == 2 ? .command : .noOp, term: term, payload: term == 2 ? [7] : []) }
        let request = AppendEntries(
            term: term, attempt: 1, sequence: 1, previous: LogID(term: previous, index: index), leaderCommit: commit,
            entries: builder.finish())
        receive(.appendEntries(request), from: 3)
        settle()
    }

    /// Lets time pass without messages.
    fileprivate func wait(seconds: UInt64) {
        let end = environment.now() + seconds * 1_000_000_000
        while environment.now() < end {
            ring()
            settle()
        }
    }
}
