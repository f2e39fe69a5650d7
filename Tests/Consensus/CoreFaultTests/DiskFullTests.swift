@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule D4: the engine of a node whose disk is full.
@Suite("Full disks")
struct DiskFullTests {
    /// Returns a follower in term 2 that has entry 2 only in memory, because its disk is full.
    private func fullFollower() throws -> TestEngine {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2]))
        follower.rejectWrite()
        return follower
    }

    /// Returns a leader of term 2 whose disk refuses command 3. All nodes have its no-op.
    private func fullLeader(_ peersLackSpace: [UInt64] = []) throws -> (leader: TestEngine, effects: Effects) {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        for peer: UInt64 in [2, 3] { leader.receive(leader.matched(2, by: peer), from: peer) }
        leader.step(.applied(through: 2))
        leader.propose([[1]])
        for peer in peersLackSpace { leader.full(2, at: peer) }
        let effects = leader.rejectWrite()
        return (leader, effects)
    }

    // MARK: Followers

    @Test("A follower with a full disk reports at once what it has stored, and that it has no space (D4, L10)")
    func refuses() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        #expect(follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2])).appendReplies.isEmpty)
        let replies = follower.rejectWrite().appendReplies
        #expect(replies.map(\.outcome) == [.matched(1)] && replies.map(\.isDiskFull) == [true])
        #expect(follower.receive(follower.heartbeat(2)).heartbeatReplies.map(\.isDiskFull) == [true])
    }

    @Test("A follower with a full disk writes no more entries, and answers every request at once (D4)")
    func takesNothing() throws {
        var follower = try fullFollower()
        let effects = follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2, 2], commit: 4, sequence: 2))
        #expect(effects.writes.isEmpty && effects.matches == [1] && follower.engine.log.last.index == 2)
        #expect(effects.applies == [1], "entry 2 is committed, and not on this disk (C6)")
    }

    @Test("A node with a full disk still writes its vote, and then sends it (D4, V1)")
    func votes() throws {
        var follower = try fullFollower()
        follower.pass(milliseconds: 1000)
        #expect(follower.receive(follower.voteRequest(3), from: 3).writes.map(\.hardState?.term) == [3, 3])
        #expect(follower.persist().voteReplies.map(\.isGranted) == [true])
        #expect(follower.engine.log.flushed == 1)
    }

    @Test("A no-op is written into the reserve, together with the refused entries before it (D4)")
    func noOp() throws {
        var follower = try fullFollower()
        var builder = EntryBatchBuilder(firstIndex: 3)
        builder.append(.noOp, term: 3, payload: [])
        TestEngine.append(3, to: &builder)
        let request = AppendEntries(
            term: 3, attempt: 1, sequence: 1, previous: TestEngine.id(2, 2), leaderCommit: 0, entries: builder.finish())
        let writes = follower.receive(.appendEntries(request), from: 3).writes.filter { !$0.entries.isEmpty }
        #expect(writes.map(\.truncateAfter) == [1])
        #expect(writes.first?.entries.firstIndex == 2 && writes.first?.entries.lastIndex == 3)
        let replies = follower.persist().appendReplies
        #expect(replies.last?.outcome == .matched(3) && replies.last?.isDiskFull == true)
    }

    @Test("A pulse is not written into the reserve, and brings no command with it (D4, H5)")
    func pulse() throws {
        var follower = try fullFollower()
        var builder = EntryBatchBuilder(firstIndex: 3)
        TestEngine.append(3, to: &builder)
        builder.append(.pulse, term: 3, payload: [])
        let request = AppendEntries(
            term: 3, attempt: 1, sequence: 1, previous: TestEngine.id(2, 2), leaderCommit: 0, entries: builder.finish())
        follower.receive(.appendEntries(request), from: 3)
        #expect(follower.engine.log.last.index == 2)
        #expect(!request.entries.mayUseReserve)
    }

    @Test("A full disk is probed less and less often, at least every 10 s (D4)")
    func backsOff() throws {
        var follower = try fullFollower()
        var waits: [UInt64] = []
        for _ in 0..<9 {
            waits.append(follower.untilProbed())
            #expect(follower.step(.diskProbed(hasSpace: false)).isEmpty)
        }
        #expect(zip(waits, waits.dropFirst()).allSatisfy { $0 <= $1 } && waits.last == 10_000)
        #expect(waits.first == follower.engine.options.electionTimeout.upperBound / 1_000_000)
    }

    @Test("When the disk has space again, the refused entries are written, and the node serves without a restart (D4)")
    func resumes() throws {
        var follower = try fullFollower()
        _ = follower.untilProbed()
        let writes = follower.step(.diskProbed(hasSpace: true)).writes
        #expect(writes.map(\.truncateAfter) == [1] && writes.map(\.entries.lastIndex) == [2])
        #expect(follower.engine.logSpace.isFull, "the disk is full until a write has succeeded")
        let events = follower.persist().events
        #expect(events.contains(.diskFreed) && !follower.engine.logSpace.isFull && follower.engine.log.flushed == 2)
        follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2]))
        let replies = follower.persist().appendReplies
        #expect(replies.map(\.outcome) == [.matched(3)] && replies.map(\.isDiskFull) == [false])
    }

    @Test("A node with a full disk removes what its snapshot covers, takes another one, and asks for space again (D14)")
    func shortens() throws {
        func snapshot(at index: LogIndex) -> Snapshot {
            Snapshot(
                last: TestEngine.id(index, 1), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three), size: 12)
        }
        var follower = try TestEngine(log: [1, 1, 1], commit: 4)
        follower.engine.snapshots.newest = snapshot(at: 3)
        follower.receive(follower.append(1, after: TestEngine.id(4, 1), [1]))
        #expect(follower.rejectWrite().writes.map(\.purgeThrough) == [TestEngine.id(3, 1)])
        let taking = try #require(follower.engine.snapshots.taking)
        #expect(taking.last == TestEngine.id(4, 1))
        let first = follower.untilProbed()
        follower.step(.diskProbed(hasSpace: false))
        #expect(follower.untilProbed() > first)
        follower.step(.diskProbed(hasSpace: false))
        let effects = follower.step(.snapshotTaken(taking.order, .taken(snapshot(at: 4))))
        #expect(effects.writes.map(\.purgeThrough) == [TestEngine.id(4, 1)])
        #expect(follower.untilProbed() == first)
    }

    @Test("A node with a full disk tries a snapshot again that has failed (D14)")
    func snapshotAgain() throws {
        var follower = try TestEngine(log: [1, 1, 1], commit: 4)
        follower.receive(follower.append(1, after: TestEngine.id(4, 1), [1]))
        follower.rejectWrite()
        let taking = try #require(follower.engine.snapshots.taking)
        follower.step(.snapshotTaken(taking.order, .failed("no space")))
        #expect(follower.engine.snapshots.taking == nil)
        _ = follower.untilProbed()
        #expect(follower.engine.snapshots.taking?.last == taking.last)
    }

    @Test("A disk that refuses a write after a successful probe is probed again (D4)")
    func refusesAgain() throws {
        var follower = try fullFollower()
        let first = follower.untilProbed()
        follower.step(.diskProbed(hasSpace: true))
        follower.rejectWrite()
        #expect(follower.engine.logSpace.isFull && follower.untilProbed() > first)
        follower.step(.diskProbed(hasSpace: true))
        follower.persist()
        #expect(!follower.engine.logSpace.isFull && follower.engine.log.flushed == 2)
    }

    @Test("A node with a full disk accepts no leadership transfer, and campaigns with the lowest priority (D4)")
    func campaigns() throws {
        var follower = try fullFollower()
        let request = TimeoutNow(term: 2, last: follower.engine.log.last)
        #expect(follower.receive(.timeoutNow(request)).writes.isEmpty && follower.engine.role == .follower)
        let range = follower.engine.options.electionTimeout
        follower.receive(follower.heartbeat(2))
        #expect(follower.engine.times.election - follower.now >= range.lowerBound + range.upperBound)
    }

    // MARK: Leaders

    @Test("A leader with a full disk refuses proposals and names itself, but still answers reads (D4)")
    func refusesProposals() throws {
        var (leader, effects) = try fullLeader([2, 3])
        #expect(effects.timeoutNows.isEmpty && leader.engine.role == .leader)
        let proposal = leader.propose([[2]])
        effects = proposal.effects
        #expect(proposal.rejection == .logFull && effects.writes.isEmpty)
        #expect(ClusterSpace.fullDisks(leader.engine) == [1, 2, 3])
        leader.step(.readRequested(ReadID(rawValue: 1)))
        var answered: [ReadID] = []
        for _ in 0..<10 where answered.isEmpty {
            leader.deadline()
            answered = leader.beat(2, isDiskFull: true).readies
        }
        #expect(answered.map(\.rawValue) == [1])
    }

    @Test("A leader with a full disk transfers leadership only to a node that has space and the whole log (D4)")
    func transfersLeadership() throws {
        var (leader, effects) = try fullLeader()
        #expect(effects.timeoutNows.isEmpty, "no other node has entry 3 yet")
        leader.beat(2)
        leader.receive(leader.matched(3, by: 2), from: 2)
        // At the next heartbeat.
        for _ in 0..<5 where effects.successors.isEmpty { effects = leader.deadline() }
        #expect(effects.successors == [2])
        #expect(leader.writes.isEmpty, "the transfer needs no write")
    }

    @Test("A leader with a full disk keeps leadership if the other nodes could not commit without it (D4)")
    func stays() throws {
        var (leader, _) = try fullLeader([3])
        #expect(leader.receive(leader.matched(3, by: 2), from: 2).timeoutNows.isEmpty)
        leader.deadline()
        #expect(leader.beat(2).timeoutNows.isEmpty && leader.engine.leaderTransfer == nil)
        leader.beat(3)
        leader.receive(leader.matched(3, by: 3), from: 3)
        for _ in 0..<5 where leader.engine.leaderTransfer == nil { leader.deadline() }
        #expect(leader.engine.leaderTransfer?.target.id == 2, "now the others can commit without it")
    }

    @Test("Leadership is never transferred to a node with a full disk, even on request (D4)")
    func transferRejected() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(2, by: 3), from: 3)
        leader.full(2, at: 2)
        let effects = leader.transfer(to: 2)
        #expect(effects.timeoutNows.isEmpty)
        #expect(effects.outcomes == [.failed("node 2 has no space for entries")])
        #expect(leader.transfer(to: nil, call: 2).messages.map(\.to.id) == [3])
    }

    @Test(
        "A successor whose disk fills up before it has all there is does not become one (D4)", arguments: [false, true])
    func successorFillsUp(_ givesUp: Bool) throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        for peer in [2, 3] as [UInt64] { leader.receive(leader.matched(2, by: peer), from: peer) }
        leader.propose([[1]])
        leader.persist()
        // Both peers have the same entries, so the leader chooses the one with the lower id.
        leader.transfer(to: givesUp ? nil : 2, givesUp: givesUp)
        #expect(leader.engine.leaderTransfer?.target.id == 2)
        let effects = leader.full(2, at: 2) + leader.receive(leader.matched(3, by: 3), from: 3)
        #expect(effects.successors == (givesUp ? [3] : []))
        #expect(
            effects.outcomes
                == (givesUp ? [] : [.failed("node 2 has no space for entries")]))
        #expect(leader.engine.role == .leader && (leader.engine.leaderTransfer != nil) == givesUp)
    }

    @Test("A peer with a full disk is probed rarely, and gets all entries as soon as it has space (D4, P5)")
    func backsOffFromPeer() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(2, by: 2), from: 2)
        leader.receive(leader.matched(2, by: 3), from: 3)
        leader.propose([[1]])
        leader.full(2, at: 3)
        var requests = 0
        for _ in 0..<1000 {
            requests += leader.propose([[1]]).effects.appends(to: 3).count
            leader.persist()
            leader.receive(leader.matched(leader.engine.log.last.index, by: 2), from: 2)
            requests += leader.deadline().appends(to: 3).count
            leader.beat(3, isDiskFull: true)
        }
        #expect(leader.engine.role == .leader && requests > 0 && requests < 10)
        #expect(leader.engine.commitIndex == leader.engine.log.last.index, "the others still commit")
        #expect(leader.beat(3).appends(to: 3).first?.entries.isEmpty == false)
        #expect(!leader.progress(of: 3).isDiskFull)
    }

    @Test("A new leader does not start from the first entry for a peer whose disk was full (D4)")
    func fullBeforeFirstMatch() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead(with: [2, 3])
        leader.beat(3, isDiskFull: true)
        // The first probe carried the no-op, so the next one builds on it.
        let noOp = leader.engine.log.last
        #expect(leader.beat(3).appends(to: 3).map(\.previous) == [noOp])
    }

    @Test("A leader refuses proposals if too many peers have full disks (D4)")
    func noQuorum() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.full(2, at: 2)
        #expect(leader.propose([[1]]).rejection == nil)
        leader.full(2, at: 3)
        #expect(leader.propose([[1]]).rejection == .logFull)
        #expect(ClusterSpace.fullDisks(leader.engine) == [2, 3])
    }

    @Test("Proposals whose entries a full disk refused end as unknown, and the leader keeps leading (D4, W1)")
    func unknown() throws {
        var (leader, _) = try fullLeader([2, 3])
        var abandons = false
        for _ in 0..<100 where !abandons {
            abandons = leader.deadline().abandons
            for peer: UInt64 in [2, 3] { leader.beat(peer, isDiskFull: true) }
        }
        #expect(abandons && leader.engine.role == .leader)
        #expect(leader.engine.log.last.index == 3, "a leader keeps its entries")
    }

    @Test("A configuration is written into the reserve, together with the refused entries before it (D4)")
    func configuration() throws {
        var (leader, _) = try fullLeader([2, 3])
        let writes = leader.change(.add(4, addresses: ["memory:4"], as: .learner)).writes
        #expect(writes.map(\.truncateAfter) == [2] && writes.map(\.entries.count) == [2])
        leader.persist()
        #expect(leader.engine.log.flushed == 4 && leader.engine.logSpace.isFull)
    }
}
