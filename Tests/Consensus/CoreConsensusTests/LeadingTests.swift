@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import TestHelpers
import Testing

/// Rules C1, C2, C6, C8, D6, P1–P5, P8 and W2, mostly on a leader.
@Suite("Leading")
struct LeadingTests {
    static func id(_ index: LogIndex, _ term: Term) -> LogID { LogID(term: term, index: index) }

    @Test("An entry of an earlier term is not committed by counting its copies (C1)")
    func figureEight() throws {
        // Figure 8: a majority has entry 2 of term 2, but it is committed only with an entry of term 4.
        var leader = try TestEngine(log: [2], term: 3)
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        #expect(leader.engine.commitIndex == 0)
        leader.receive(leader.matched(3, by: 2), from: 2)
        #expect(leader.engine.commitIndex == 3)
    }

    @Test(
        "A follower commits at most what the request proved to match (C2)",
        arguments: [(0, 3), (1, 4), (2, 5)] as [(Int, LogIndex)])
    func followerCommit(count: Int, expected: LogIndex) throws {
        // The follower's log continues with entries that the leader may not have.
        var follower = try TestEngine(log: [1, 1, 1, 1, 1])
        follower.receive(follower.append(2, after: Self.id(3, 1), [Term](repeating: 1, count: count), commit: 100))
        #expect(follower.engine.commitIndex == expected)
    }

    @Test("A request that does not match commits nothing, and a late one does not lower the commit index (C2)")
    func commitNeverFalls() throws {
        var follower = try TestEngine(log: [1, 1])
        follower.receive(follower.append(2, after: Self.id(3, 2), commit: 3))
        #expect(follower.engine.commitIndex == 0)
        follower.receive(follower.append(2, after: Self.id(3, 1), commit: 3))
        follower.receive(follower.append(2, after: Self.id(1, 1), commit: 1))
        #expect(follower.engine.commitIndex == 3)
    }

    @Test("A joint configuration commits with a majority of each half, without learners (C3)")
    func jointCommit() throws {
        var leader = try TestEngine(1, TestEngine.membership([1, 2, 3], old: [1, 4, 5], learners: [6]))
        leader.lead(with: [2, 4])
        for peer: UInt64 in [2, 3, 6] { leader.receive(leader.matched(2, by: peer), from: peer) }
        #expect(leader.engine.commitIndex == 0)
        leader.receive(leader.matched(2, by: 5), from: 5)
        #expect(leader.engine.commitIndex == 2)
    }

    @Test("A node applies only entries that are durable on its own disk, also as leader (C6)")
    func applyWaitsForDisk() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.propose([[1]])
        #expect(leader.receive(leader.matched(3, by: 2), from: 2).applies == [2])
        #expect(leader.receive(leader.matched(3, by: 3), from: 3).applies.isEmpty)
        #expect(leader.engine.commitIndex == 3)
        #expect(leader.persist().applies == [3])
    }

    @Test("Each write contains the commit index, and a restart applies entries up to it (C6)")
    func commitHint() throws {
        var follower = try TestEngine(log: [1])
        follower.receive(follower.append(2, after: Self.id(2, 1), [2], commit: 2))
        follower.persist()
        follower.receive(follower.append(2, after: Self.id(3, 2), [2], commit: 3))
        follower.persist()
        let hint = try #require(follower.durableState?.commitHint)
        #expect(hint >= 2)
        let restarted = try TestEngine(disk: follower.disk)
        #expect(restarted.engine.commitIndex == hint)
        #expect(restarted.engine.applySubmitted == restarted.engine.commitIndex)
    }

    @Test("A new leader answers no read before an entry of its term is committed (C8)")
    func readsWaitForTheTerm() throws {
        var leader = try TestEngine(log: [1, 1], commit: 3)
        leader.lead()
        leader.receive(LinearizableReadTests.confirmation(leader, 1))
        #expect(leader.step(.readRequested(ReadID(rawValue: 1))).heartbeats.isEmpty)
        leader.receive(leader.matched(3, by: 2), from: 2)
        #expect(leader.step(.readRequested(ReadID(rawValue: 2))).isEmpty)
        let effects = leader.receive(leader.matched(4, by: 2), from: 2)
        #expect(effects.applies == [4] && effects.readies.isEmpty)
        #expect(effects.heartbeats(to: 2).count == 1)
    }

    @Test("The log, its durable part, the commit index and the applied index advance independently (D6)")
    func marks() throws {
        var leader = try TestEngine()
        leader.lead(with: [2, 3])
        leader.propose([[1], [2]])
        #expect(leader.engine.log.last.index == 4 && leader.engine.log.flushed == 2)
        leader.receive(leader.matched(4, by: 2), from: 2)
        leader.receive(leader.matched(4, by: 3), from: 3)
        #expect(leader.engine.commitIndex == 4 && leader.engine.applySubmitted == 2)
        leader.persist()
        #expect(leader.engine.log.flushed == 4 && leader.engine.applySubmitted == 4)
        #expect(leader.engine.appliedIndex == 0)
        leader.step(.applied(through: 4))
        leader.step(.applied(through: 3))
        #expect(leader.engine.appliedIndex == 4)
    }

    @Test("A truncation lowers the last and the durable index at once (D6)")
    func truncationLowersMarks() throws {
        var follower = try TestEngine(log: [1, 1, 1])
        follower.receive(follower.append(2, after: Self.id(2, 1), [2]))
        #expect(follower.engine.log.last.index == 3 && follower.engine.log.flushed == 2)
    }

    @Test("The match index of a peer begins at 0, and rises only with successful replies (P1)")
    func matchIndex() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead()
        #expect(leader.progress(of: 2).matchIndex == 0)
        leader.receive(leader.conflict(Self.id(2, 1), by: 2), from: 2)
        #expect(leader.progress(of: 2).matchIndex == 0 && leader.progress(of: 2).nextIndex > 2)
        leader.receive(leader.matched(2, by: 2), from: 2)
        #expect(leader.progress(of: 2).matchIndex == 2)
        leader.receive(leader.matched(1, by: 2), from: 2)
        #expect(leader.progress(of: 2).matchIndex == 2)
    }

    @Test("The next index of a peer is always above its match index, whatever its hints say (P2)")
    func nextAboveMatch() throws {
        var leader = try TestEngine(log: [1, 1, 1])
        leader.lead()
        leader.receive(leader.matched(4, by: 2), from: 2)
        leader.receive(leader.conflict(.zero, by: 2), from: 2)
        #expect(leader.progress(of: 2).nextIndex > leader.progress(of: 2).matchIndex)
        #expect(leader.progress(of: 2).matchIndex == 4)
    }

    @Test("A reply to another attempt, or to a request that was not sent yet, is ignored (P3)")
    func foreignReplies() throws {
        var leader = try TestEngine(log: [1])
        leader.lead()
        let old = leader.matched(3, by: 2)
        leader.step(.connected(TestEngine.member(2)))
        let before = leader.engine
        leader.receive(old, from: 2)
        leader.receive(leader.matched(3, by: 2, sequence: 99), from: 2)
        #expect(leader.engine == before)
    }

    @Test("Windows limit the requests under way, and all counters return to zero after the acknowledgements (P4)")
    func windows() throws {
        var options = RaftOptions()
        options.windowRequests = 2
        var leader = try TestEngine(options: options)
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        var sent = 0
        for _ in 0..<5 { sent += leader.propose([[1]]).effects.appends(to: 2).count }
        #expect(sent == 2 && leader.progress(of: 2).inflight.count == 2)
        leader.persist()
        #expect(leader.receive(leader.matched(4, by: 2), from: 2).appends(to: 2).map(\.entries.count) == [3])
        leader.receive(leader.matched(7, by: 2), from: 2)
        #expect(leader.progress(of: 2).inflight.count == 0 && leader.progress(of: 2).inflight.bytes == 0)
        #expect(leader.engine.uncommitted.bytes == 0 && leader.engine.commitIndex == 7)
    }

    @Test("An unreachable peer is probed less and less often, and uses no memory (P5)")
    func unreachablePeer() throws {
        var leader = try TestEngine()
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        var probes: [Int] = [0, 0, 0, 0]
        for round in 0..<800 {
            leader.propose([[1]])
            leader.persist()
            let effects = leader.deadline()
            probes[round / 200] += effects.appends(to: 3).count
            for beat in effects.heartbeats(to: 2) {
                let last = leader.engine.log.last.index
                leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, attempt: beat.attempt, round: beat.round, hasMatch: true, accepted: last,
                            matched: last)))
            }
        }
        #expect(leader.engine.role == .leader && leader.engine.commitIndex > 100)
        #expect(probes[0] < 20 && probes[3] <= 10 && probes[3] >= 1)
        #expect(leader.progress(of: 3).inflight.count <= 1)
    }

    /// Sends one heartbeat, and returns the number of probes to peer 3. Peer 2 has the whole log and answers. Peer 3
    /// has nothing, and answers if `isHeard`.
    private func beat(_ leader: inout TestEngine, isHeard: Bool) -> Int {
        let effects = leader.deadline()
        let last = leader.engine.log.last.index
        for (peer, matched) in [(2 as UInt64, last), (3, LogIndex.zero)] where peer == 2 || isHeard {
            for beat in effects.heartbeats(to: NodeID(peer)) {
                leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, attempt: beat.attempt, round: beat.round, hasMatch: true, accepted: matched,
                            matched: matched)),
                    from: peer)
            }
        }
        return effects.appends(to: 3).count
    }

    @Test("A peer that answers again after a silence is probed with the next heartbeat (P4, P5)")
    func heardAgain() throws {
        var leader = try TestEngine()
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        // The back-off has reached its maximum, and a probe was just sent.
        for _ in 0..<200 { _ = beat(&leader, isHeard: false) }
        while beat(&leader, isHeard: false) == 0 {}
        #expect(beat(&leader, isHeard: true) == 0)
        #expect(beat(&leader, isHeard: true) == 1)
        leader.receive(leader.conflict(Self.id(1, 1), by: 3), from: 3)
        leader.receive(leader.matched(2, by: 3), from: 3)
        #expect(leader.progress(of: 3).mode == .replicate && leader.progress(of: 3).matchIndex == 2)
    }

    @Test(
        "A peer that answers heartbeats and no probe, always or now and then, costs a bounded number of probes (P5)",
        .slow,
        arguments: [1, 2, 3, 4, 5, 7, 20, 50])
    func heardWithoutProbes(each: Int) throws {
        var leader = try TestEngine()
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        let start = leader.now
        var probes = 0
        for round in 1...800 { probes += beat(&leader, isHeard: round % each == 0) }
        #expect(leader.engine.role == .leader)
        // Each silence allows one more probe, and lasts at least as long as the shortest back-off.
        let span = leader.now - start
        #expect(probes >= 1 && UInt64(probes) <= 2 * span / leader.engine.options.electionTimeout.lowerBound)
        // Without silences the back-off keeps growing.
        if each <= 2 { #expect(probes < 30) }
    }

    @Test("Lost entries are sent again once the peer says that they did not arrive (P4, P9)")
    func lossIsNoticed() throws {
        var leader = try TestEngine()
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        leader.propose([[1]])
        leader.persist()
        var again: [AppendEntries] = []
        for _ in 0..<12 where again.isEmpty {
            for beat in leader.deadline().heartbeats(to: 2) {
                again += leader.receive(
                    .heartbeatReply(
                        HeartbeatReply(
                            term: 2, attempt: beat.attempt, round: beat.round, hasMatch: true, accepted: 2, matched: 2))
                ).appends(to: 2)
            }
        }
        // The entry may only be slow, so the leader asks first.
        let question = try #require(again.first)
        #expect(question.entries.isEmpty && question.previous == leader.engine.log.last)
        let reply = AppendReply(
            term: 2, attempt: question.attempt, sequence: question.sequence,
            outcome: .conflict(hint: TestEngine.id(2, 2)))
        #expect(leader.receive(.appendReply(reply), from: 2).appends(to: 2).first?.entries.count == 1)
    }

    @Test("While a peer answers heartbeats, the leader asks for lost entries at least once per election timeout (P9)")
    func boundedBackoff() throws {
        var leader = try TestEngine.leader()
        leader.propose([[1]])
        leader.persist()
        leader.beat([2], times: 200)
        let options = leader.engine.options
        // The wait begins and ends with a reply to a heartbeat.
        let heartbeats = Int(options.electionTimeout.upperBound / options.heartbeatInterval) + 2
        for _ in 0..<3 {
            #expect(!leader.beat([2], times: heartbeats).appends(to: 2).isEmpty)
        }
    }

    @Test("Proposals over the limit are refused as overloaded, but a no-op is not (P8)")
    func overload() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 200 + EntryExtensions.timeBytes
        var leader = try TestEngine(options: options)
        leader.lead()
        let big = [UInt8](repeating: 1, count: 1000)
        #expect(leader.propose([big]).count == 1)
        let (count, refusal, effects) = leader.propose([[1], [2]])
        #expect(count == 0 && refusal == .overloaded && effects.writes.isEmpty)
        leader.persist()
        leader.receive(leader.matched(3, by: 2), from: 2)
        let small = leader.propose([[UInt8]](repeating: [1], count: 10))
        #expect(small.count == 6 && small.rejection == .overloaded)
    }

    @Test("Entries that are no longer in memory are read from storage, and late results are ignored (P3, P4)")
    func entriesFromStorage() throws {
        var leader = try TestEngine(log: [1, 1, 1, 1])
        leader.answersReads = false
        leader.lead()
        let effects = leader.receive(leader.conflict(Self.id(1, 1), by: 2), from: 2)
        guard case .readEntries(let first, let last, let peer, let attempt)? = effects.orders.last else {
            Issue.record("nothing is read")
            return
        }
        #expect(first == 2 && peer == 2)
        let batch = leader.stored(from: first, through: last)
        #expect(leader.step(.entriesRead(batch, for: peer, attempt: attempt &- 1)).isEmpty)
        #expect(
            leader.step(.entriesRead(batch, for: peer, attempt: attempt)).appends(to: 2).map(\.previous.index) == [1])
    }
}
