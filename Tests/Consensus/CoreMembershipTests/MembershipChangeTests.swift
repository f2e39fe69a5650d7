@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules M1 to M5, M7 and M8: the steps of a membership change on a leader.
@Suite("Changing the membership")
struct MembershipChangeTests {
    @Test(
        "A change waits until an entry of the leader's own term is committed (M1)",
        arguments: [0, 1] as [LogIndex])
    func ownTermFirst(commit: LogIndex) throws {
        var leader = try TestEngine(commit: commit)
        leader.lead()
        leader.change(.remove(3))
        leader.beat([2, 3])
        #expect(leader.engine.log.last.index == 2 && !leader.engine.membership.isJoint)
        leader.acknowledge(2)
        #expect(leader.engine.log.last.index == 3 && leader.engine.membership.isJoint)
    }

    @Test("A new leader makes its quorum depend only on a voter that has replied (Q1)", arguments: [true, false])
    func unheardVoter(replies: Bool) throws {
        var leader = try TestEngine.leader(with: [2])
        #expect(leader.change(.remove(2)).outcomes.isEmpty)
        #expect(!leader.engine.membership.isJoint)
        let failure = leader.beat(replies ? [2, 3] : [2], times: replies ? 2 : 40).outcomes.first?.failure
        #expect(leader.engine.membership.isJoint == replies)
        #expect((failure?.contains("do not answer") == true) == !replies)
    }

    @Test("While one change is under way, another is refused (M1)")
    func oneAtATime() throws {
        var leader = try TestEngine.leader()
        leader.change(.remove(3))
        var done: [CallOutcome] = []
        for _ in 0..<2 {
            #expect(done.isEmpty)
            let last = leader.engine.log.last
            let refused = leader.change(.setAddresses(2, ["memory:9"]), call: 2)
            #expect(refused.outcomes.first?.failure?.contains("in progress") == true && refused.outcomes.count == 1)
            #expect(leader.engine.log.last == last && leader.engine.configurations.all.count == 2)
            leader.persist()
            done += leader.acknowledge(2).outcomes
        }
        #expect(done.first?.membership?.voters == [1, 2] && leader.engine.configurations.all.count == 1)
        #expect(leader.change(.setAddresses(2, ["memory:9"]), call: 2).outcomes.isEmpty)
    }

    @Test("A change that expects another configuration is refused before a new node is asked")
    func comparedFirst() throws {
        var leader = try TestEngine.leader()
        let other = LogID(term: 9, index: 9)
        let effects = leader.change(TestEngine.added(4), expected: other, asks: true)
        #expect(effects.outcomes.first?.failure?.contains("from entry \(leader.engine.effective.id), not from") == true)
        #expect(leader.engine.change == nil && leader.engine.nonMemberPeers.isEmpty)
        let right = leader.change(TestEngine.added(4), expected: leader.engine.effective.id, asks: true)
        #expect(right.outcomes.isEmpty && leader.engine.change != nil)
    }

    @Test("A configuration is in effect as soon as it is appended, until its entry is truncated (M2)")
    func undone() throws {
        var follower = try TestEngine()
        let joint = TestEngine.membership([1, 2, 4], old: [1, 2, 3])
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), configurations: [joint]), from: 2)
        #expect(follower.engine.membership == joint && follower.engine.quorum == joint.quorum)
        let effects = follower.receive(follower.append(3, after: TestEngine.id(1, 1), [3]), from: 3)
        #expect(follower.engine.membership == TestEngine.three && follower.engine.configurations.all.count == 2)
        #expect(follower.engine.quorum == TestEngine.three.quorum)
        #expect(effects.orders.contains { if case .membershipChanged = $0 { true } else { false } })
    }

    @Test("Every leader completes a joint configuration that it finds, once both halves have committed it (M3)")
    func finishes() throws {
        let joint = TestEngine.membership([1, 4, 5], old: [1, 2, 3])
        var leader = try TestEngine(1, TestEngine.three, joint)
        leader.lead(with: [2, 4])
        for peer in [2, 3] as [UInt64] { leader.acknowledge(peer) }
        leader.beat([2, 3, 4, 5])
        #expect(leader.engine.commitIndex == 0 && leader.engine.membership == joint)
        leader.acknowledge(5)
        #expect(leader.engine.commitIndex == 3 && leader.engine.log.last.index == 4)
        #expect(leader.engine.membership.voters == [1, 4, 5] && !leader.engine.membership.isJoint)
        leader.settle([4])
        #expect(leader.engine.commitIndex == 4)
    }

    @Test("A call returns when the requested configuration is committed, and not before (M3)")
    func returnsAtTheEnd() throws {
        var leader = try TestEngine.leader()
        var seen: [Bool] = []
        var outcomes = leader.change(.remove(3)).outcomes
        for _ in 0..<2 {
            outcomes += leader.persist().outcomes
            seen.append(leader.engine.membership.isJoint)
            outcomes += leader.acknowledge(2).outcomes
            seen.append(outcomes.isEmpty)
        }
        #expect(seen == [true, true, false, false])
        #expect(outcomes == [.changed(leader.engine.committed)] && leader.engine.change == nil)
    }

    @Test("A leader that is not in the new configuration does not count itself, from the append on (M4)")
    func countsItselfNot() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        leader.change(.remove(1))
        leader.persist()
        // The new half has only nodes 2 and 3, so it needs both.
        leader.acknowledge(2)
        leader.acknowledge(3)
        leader.persist()
        #expect(leader.engine.ownSlot == nil && leader.engine.quorum == Quorum(incoming: [0, 1]))
        leader.acknowledge(2)
        #expect(leader.engine.committed.membership.isJoint)
        leader.acknowledge(3)
        #expect(!leader.engine.committed.membership.isJoint)
    }

    @Test("A leader that its configuration omits transfers leadership to a voter with the whole log (M4)")
    func transfersLeadership() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        leader.change(.remove(1))
        let effects = leader.settle([2, 3])
        #expect(effects.outcomes.first?.membership?.voters == [2, 3])
        #expect(leader.engine.isRemoved)
        #expect(effects.timeoutNows == [TimeoutNow(term: 2, last: leader.engine.log.last)])
        leader.receive(
            .heartbeatReply(
                HeartbeatReply(term: 3, attempt: 0, round: 9, hasMatch: false, accepted: 0, matched: 0)), from: 3)
        #expect(leader.engine.role == .follower && leader.engine.leaderTransfer == nil && !leader.engine.mayCampaign)
    }

    @Test("A removed leader repeats messages that may have been lost, and steps down even without a successor (M4, T1)")
    func stepsDown() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        leader.change(.remove(1))
        leader.settle([2, 3])
        #expect(leader.beat([2, 3]).timeoutNows.count == 1)
        leader.beat([2, 3], times: 10)
        #expect(leader.engine.role == .follower && leader.engine.nextDeadline > leader.now)
        for _ in 0..<20 { #expect(leader.deadline().voteRequests.isEmpty) }
    }

    @Test("A leader that becomes a learner transfers leadership too (M4)")
    func demotesItself() throws {
        var leader = try TestEngine.leader(with: [2, 3])
        leader.change(.demote(1))
        let effects = leader.settle([2, 3])
        #expect(effects.outcomes.first?.membership?.kind(of: 1) == .learner)
        #expect(effects.timeoutNows.count == 1 && !leader.engine.isRemoved && !leader.engine.mayCampaign)
        leader.beat([2, 3], times: 10)
        #expect(leader.engine.role == .follower)
    }

    /// Returns a leader whose demotion was committed during a requested transfer to node 3, which does not catch up.
    private func demotedDuringTransfer() throws -> TestEngine {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3, 4]), with: [2, 4])
        leader.change(.demote(1))
        leader.transfer(to: 3)
        leader.settle([2, 4])
        try #require(leader.engine.committed.membership.kind(of: 1) == .learner)
        return leader
    }

    @Test("A demoted leader also steps down when a transfer that a caller requested times out (M4)")
    func requestedTransferTimesOut() throws {
        var leader = try demotedDuringTransfer()
        let effects = leader.beat([2, 3, 4], times: 40)
        #expect(effects.outcomes == [.failed("node 3 did not catch up in time: this node steps down")])
        #expect(effects.timeoutNows.isEmpty)
        #expect(leader.engine.role == .follower)
    }

    @Test("A demoted leader steps down when the target that a caller chose halts (M4)")
    func requestedTargetHalts() throws {
        var leader = try demotedDuringTransfer()
        let reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 3).attempt, round: leader.engine.reads.round, hasMatch: true,
            accepted: 0, matched: 0, faults: .halted)
        leader.receive(.heartbeatReply(reply), from: 3)
        leader.acknowledge(2)
        #expect(leader.engine.role == .follower)
    }

    @Test("A leader does not wait for a successor that shuts down after TimeoutNow (T1, M4)", arguments: [true, false])
    func successorStops(isDemoted: Bool) throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1, 2, 3, 4]), with: [2, 3, 4])
        if isDemoted {
            leader.change(.demote(1))
        } else {
            leader.transfer(to: 2)
        }
        leader.settle([2, 3, 4])
        try #require(leader.engine.leaderTransfer?.target.id == 2)
        try #require(leader.engine.leaderTransfer?.blocksProposals == true)
        let last = leader.engine.log.last.index
        var reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 2).attempt, round: leader.engine.reads.round, hasMatch: true,
            accepted: last, matched: last)
        reply.fitness.isStopping = true
        leader.receive(.heartbeatReply(reply), from: 2)
        #expect(leader.engine.leaderTransfer?.target.id == (isDemoted ? 3 : nil))
        #expect(leader.engine.role == .leader)
    }

    @Test("The last voter cannot be removed (M5)")
    func lastVoter() throws {
        var leader = try TestEngine.leader(1, TestEngine.membership([1]), with: [])
        let last = leader.engine.log.last
        let refused = leader.change(.remove(1))
        #expect(refused.outcomes == [.failed("no voter would be left: a configuration needs at least one")])
        #expect(leader.engine.log.last == last && leader.engine.change == nil)
    }

    @Test("A change of addresses keeps the role of the member, and needs no joint configuration (M8)")
    func addresses() throws {
        var leader = try TestEngine.leader()
        leader.change(.setAddresses(2, ["memory:two"]))
        #expect(!leader.engine.membership.isJoint)
        let done = leader.settle([2])
        #expect(done.outcomes.first?.membership?.members[1].addresses == ["memory:two"])
        #expect(leader.engine.membership.voters == [1, 2, 3] && leader.engine.configurations.all.count == 1)
    }

    @Test("A change is refused if the configuration in effect is not the one that the caller expects (M1)")
    func compareAndSet() throws {
        var leader = try TestEngine.leader()
        let seen = leader.engine.effective.id
        let refused = leader.change(.remove(3), expected: TestEngine.id(9, 9))
        #expect(refused.outcomes.first?.failure?.contains("not from entry 9@9") == true)
        #expect(!leader.engine.membership.isJoint && leader.engine.change == nil)
        leader.change(.remove(3), expected: seen)
        leader.settle([2])
        #expect(leader.engine.membership.voters == [1, 2])
        #expect(leader.change(.remove(2), expected: seen).outcomes.first?.failure != nil)
    }

    @Test("A follower refuses changes, and names the leader")
    func followers() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2), from: 2)
        #expect(follower.change(.remove(3)).outcomes == [.rejected(.notLeader(TestEngine.member(2)))])
    }

    @Test("If leadership is lost, a change is refused, or unknown if its entry was appended (M3)")
    func lostLeadership() throws {
        var leader = try TestEngine.leader()
        leader.change(TestEngine.added(4), asks: true)
        let rejected = leader.receive(leader.heartbeat(3), from: 2)
        #expect(rejected.outcomes == [.rejected(.notLeader(nil))])
        leader = try TestEngine.leader()
        leader.change(.remove(3))
        let unknown = leader.receive(leader.heartbeat(3), from: 2)
        #expect(unknown.outcomes.count == 1 && unknown.outcomes[0].unknown?.contains("next leader completes") == true)
        // The entry of the change is truncated, and the former configuration is in effect.
        leader.receive(leader.append(3, after: TestEngine.id(2, 2), [3], commit: 3), from: 2)
        #expect(leader.engine.membership == TestEngine.three && leader.engine.change == nil)
    }

    @Test("On a fenced node, a change is refused, or unknown if its entry was appended (M3)", arguments: [true, false])
    func fenced(hasAppended: Bool) throws {
        var leader = try TestEngine.leader()
        leader.change(hasAppended ? .remove(3) : TestEngine.added(4), asks: true)
        let ended = leader.stopItself()
        #expect(ended.outcomes.count == 1 && (ended.outcomes[0] == .rejected(.fenced)) == !hasAppended)
        #expect(leader.change(.remove(3), call: 2).outcomes == [.rejected(.fenced)])
    }

    // MARK: New members

    static func answer(_ engine: TestEngine, _ cluster: ClusterID? = nil) -> Message {
        .formationAnswer(FormationAnswer(nonce: engine.engine.change?.nonce ?? 0, cluster: cluster))
    }

    @Test("A new node is asked for its incarnation before anything is appended, and is first added as a learner (M7)")
    func asked() throws {
        var leader = try TestEngine.leader()
        let last = leader.engine.log.last
        let asked = leader.change(TestEngine.added(4), asks: true)
        #expect(asked.queries.count == 1 && asked.messages.first?.to == Member(id: 4, incarnation: .unknown))
        #expect(leader.engine.nonMemberPeers == [FormationMember(id: 4, addresses: ["memory:4"])])
        // The answer to another question is ignored.
        leader.receive(.formationAnswer(FormationAnswer(nonce: 1, cluster: nil)), from: 4)
        #expect(leader.engine.log.last == last)
        leader.receive(Self.answer(leader), from: 4)
        leader.receive(Self.answer(leader), from: 4)
        #expect(leader.engine.log.last.index == last.index.next && leader.engine.nonMemberPeers.isEmpty)
        #expect(leader.engine.membership.kind(of: 4) == .learner && leader.engine.membership.voters == [1, 2, 3])
        #expect(leader.engine.quorum == Quorum(incoming: [0, 1, 2]))
        let done = leader.settle([2, 4])
        #expect(done.outcomes.first?.membership?.voters == [1, 2, 3, 4])
        #expect(leader.engine.committed.membership.highestIncarnations.contains(TestEngine.member(4)))
    }

    @Test("A node of another cluster is refused, but not a former member of this cluster (M7)")
    func otherCluster() throws {
        var leader = try TestEngine.leader()
        let other = ClusterID(high: 1, low: 1)
        leader.change(TestEngine.added(4), asks: true)
        let refused = leader.receive(Self.answer(leader, other), from: 4)
        #expect(refused.outcomes == [.failed("node 4 already belongs to cluster \(other)")])
        leader.change(TestEngine.added(4), call: 2, asks: true)
        #expect(leader.receive(Self.answer(leader, TestEngine.cluster), from: 4).outcomes.isEmpty)
        #expect(leader.engine.membership.kind(of: 4) == .learner)
    }

    @Test("A new node that does not answer is asked again, and then refused without an appended entry")
    func silentNewcomer() throws {
        var leader = try TestEngine.leader()
        let last = leader.engine.log.last
        leader.change(TestEngine.added(4), asks: true)
        #expect(leader.beat([2, 3], times: 11).queries.count >= 1)
        let reconnected = leader.step(.connected(TestEngine.member(4)))
        #expect(reconnected.queries.count == 1)
        let ended = leader.beat([2, 3], times: 400)
        #expect(
            ended.outcomes == [.failed("node 4 does not answer at memory:4: start it there, and retry")])
        #expect(leader.engine.log.last == last && leader.engine.nonMemberPeers.isEmpty && leader.engine.role == .leader)
    }

    @Test("If a new node cannot be reached, the call fails after a second and names the reason")
    func unreachableNewcomer() throws {
        var leader = try TestEngine.leader()
        leader.change(TestEngine.added(4), asks: true)
        let asked = leader.engine.times.now
        leader.step(.unreachable(4, "no server listens there"))
        leader.step(.unreachable(3, "of no interest"))
        var ended: [CallOutcome] = []
        while ended.isEmpty { ended = leader.beat([2, 3]).outcomes }
        #expect(ended == [.failed("node 4 cannot be added: no server listens there")])
        #expect((1_000_000_000...1_100_000_000).contains(leader.engine.times.now - asked))
    }

    @Test("A change ends when its caller gives it up, but its appended steps are completed (M1, M3)")
    func givenUp() throws {
        var leader = try TestEngine.leader()
        func add(_ id: UInt64) -> Input {
            .changeRequested(CallID(rawValue: id), ChangeRequest([TestEngine.added(id)]))
        }
        leader.step(add(4))
        #expect(leader.step(add(5)).outcomes.first?.failure?.contains("in progress") == true)
        #expect(leader.step(.callGivenUp(CallID(rawValue: 5))).outcomes.isEmpty)
        #expect(leader.step(.callGivenUp(CallID(rawValue: 4))).outcomes == [.failed("the caller cancelled it")])
        leader.step(add(5))
        leader.receive(Self.answer(leader), from: 5)
        #expect(leader.engine.membership.kind(of: 5) == .learner)
        #expect(leader.step(.callGivenUp(CallID(rawValue: 5))).outcomes.isEmpty)
        #expect(leader.settle([2, 5]).outcomes.first?.membership?.voters == [1, 2, 3, 5])
    }

    @Test("A node that lost its disk joins as a new member after the old one is removed (M7, M10)")
    func nextIncarnation() throws {
        var leader = try TestEngine.leader()
        let next = Member(id: 3, incarnation: Incarnation(900))
        leader.step(
            .changeRequested(
                CallID(rawValue: 1),
                ChangeRequest([.remove(3), .add(3, addresses: ["memory:three"])], known: [next])))
        var seen: [[Member]] = []
        var done: [CallOutcome] = []
        for _ in 0..<12 {
            let members = leader.engine.membership.members.map(\.member)
            if seen.last != members { seen.append(members) }
            done += leader.persist().outcomes + leader.acknowledge(2).outcomes
            if let peer = leader.peer(3), peer.member == next, peer.matchIndex < leader.engine.log.last.index {
                leader.engine.peers[2].reportedFaults = []
                done +=
                    leader.step(
                        .received(
                            Envelope(
                                from: next, to: leader.engine.member,
                                message: leader.matched(leader.engine.log.last.index, by: 3)))
                    ).outcomes
            }
        }
        let one = TestEngine.member(1)
        let two = TestEngine.member(2)
        #expect(seen == [[one, two, TestEngine.member(3)], [one, two], [one, two, next]])
        #expect(done.first?.membership?.isVoter(next) == true && done.count == 1)
        #expect(
            leader.engine.progress.map(\.member) == [one, two, next], "the earlier incarnation is no longer a peer")
    }
}
