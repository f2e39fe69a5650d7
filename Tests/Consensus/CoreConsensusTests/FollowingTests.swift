@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import RaftMemory
import Testing

/// Rules L1–L6 and L8–L13: a follower's log.
@Suite("Following")
struct FollowingTests {
    static func id(_ index: LogIndex, _ term: Term) -> LogID { LogID(term: term, index: index) }

    @Test("A duplicate or late request never shortens the log (L1)")
    func duplicates() throws {
        var follower = try TestEngine()
        let early = follower.append(2, after: Self.id(1, 1), [2])
        let all = follower.append(2, after: Self.id(1, 1), [2, 2, 2])
        follower.receive(all)
        for late in [early, all, follower.append(2, after: Self.id(2, 2)), early] { follower.receive(late) }
        #expect(follower.engine.log.last == Self.id(4, 2))
        #expect(follower.writes.allSatisfy { $0.batch.truncateAfter == nil })
    }

    @Test("The log is truncated at the first entry that conflicts, not before (L1)")
    func firstConflict() throws {
        var follower = try TestEngine(log: [1, 1, 2, 2])
        let effects = follower.receive(follower.append(3, after: Self.id(1, 1), [1, 1, 3]))
        #expect(effects.writes.last?.truncateAfter == 3)
        #expect(effects.writes.last?.entries.firstIndex == 4)
        #expect(follower.engine.log.last == Self.id(4, 3))
    }

    @Test("A request that would truncate a committed entry fences the node instead (L2)")
    func committedEntriesStay() throws {
        var follower = try TestEngine(log: [1, 1], commit: 3)
        let effects = follower.receive(follower.append(2, after: Self.id(1, 1), [2]))
        #expect(effects.fences.count == 1)
        #expect(follower.engine.log.last == Self.id(3, 1))
        #expect(effects.writes.allSatisfy { $0.truncateAfter == nil && $0.entries.isEmpty })
    }

    @Test("A heartbeat that does not match the log commits nothing, and the reply says so (L3)")
    func heartbeatIsChecked() throws {
        var follower = try TestEngine(log: [1, 1])
        let effects = follower.receive(follower.heartbeat(2, at: Self.id(3, 2), commit: 3)) + follower.persist()
        #expect(effects.heartbeatReplies.map(\.hasMatch) == [false])
        #expect(follower.engine.commitIndex == 0)
    }

    @Test("A heartbeat that matches commits entries only up to the index that it proved (L3, C2)")
    func heartbeatCommits() throws {
        var follower = try TestEngine(log: [1, 1, 1])
        let effects = follower.receive(follower.heartbeat(2, at: Self.id(2, 1), commit: 4)) + follower.persist()
        #expect(effects.heartbeatReplies.map(\.hasMatch) == [true])
        #expect(follower.engine.commitIndex == 2)
    }

    @Test("A peer that has lost an acknowledged entry is reported, and no longer counts (L3)")
    func amnesiac() throws {
        var leader = try TestEngine(log: [1])
        leader.lead(with: [2, 3])
        leader.receive(leader.matched(3, by: 2), from: 2)
        #expect(leader.engine.commitIndex == 3)
        let reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 2).attempt, round: 1, hasMatch: false, accepted: 0, matched: 0)
        #expect(leader.receive(.heartbeatReply(reply)).events.contains(.peerSuspect(2, 3)))
        leader.propose([[1]])
        leader.persist()
        leader.receive(leader.matched(4, by: 2), from: 2)
        #expect(leader.engine.commitIndex == 3)
        leader.receive(leader.matched(4, by: 3), from: 3)
        #expect(leader.engine.commitIndex == 4)
        // It counts again if it has the entry after all, because another node may have sent that reply (N6).
        leader.answerHeartbeat(2)
        leader.receive(leader.matched(4, by: 2), from: 2)
        #expect(leader.progress(of: 2).matchIndex == 4)
    }

    @Test("A missing previous entry is a conflict, and its term is never taken for 0 (L4)")
    func missingEntry() throws {
        var follower = try TestEngine(log: [1])
        let effects = follower.receive(follower.append(2, after: Self.id(9, 0), [2]))
        #expect(effects.hints == [Self.id(2, 0)] || effects.hints.first?.index ?? 9 < 9)
        #expect(effects.matches.isEmpty && follower.engine.log.last == Self.id(2, 1))
    }

    @Test("Entries that a snapshot covers match any leader (L5)")
    func matchesBelowBase() throws {
        var follower = try Self.compacted(at: Self.id(5, 2))
        for previous: LogIndex in [1, 3, 5] {
            let entries = [Term](repeating: 2, count: Int(7 - previous.rawValue))
            let effects =
                follower.receive(follower.append(3, after: Self.id(previous, 1), entries)) + follower.persist()
            #expect(effects.matches.last == 7)
        }
        #expect(follower.engine.log.last == Self.id(7, 2))
    }

    @Test("An empty log after a snapshot has the index and term of the snapshot (L12)")
    func emptyLogBehindSnapshot() throws {
        var follower = try Self.compacted(at: Self.id(5, 2))
        #expect(follower.engine.log.last == Self.id(5, 2) && follower.engine.commitIndex == 5)
        for (last, isGranted) in [(Self.id(5, 2), true), (Self.id(4, 2), false)] {
            let effects = follower.receive(Samples.voteRequest(9, last: last, isPreVote: true))
            #expect(effects.voteReplies.map(\.isGranted) == [isGranted])
        }
    }

    static func compacted(at base: LogID) throws -> TestEngine {
        let hard = HardState(cluster: TestEngine.cluster, member: TestEngine.member(1), term: base.term)
        let disk = MemoryStorage()
        let snapshot = Snapshot(
            last: base, cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: id(1, 1), membership: TestEngine.three), size: 12)
        try disk.snapshots?.create().finish(as: snapshot)
        try disk.commit([StorageBatch(snapshot: snapshot, purgeThrough: base, hardState: hard)])
        return try TestEngine(disk: disk)
    }

    @Test("Each conflict hint is before the index that was asked for (L6)", arguments: 1...8 as ClosedRange<UInt64>)
    func hintsShrink(_ seed: UInt64) throws {
        var random = RandomNumbers(seed: seed)
        var terms: [Term] = []
        for _ in 0..<40 { terms.append(Term(max(terms.last?.rawValue ?? 1, random.next(in: 1...9)))) }
        var follower = try TestEngine(log: terms)
        for index in 2...60 as ClosedRange<UInt64> {
            let previous = Self.id(LogIndex(index), Term(random.next(in: 1...12)))
            for hint in follower.receive(follower.append(20, after: previous)).hints {
                #expect(hint.index < previous.index)
                #expect(follower.engine.log.terms.term(at: hint.index) == hint.term)
            }
        }
    }

    @Test("Logs that differ for 200 entries agree after a few probes (L6)")
    func longConflict() throws {
        let common = [Term](repeating: 2, count: 50)
        var leader = try TestEngine(1, log: common + [Term](repeating: 4, count: 200), term: 8)
        var follower = try TestEngine(2, log: common + [Term](repeating: 3, count: 100) + [5, 5], term: 8)
        leader.lead(with: [3])
        var waiting = leader.step(.connected(TestEngine.member(2))).appends(to: 2)
        var rounds = 0
        while leader.progress(of: 2).matchIndex < leader.engine.log.last.index {
            rounds += 1
            guard rounds < 10 else { break }
            var effects = Effects()
            for request in waiting { effects += follower.receive(.appendEntries(request), from: 1) }
            effects += follower.persist()
            waiting = []
            for reply in effects.contents { waiting += leader.receive(reply, from: 2).appends(to: 2) }
        }
        #expect(rounds < 6)
        #expect(follower.engine.log.last == leader.engine.log.last)
    }

    @Test("A finished write whose entries were truncated marks nothing durable (L9)")
    func lateCompletion() throws {
        var follower = try TestEngine()
        follower.receive(follower.append(2, after: Self.id(1, 1), [2, 2]))
        follower.receive(follower.append(3, after: Self.id(1, 1), [3, 3], attempt: 1))
        // The four writes contain term 2, its entries, term 3, and its entries. All but the last finish.
        #expect(follower.writes.count == 4)
        #expect(follower.persist(3).matches.allSatisfy { $0 <= 1 })
        #expect(follower.engine.log.flushed == 1)
        #expect(follower.persist().matches.last == 3)
    }

    @Test("A repeated request is acknowledged only when its entries are durable (L10)")
    func retriesWait() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        let request = follower.append(2, after: Self.id(1, 1), [2, 2])
        for _ in 0..<3 { #expect(follower.receive(request).matches.allSatisfy { $0 <= 1 }) }
        #expect(follower.receive(follower.append(2, after: Self.id(3, 2))).matches.allSatisfy { $0 <= 1 })
        #expect(follower.persist().matches == [3])
    }

    @Test("A heartbeat reply does not wait for entries, and reports only durable ones (L10)")
    func heartbeatDuringWrite() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        follower.receive(follower.append(2, after: Self.id(1, 1), [2, 2]))
        let replies = follower.receive(follower.heartbeat(2, at: Self.id(1, 1))).heartbeatReplies
        #expect(replies.map(\.matched) == [1] && replies.map(\.accepted) == [3])
    }

    @Test("A leader counts its own entries, including its no-op, only when they are durable (L10)")
    func leaderCountsItsDisk() throws {
        var leader = try TestEngine()
        leader.campaign()
        leader.persist()
        leader.receive(.voteReply(leader.vote(term: 2, from: 2)))
        leader.receive(leader.matched(2, by: 2), from: 2)
        #expect(leader.engine.role == .leader && leader.engine.commitIndex == 0)
        leader.persist()
        #expect(leader.engine.commitIndex == 2)
    }

    @Test("If writes finish in any order, only contiguous entries count as durable (L11)")
    func completionsInAnyOrder() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        for index in 1...3 as ClosedRange<UInt64> {
            let term: Term = index == 1 ? 1 : 2
            follower.receive(follower.append(2, after: Self.id(LogIndex(index), term), [2], sequence: index))
        }
        follower.persist(at: 2)
        #expect(follower.engine.log.flushed == 1)
        follower.persist(at: 0)
        #expect(follower.engine.log.flushed == 2)
        #expect(follower.persist(at: 0).matches == [4])
    }

    @Test("An entry of an unknown kind fences the node and is not written (L13)")
    func unknownKind() throws {
        var follower = try TestEngine()
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(EntryKind(rawValue: 77), term: 2, payload: [])
        let request = AppendEntries(
            term: 2, attempt: 1, sequence: 1, previous: Self.id(1, 1), leaderCommit: 2, entries: builder.finish())
        let effects = follower.receive(.appendEntries(request))
        #expect(effects.fences.first?.contains("kind 77") == true)
        #expect(effects.writes.allSatisfy { $0.entries.isEmpty } && follower.engine.log.last.index == 1)
        #expect(follower.persist().messages.isEmpty && follower.engine.nextDeadline == .distantFuture)
    }

    @Test("A message of a newer release fences the node only if the leader of its term has sent it (L13, N6)")
    func futureMessage() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2), from: 3)
        for (peer, term) in [(3, 1), (3, 3), (2, 2), (9, 2)] as [(NodeID, Term)] {
            #expect(follower.step(.futureMessage(peer, term, "kind 12")).fences.isEmpty)
        }
        let effects = follower.step(.futureMessage(3, 2, "kind 12"))
        #expect(effects.fences.first?.contains("node 3") == true && follower.engine.hasFailed)
    }

    @Test("A configuration that cannot be read fences the node and is not written (L13, M2)", arguments: [true, false])
    func badConfiguration(_ isForeign: Bool) throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2))
        follower.persist()
        var builder = EntryBatchBuilder(firstIndex: 2)
        let foreign = ConfigurationPayload(cluster: ClusterID(high: 6, low: 6), membership: TestEngine.three)
        builder.append(.configuration, term: 2, payload: isForeign ? MembershipCodec.encode(foreign) : [1, 2, 3])
        let request = AppendEntries(
            term: 2, attempt: 1, sequence: 1, previous: Self.id(1, 1), leaderCommit: 2, entries: builder.finish())
        let effects = follower.receive(.appendEntries(request))
        #expect(effects.fences.count == 1)
        #expect(effects.writes.isEmpty && effects.applies.isEmpty && effects.messages.isEmpty)
    }

    @Test("A node that claims a term with another leader is ignored, and reported once (N6)")
    func twoLeaders() throws {
        var follower = try TestEngine()
        follower.receive(follower.heartbeat(2), from: 2)
        var leader = try TestEngine()
        leader.lead()
        let heartbeat = leader.heartbeat(2)
        for sender: UInt64 in [3, 9] {
            let first = follower.receive(heartbeat, from: sender)
            let again = follower.receive(heartbeat, from: sender)
            #expect(first.fences.isEmpty && first.events.count == 1 && again.events.isEmpty)
            let claimed = leader.receive(heartbeat, from: sender)
            #expect(claimed.fences.isEmpty && claimed.events.count == 1)
        }
        #expect(follower.engine.leader == TestEngine.member(2) && leader.engine.role == .leader)
    }

    @Test("A request that no correct leader sends fences the node only if a member has sent it (L2, N6)")
    func impossibleRequests() throws {
        for (sender, hasFailed) in [(2, true), (9, false)] as [(UInt64, Bool)] {
            var follower = try TestEngine(log: [1, 1], commit: 3)
            let effects = follower.receive(follower.append(2, after: Self.id(1, 1), [2]), from: sender)
            #expect(follower.engine.hasFailed == hasFailed && follower.engine.log.last == Self.id(3, 1))
            #expect(effects.events.contains { if case .protocolViolation = $0 { true } else { false } })
        }
    }

    @Test("A node without a configuration has no members, and does not campaign (M5)")
    func noConfiguration() throws {
        var engine = try TestEngine(pristine: 1)
        #expect(engine.engine.membership.isEmpty)
        for _ in 0..<10 { #expect(engine.deadline().isEmpty) }
        #expect(engine.engine.role == .follower)
        #expect(engine.propose([[1]]).rejection == .notFormed)
    }
}
