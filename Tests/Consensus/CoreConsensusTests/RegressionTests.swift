@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Situations that few random runs reach, each as a short sequence of messages.
@Suite("Rare orders of messages")
struct RegressionTests {
    @Test("A founder whose first entry is not durable yet does not campaign, and names its cluster to no node (M9)")
    func noCampaignBeforeFormationIsDurable() throws {
        var engine = try TestEngine(pristine: 1)
        engine.step(
            .bootstrapRequested(
                CallID(rawValue: 1), [1, 2].map { FormationMember(id: $0, addresses: ["memory:\($0)"]) }))
        let query = FormationQuery(nonce: engine.engine.formation?.nonce ?? 0)
        engine.receive(.formationAnswer(FormationAnswer(nonce: query.nonce, cluster: nil)), from: 2)
        #expect(engine.writes.count == 1)
        for _ in 0..<5 { #expect(engine.deadline().adoptions.isEmpty) }
        engine.persist()
        #expect(!engine.deadline().adoptions.isEmpty)
    }

    @Test("A candidate tells voters their cluster, because entries may have been committed without them (M9)")
    func foundersThatWereDown() throws {
        // A founder was down since the cluster was formed, and a joint configuration now needs its vote. No leader can
        // tell it the cluster, so the candidate must.
        var candidate = try TestEngine(1, log: [1, 1], commit: 2)
        let effects = candidate.deadline()
        #expect(candidate.engine.commitIndex > 0 && candidate.engine.role == .preCandidate)
        #expect(effects.adoptions.count == 2)
    }

    @Test("A late heartbeat from an earlier term does not make a peer suspect (L3, P3)")
    func lateHeartbeatOfAnEarlierTerm() throws {
        // The follower answers a heartbeat of term 4 in term 5, which the same node leads by then.
        var follower = try TestEngine(2, log: [1, 1], term: 5)
        let replies = follower.receive(follower.heartbeat(4, at: TestEngine.id(3, 1), attempt: 1), from: 1)
        var leader = try TestEngine(1, log: [1, 1], term: 4)
        leader.lead()
        #expect(leader.engine.term == 5)
        for reply in replies.contents { leader.receive(reply, from: 2) }
        #expect(!leader.progress(of: 2).isSuspect)
    }

    @Test("A higher term in a reply from a non-member or an earlier incarnation is ignored (V9, M7)")
    func repliesOfStrangers() throws {
        var leader = try TestEngine(1, log: [1, 1])
        leader.lead()
        let term = leader.engine.term
        let reply = Message.appendReply(
            AppendReply(term: Term(term.rawValue + 7), attempt: 0, sequence: 0, outcome: .matched(0)))
        for from in [Member(id: 9, incarnation: 1), Member(id: 2, incarnation: 101)] {
            leader.step(.received(Envelope(from: from, to: leader.engine.member, message: reply)))
            #expect(leader.engine.term == term && leader.engine.role == .leader)
        }
        leader.receive(reply, from: 2)
        #expect(leader.engine.term > term && leader.engine.role == .follower)
    }

    @Test("A candidate with a slow disk waits for its vote, instead of starting one campaign after another (V2, V11)")
    func candidateWithASlowDisk() throws {
        var engine = try TestEngine(1, log: [1])
        engine.campaign()
        let term = engine.engine.term
        for _ in 0..<10 { #expect(engine.deadline().messages.isEmpty) }
        #expect(engine.engine.term == term && engine.engine.role == .candidate)
        engine.persist()
        engine.receive(.voteReply(engine.vote(term: term, from: 2)))
        #expect(engine.engine.role == .leader)
    }

    @Test("A probe that has reached a peer with a slow disk is not repeated with more entries (P4, P5)")
    func probeOfASlowDisk() throws {
        var leader = try TestEngine(1, log: [1, 1])
        leader.lead()
        let probe = leader.progress(of: 3)
        #expect(probe.mode == .probe)
        // The heartbeat reply says that the peer has accepted the entries, but not written them.
        leader.receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: leader.engine.term, attempt: probe.attempt, round: 1, hasMatch: true,
                    accepted: probe.nextIndex.previous, matched: 0)), from: 3)
        let after = leader.progress(of: 3)
        #expect(after.mode == .replicate && after.matchIndex == 0)
        var again: [AppendEntries] = []
        for _ in 0..<3 { again += leader.deadline().appends(to: 3) }
        #expect(again.isEmpty)
    }

    @Test("Entries from storage that are no longer in the log are not sent (§5.3)")
    func readOfAnEarlierLog() throws {
        var leader = try TestEngine(1, log: [1, 1, 1], term: 3)
        leader.answersReads = false
        leader.lead()
        let effects = leader.receive(leader.conflict(TestEngine.id(1, 1), by: 2))
        let slot = leader.progress(of: 2)
        #expect(slot.isReading, "the cache of a restarted leader is empty: \(effects)")
        var builder = EntryBatchBuilder(firstIndex: slot.nextIndex)
        TestEngine.append(2, to: &builder)
        let sent = leader.step(.entriesRead(builder.finish(), for: 2, attempt: slot.attempt)).appends(to: 2)
        #expect(sent.isEmpty)
    }

    @Test("An entry with a later term than its request is ignored, and fences no node")
    func entryOfALaterTerm() throws {
        var follower = try TestEngine(2, log: [1], term: 3)
        var builder = EntryBatchBuilder(firstIndex: 3)
        TestEngine.append(9, to: &builder)
        follower.receive(
            .appendEntries(
                AppendEntries(
                    term: 3, attempt: 1, sequence: 1, previous: TestEngine.id(1, 2), leaderCommit: 0,
                    entries: builder.finish())), from: 1)
        #expect(!follower.engine.hasFailed && follower.engine.log.last.index == 2)
    }

    @Test("A late probe from an earlier term changes nothing (P3)")
    func lateAppendOfAnEarlierTerm() throws {
        var follower = try TestEngine(2, log: [1, 1], term: 5)
        let replies = follower.receive(follower.append(4, after: TestEngine.id(3, 1), attempt: 1), from: 1)
        var leader = try TestEngine(1, log: [1, 1], term: 4)
        leader.lead()
        let before = leader.progress(of: 2)
        for reply in replies.contents { leader.receive(reply, from: 2) }
        #expect(leader.progress(of: 2).nextIndex == before.nextIndex)
        #expect(leader.progress(of: 2).attempt == before.attempt)
    }
}
