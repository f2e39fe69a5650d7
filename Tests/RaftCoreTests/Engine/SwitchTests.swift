#if TestBuild
@testable import RaftCore
import RaftMembership
import Testing

/// Each rule holds on a single engine or applier, and its mutation breaks it. For rules that are not about safety,
/// only this test finds the mutation.
@Suite("Mutations that a test of one part finds")
struct SwitchTests {
    static let rules: [(Mutation, @Sendable (RaftOptions) throws -> Bool)] = [
        (.completionsInOrder, completions), (.skipUnknownKind, unknownKind), (.keepSuspectInQuorum, suspect),
        (.probeWithoutBackoff, probes), (.acceptSuperseded, superseded), (.succeedByIndex, otherTerm),
        (.joinTheDead, silent), (.sendEarlyToWitness, early), (.allowWitnessMajority, uncovered),
        (.believeUnasked, unasked), (.proposeTooEarly, tooEarly), (.raiseVersionEarly, raisedEarly),
        (.readHalted, halted), (.forgetCrashes, crashed), (.forwardFromAnywhere, hasty),
        (.tellForwarderLater, told), (.forwardTruncated, LostLeadershipTests.survivesTruncation),
        (.forwardCovered, LostLeadershipTests.staysUnknownUnderSnapshot),
        (.countPause, LogTimeTests.skipsPause), (.continueOtherTerm, LogTimeTests.ignoresOtherTerm),
        (.timerWithoutBrake, TimerTests.slowsDown), (.countOutage, LogTimeTests.skipsOutage),
        (.answerBeforeCatchUp, FirstCatchUpTests.refusesAtFirst),
        (.countOlderRequest, FollowerReadTests.rejectsOlderTerm),
        (.moveUnchecked, { try !AdvertisedAddressTests.isRecorded(despite: .otherDirectory, options: $0) }),
    ]

    static let writeLockRules: [(Mutation, @Sendable (RaftOptions) throws -> Bool)] = [
        (.admitWhileLocked, WriteLockTests.holdsCommands),
        (.admitForwardedWhileLocked, WriteLockTests.holdsForwardedCommands),
        (.grantBeforeApplied, WriteLockTests.waitsForEarlierCommands),
        (.grantUnconfirmed, WriteLockTests.confirmsLeadership), (.grantOutOfOrder, WriteLockTests.grantsInOrder),
        (.starveHeldCommands, WriteLockTests.admitsBetweenHolders), (.keepIdleHolder, WriteLockTests.expiresIdleHolder),
        (.admitPrivileged, WriteLockTests.rejectsPrivilegedCommands),
        (.confirmByEarlierRound, WriteLockTests.confirmsEachArrival),
    ]

    @Test(
        "A rule holds unbroken (C9, C10, C11, C12, K3, K4, L3, L11, L13, M7, N6, P5, Q1, R9, W2, W3, W9, W10, X1, X4)",
        arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position].0, Self.rules[position].1) }

    @Test("A rule of the write lock holds unbroken (P11)", arguments: writeLockRules.indices)
    func writeLock(at position: Int) throws {
        try check(Self.writeLockRules[position].0, Self.writeLockRules[position].1)
    }

    static let rejectionRules: [(Mutation, @Sendable (RaftOptions) throws -> Bool)] = [
        (.appendRejectedDuplicate, ForwardedCommandsTests.ignoresRejectedDuplicate),
        (.appendForwardedOfOtherTerm, ForwardedCommandsTests.ignoresOtherTerm),
        (.rejectSentToEarlierLeader, ForwardingTests.staysUnknownAfterFailover),
    ]

    @Test("A forwarded command that is reported as rejected is never applied (W8)", arguments: rejectionRules.indices)
    func rejection(at position: Int) throws {
        try check(Self.rejectionRules[position].0, Self.rejectionRules[position].1)
    }

    private func check(_ rule: Mutation, _ holds: (RaftOptions) throws -> Bool) throws {
        #expect(try holds(RaftOptions()))
        guard Mutation.hasSwitches else { return }
        var options = RaftOptions()
        options.mutation = rule
        #expect(try !holds(options), "the test does not find the mutation \(rule)")
    }

    /// L11: if a later write has finished, an earlier one may still be under way.
    static func completions(_ options: RaftOptions) throws -> Bool {
        var follower = try TestEngine(options: options)
        follower.receive(follower.heartbeat(2))
        follower.persist()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2], sequence: 1))
        follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2], sequence: 2))
        follower.persist(at: 1)
        return follower.engine.log.flushed == 1
    }

    /// L13: a node never skips an entry of an unknown kind.
    static func unknownKind(_ options: RaftOptions) throws -> Bool {
        var follower = try TestEngine(options: options)
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(EntryKind(rawValue: 77), term: 2, payload: [])
        follower.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, stream: 1, sequence: 1, previous: TestEngine.id(1, 1), leaderCommit: 2,
                    entries: builder.finish())))
        return follower.engine.hasFailed && follower.engine.log.last.index == 1
    }

    /// L3: a peer that has lost acknowledged entries no longer counts for a commit.
    static func suspect(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine(log: [1], options: options)
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(3, by: 2), from: 2)
        leader.receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: 2, stream: leader.progress(of: 2).stream, round: 1, hasMatch: false, accepted: 0,
                    matched: 0)))
        leader.propose([[1]])
        leader.persist()
        leader.receive(leader.matched(4, by: 2), from: 2)
        return leader.engine.commitIndex == 3
    }

    /// Q1: a leader refuses a change after which the voters that answer would be no majority.
    static func silent(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(options: options)
        leader.beat([2], times: 40)
        let refused = leader.change(.remove(2)).outcomes.first?.failure?.contains("do not answer") == true
        return refused && !leader.engine.membership.isJoint
    }

    /// N6: a removal message without a question before it removes no node.
    static func unasked(_ options: RaftOptions) throws -> Bool {
        var node = try TestEngine(3, options: options)
        node.receive(.removed(Removed(configuration: TestEngine.id(9, 1))))
        return !node.engine.isRemoved
    }

    /// X4: a leader sends a witness only entries that it has written to its own disk.
    static func early(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(1, WitnessTests.three, options: options)
        leader.settle([2, 3])
        let effects = leader.propose([[1]]).effects + leader.acknowledge(2)
        let isEarly = effects.appends(to: 3).contains { !$0.entries.isEmpty }
        return !isEarly && leader.persist().appends(to: 3).contains { !$0.entries.isEmpty }
    }

    /// X1: witnesses never become a majority of the voters.
    static func uncovered(_ options: RaftOptions) throws -> Bool {
        let membership = WitnessTests.membership([1, 2, 3, 4, 5], witnesses: [4, 5])
        var leader = try TestEngine.leader(1, membership, with: [2, 3], options: options)
        leader.beat([2, 3, 4, 5])
        leader.change(.remove(2), .remove(3))
        return !leader.engine.membership.isJoint
    }

    /// C9: a command waits until the cluster uses the version that it needs.
    static func tooEarly(_ options: RaftOptions) throws -> Bool {
        let bench = try DriverBench(options: options)
        bench.lead()
        let proposal = CallbackProposal<Int>(payload: [1], traits: CommandTraits(version: 2)) {
            [proposals = bench.proposals] in
            proposals.append($0.map(\.output))
        }
        bench.driver.mailbox.post(proposal: proposal)
        bench.settle()
        return bench.proposals.errors.map(\.code) == [.notSupported]
    }

    /// C10: the version stays until every member has reported that it knows a higher one.
    static func raisedEarly(_ options: RaftOptions) throws -> Bool {
        var leader = try VersionsTests.leader(met: [2], options: options)
        leader.beat([2, 3], times: 3)
        return leader.engine.membership.machineVersion == 1
    }

    /// P5: a peer that never answers is probed less and less often.
    static func probes(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine(options: options)
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        var count = 0
        for _ in 0..<200 {
            let effects = leader.deadline()
            count += effects.appends(to: 3).count
            for beat in effects.heartbeats(to: 2) {
                let last = leader.engine.log.last.index
                leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, stream: beat.stream, round: beat.round, hasMatch: true, accepted: last,
                            matched: last)))
            }
        }
        return leader.engine.role == .leader && (1..<20).contains(count)
    }

    /// C11: a state machine that has halted answers no read.
    static func halted(_ options: RaftOptions) throws -> Bool {
        let reads = DriverBench.Outcomes<ListMachine>()
        let applier = Applier(
            ListMachine(isInline: true),
            in: ApplierContext(
                queue: ManualQueue(), isInline: true, storage: CountingStorage(), options: EngineOptions(options),
                report: { _ in }))
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(.command, term: 1, payload: [254])
        applier.submit(.apply(through: 1, entries: [builder.finish()], waiters: WaiterQueue()))
        applier.submit(.read(CallbackRead<ListMachine> { reads.append($0) }, .round))
        applier.run()
        return reads.results.isEmpty
    }

    /// C12: the state machine halts before an entry at which three processes have crashed.
    static func crashed(_ options: RaftOptions) throws -> Bool {
        let bench = SessionBench(Adder(), options: options, crashes: .crashed(at: .applying(1)))
        _ = try bench.propose(1, nil)
        return bench.failures.count == 1
    }

    /// M7: an earlier incarnation of a member gets no vote.
    static func superseded(_ options: RaftOptions) throws -> Bool {
        var voter = try TestEngine(options: options)
        let earlier = Member(id: 2, incarnation: 101)
        let request = Message.voteRequest(
            VoteRequest(term: 9, round: 1, isPreVote: false, last: TestEngine.id(9, 8)))
        voter.step(.received(Envelope(from: earlier, to: voter.engine.member, message: request)))
        return voter.engine.term == 1
    }

    /// W9: a witness forwards no commands, because it never applies them.
    static func hasty(_ options: RaftOptions) throws -> Bool {
        let witness = try TestEngine(3, WitnessTests.three, options: options)
        return !witness.engine.appliesSoon
    }

    /// W10: a member learns at once that its forwarded command is committed.
    static func told(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine.leader(options: options)
        leader.settle([2, 3])
        leader.appendForwarded(by: 3)
        leader.persist()
        return leader.receive(leader.matched(3, by: 3), from: 3).heartbeats(to: 3).map(\.leaderCommit) == [3]
    }

    /// W3: a proposal does not succeed with another leader's entry at its index.
    static func otherTerm(_ options: RaftOptions) throws -> Bool {
        let outcomes = DriverBench.Outcomes<Int>()
        let applier = Applier(
            ListMachine(isInline: true),
            in: ApplierContext(
                queue: ManualQueue(), isInline: true, storage: CountingStorage(), options: EngineOptions(options),
                report: { _ in }))
        let waiter = Waiter(
            id: LogID(term: 1, index: 1),
            proposal: CallbackProposal<Int>(payload: [1]) { outcomes.append($0.map(\.output)) })
        applier.submit(.apply(through: 1, entries: [LogTests.batch([2])], waiters: WaiterQueue([waiter])))
        applier.run()
        return outcomes.values.isEmpty && outcomes.errors.count == 1
    }
}
#endif
