@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules R7 and R9, and rules R1 to R3 for reads on followers.
@Suite("Reads on followers")
struct FollowerReadTests {
    static let ms: UInt64 = 1_000_000

    /// Returns a follower of node 2 in term 2, with entry 1 applied.
    static func follower(_ id: UInt64 = 1, _ membership: Membership = TestEngine.three) throws -> TestEngine {
        var follower = try TestEngine(id, membership)
        follower.receive(follower.append(2, after: TestEngine.id(1, 1), [2], commit: 2), from: 2)
        follower.persist()
        return follower
    }

    // MARK: The follower

    @Test("A follower that receives a snapshot rejects a read at once, with that reason (R7)")
    func duringSnapshot() throws {
        var follower = try Self.follower()
        let snapshot = Snapshot(
            last: TestEngine.id(9, 2), cluster: TestEngine.cluster, configuration: follower.engine.committed, size: 4)
        follower.receive(
            .installSnapshot(InstallSnapshot(term: 2, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])))
        #expect(follower.step(Samples.read(1)).readRejections == [.receivingSnapshot])
    }

    @Test("One question to the leader serves all waiting reads, and later reads need a new question (R7, R2)")
    func oneQuestion() throws {
        var follower = try Self.follower()
        let first = try #require(follower.step(Samples.read(1)).questions.first)
        #expect(follower.step(Samples.read(2)).isEmpty && follower.step(Samples.read(3)).isEmpty)
        let effects = follower.receive(Samples.readIndexReply(first, 2), from: 2)
        #expect(effects.readies.map(\.rawValue) == [1])
        let second = try #require(effects.questions.first)
        #expect(second.number != first.number)
        #expect(follower.receive(Samples.readIndexReply(second, 2), from: 2).readies.map(\.rawValue) == [2, 3])
        #expect(follower.engine.followerReads.isEmpty)
    }

    @Test("A read waits until the leader's index is applied here, a learner's too (R1, R7)", arguments: [1, 4])
    func waitsForApply(_ id: UInt64) throws {
        var follower = try Self.follower(id, TestEngine.membership([1, 2, 3], learners: [4]))
        let question = try #require(follower.step(Samples.read(1)).questions.first)
        #expect(follower.receive(Samples.readIndexReply(question, 3), from: 2).readies.isEmpty)
        follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2], commit: 3, sequence: 2), from: 2)
        let effects = follower.persist()
        #expect(effects.applies == [3] && effects.readies.map(\.rawValue) == [1] && effects.proofs == [.round])
    }

    @Test("Late replies, and replies to another start or from another node, confirm nothing (R2)")
    func otherAnswers() throws {
        var follower = try Self.follower()
        let first = try #require(follower.step(Samples.read(1)).questions.first)
        follower.receive(Samples.readIndexReply(first, 2), from: 2)
        let second = try #require(follower.step(Samples.read(2)).questions.first)
        #expect(follower.receive(Samples.readIndexReply(first, 2), from: 2).readies.isEmpty)
        #expect(follower.receive(Samples.readIndexReply(second, 2), from: 3).readies.isEmpty)
        var other = second
        other.start += 1
        #expect(follower.receive(Samples.readIndexReply(other, 2), from: 2).readies.isEmpty)
        #expect(follower.receive(Samples.readIndexReply(second, 2), from: 2).readies.map(\.rawValue) == [2])
    }

    @Test("After a change of leader, the new leader is asked, and answered reads stay valid (R3, R7)")
    func leaderChange() throws {
        var follower = try Self.follower()
        let question = try #require(follower.step(Samples.read(1)).questions.first)
        follower.receive(Samples.readIndexReply(question, 3), from: 2)
        follower.step(Samples.read(2))
        follower.step(Samples.read(3))
        let effects = follower.receive(follower.append(3, after: TestEngine.id(2, 2), [3], commit: 3), from: 3)
        #expect(effects.failedReads.isEmpty)
        let next = try #require(effects.questions.first)
        #expect(next.term == 3)
        #expect(follower.persist().readies.map(\.rawValue) == [1])
        // A node that no longer leads confirms nothing. The follower asks again after a while.
        #expect(follower.receive(Samples.readIndexReply(next, nil), from: 3).isEmpty)
        let again = try #require(follower.deadline().questions.first)
        #expect(follower.receive(Samples.readIndexReply(again, 3), from: 3).readies.map(\.rawValue) == [2, 3])
    }

    @Test("A node that becomes leader answers the reads that waited for the former leader (R3)")
    func ownLeadership() throws {
        var node = try Self.follower()
        node.step(Samples.read(1))
        node.lead()
        #expect(node.engine.role == .leader && node.engine.reads.held.map(\.requester.number) == [1])
        node.receive(node.matched(3, by: 2))
        // The first round began before the read was served.
        var readies: [ReadID] = []
        for _ in 0..<2 where readies.isEmpty {
            readies = node.receive(LinearizableReadTests.confirmation(node, node.engine.reads.round)).readies
        }
        #expect(readies.map(\.rawValue) == [1])
    }

    @Test("A lost question is repeated with a new number, and reads end after a while (R3)")
    func lostQuestions() throws {
        var follower = try Self.follower()
        var numbers = follower.step(Samples.read(1)).questions.map(\.number)
        var failed: [Rejection] = []
        for _ in 0..<100 where failed.isEmpty {
            // The follower still gets heartbeats from the leader.
            follower.pass(milliseconds: 50)
            var effects = follower.receive(follower.heartbeat(2, at: TestEngine.id(2, 2)), from: 2)
            if follower.now >= follower.engine.nextDeadline { effects += follower.step(.deadlineReached) }
            numbers += effects.questions.map(\.number)
            failed += effects.readRejections
        }
        #expect(failed == [.unconfirmed] && follower.engine.followerReads.isEmpty)
        #expect(Set(numbers).count == numbers.count && numbers.count == 4)
    }

    @Test("An answered read fails only if the follower lags by more than the health deadline (R3, H1)")
    func laggingFollower() throws {
        var follower = try Self.follower()
        let question = try #require(follower.step(Samples.read(1)).questions.first)
        follower.receive(Samples.readIndexReply(question, 3), from: 2)
        let deadline = follower.engine.options.healthDeadline
        var failed: [Rejection] = []
        while failed.isEmpty, follower.now - question.asked < 2 * deadline {
            follower.pass(milliseconds: 50)
            failed = follower.receive(follower.heartbeat(2, at: TestEngine.id(2, 2)), from: 2).readRejections
            if follower.now >= follower.engine.nextDeadline {
                failed += follower.step(.deadlineReached).readRejections
            }
        }
        #expect(failed == [.unconfirmed])
        #expect(follower.now - question.asked > deadline)
    }

    @Test("A follower waits longer for each answer, so that reads end on a link with a long round trip (R3, P10)")
    func longRoundTrip() throws {
        var follower = try Self.follower()
        var questions = follower.step(Samples.read(1)).questions
        var readies: [ReadID] = []
        for _ in 0..<30 {
            follower.pass(milliseconds: 50)
            var effects = follower.receive(follower.heartbeat(2, at: TestEngine.id(2, 2)), from: 2)
            for question in questions where follower.now - question.asked == 500_000_000 {
                let reply = ReadIndexReply(
                    term: 2, start: question.start, number: question.number, asked: question.asked, index: .zero)
                effects += follower.receive(.readIndexReply(reply), from: 2)
            }
            if follower.now >= follower.engine.nextDeadline { effects += follower.step(.deadlineReached) }
            questions += effects.questions
            readies += effects.readies
        }
        #expect(readies.count == 1)
    }

    @Test("Reads wait for an election for a limited time, and later reads are refused at once (R3)")
    func noElection() throws {
        var alone = try TestEngine()
        #expect(alone.step(Samples.read(1)).readRejections.isEmpty)
        #expect(alone.step(Samples.read(2, .stale(atMost: .max))).readRejections == [.tooStale(age: nil)])
        var rejections: [Rejection] = []
        for _ in 0..<100 where rejections.isEmpty { rejections = alone.deadline().readRejections }
        #expect(rejections == [.unconfirmed] && alone.engine.followerReads.isEmpty)
        #expect(alone.step(Samples.read(3)).readRejections == [.unconfirmed])
    }

    @Test("A node without a cluster, and a fenced node, refuse reads at once (R3)")
    func refusals() throws {
        var pristine = try TestEngine(pristine: 1)
        #expect(pristine.step(Samples.read(1)).readRejections == [.notFormed])
        var fenced = try Self.follower()
        fenced.step(Samples.read(1))
        #expect(fenced.stopItself().readRejections == [.fenced])
    }

    // MARK: Pipelining

    /// Requests a read as the only one of an event-loop iteration, and returns the request for it, if one is sent.
    static func request(_ number: UInt64, at follower: inout TestEngine) -> ReadIndex? {
        (follower.step(Samples.read(number)).questions + follower.step(.readRequestDue).questions).first
    }

    @Test("An answer serves the reads of its own and of earlier requests, and none of later requests (R9, R2)")
    func pipelining() throws {
        var follower = try Self.follower()
        let requests = (1...3).compactMap { Self.request($0, at: &follower) }
        try #require(requests.map(\.number) == [1, 2, 3])
        #expect(follower.step(.readRequestDue).isEmpty)
        #expect(follower.receive(Samples.readIndexReply(requests[1], 2), from: 2).readies.map(\.rawValue) == [1, 2])
        var unsent = requests[2]
        unsent.number += 1
        for other in [requests[0], requests[1], unsent] {
            #expect(follower.receive(Samples.readIndexReply(other, 2), from: 2).isEmpty)
        }
        #expect(follower.receive(Samples.readIndexReply(requests[2], 2), from: 2).readies.map(\.rawValue) == [3])
    }

    @Test("Reads that find the window of requests full share the request that follows the next answer (R9)")
    func window() throws {
        var follower = try Self.follower()
        let window = FollowerReads.window
        let requests = (1...window + 2).compactMap { Self.request($0, at: &follower) }
        try #require(requests.count == window)
        let next = try #require(follower.receive(Samples.readIndexReply(requests[0], 2), from: 2).questions.first)
        #expect(
            follower.receive(Samples.readIndexReply(next, 2), from: 2).readies.map(\.rawValue) == Array(2...window + 2))
    }

    @Test("An answer commits the entries up to its index that are known to match the leader's (R9, C2)")
    func answerCommits() throws {
        // Entry 3 is left over from a former leader.
        var follower = try TestEngine(log: [1, 1], commit: 1)
        follower.receive(follower.heartbeat(2, at: TestEngine.id(2, 1), commit: 1), from: 2)
        follower.persist()
        let first = try #require(Self.request(1, at: &follower))
        #expect(follower.receive(Samples.readIndexReply(first, 2), from: 2).readies.map(\.rawValue) == [1])
        let second = try #require(Self.request(2, at: &follower))
        #expect(
            follower.receive(Samples.readIndexReply(second, 3), from: 2).readies.isEmpty
                && follower.engine.commitIndex == 2)
    }

    // MARK: Stale reads

    @Test("The age of the data counts from the reader's own question, and recent data is read without a question (R7)")
    func age() throws {
        var follower = try Self.follower()
        let asked = follower.now
        let kind = ReadKind.stale(atMost: 100 * Self.ms)
        let question = try #require(follower.step(Samples.read(1, kind)).questions.first)
        #expect(question.asked == asked)
        follower.pass(milliseconds: 30)
        let proof = ReadProof.age(since: asked, atMost: 100 * Self.ms)
        #expect(follower.receive(Samples.readIndexReply(question, 2), from: 2).proofs == [proof])
        follower.pass(milliseconds: 70)
        let young = follower.step(Samples.read(2, kind))
        #expect(young.proofs == [proof] && young.questions.isEmpty)
        follower.pass(milliseconds: 1)
        let old = follower.step(Samples.read(3, kind))
        #expect(old.readies.isEmpty && old.questions.count == 1)
    }

    @Test("A reply allows reads without a question only when its index is applied (R7)")
    func ageOfWhatIsApplied() throws {
        var follower = try Self.follower()
        let kind = ReadKind.stale(atMost: 1000 * Self.ms)
        let question = try #require(follower.step(Samples.read(1, kind)).questions.first)
        follower.receive(Samples.readIndexReply(question, 3), from: 2)
        #expect(follower.step(Samples.read(2, kind)).questions.count == 1)
        follower.receive(follower.append(2, after: TestEngine.id(2, 2), [2], commit: 3, sequence: 2), from: 2)
        follower.persist()
        #expect(follower.step(Samples.read(3, kind)).readies.map(\.rawValue) == [3])
    }

    @Test("A read that the leader does not confirm fails with the age of the data (R7, R3)")
    func tooOld() throws {
        var follower = try Self.follower()
        let kind = ReadKind.stale(atMost: 100 * Self.ms)
        let question = try #require(follower.step(Samples.read(1, kind)).questions.first)
        follower.receive(Samples.readIndexReply(question, 2), from: 2)
        let asked = follower.now
        follower.pass(milliseconds: 120)
        follower.step(Samples.read(2, kind))
        // The follower gets no more heartbeats.
        var rejections: [Rejection] = []
        for _ in 0..<10 where rejections.isEmpty { rejections = follower.deadline().readRejections }
        #expect(rejections == [.tooStale(age: follower.now - asked)])
    }

    // MARK: The leader

    static let withLearner = TestEngine.membership([1, 2, 3], learners: [4])

    static func readIndex(_ number: UInt64 = 1, term: Term = 2) -> Message {
        .readIndex(ReadIndex(term: term, start: 1, number: number, asked: .origin))
    }

    @Test("A leader answers at once if it forms a quorum with the requester, and that confirms nothing else (R9)")
    func immediateAnswer() throws {
        var leader = try LinearizableReadTests.leader()
        leader.step(Samples.read(1, .linearizable))
        leader.pass(milliseconds: 10)
        let before = (leader.engine.leadership, leader.engine.leaseEnd)
        let effects = leader.receive(Self.readIndex(), from: 3)
        #expect(effects.readIndices.map(\.index) == [2] && effects.messages.count == 1 && effects.readies.isEmpty)
        #expect((leader.engine.leadership, leader.engine.leaseEnd) == before)
    }

    @Test(
        "A request needs a round unless the leader and the requester are a majority of each half (R9, C3)",
        arguments: [
            (TestEngine.five, 2, false), (TestEngine.membership([1, 2, 3, 4]), 2, false),
            (TestEngine.membership([1, 2, 4], old: [1, 2, 3]), 3, false),
            (TestEngine.membership([1, 2, 4], old: [1, 2, 3]), 4, false),
            (TestEngine.membership([1, 2, 4], old: [1, 2, 3]), 2, true),
        ] as [(Membership, UInt64, Bool)])
    func quorums(_ membership: Membership, requester: UInt64, isImmediate: Bool) throws {
        var leader = try TestEngine(1, TestEngine.three, membership)
        leader.lead(with: [2, 3])
        // The leader serves, and has not left a joint configuration yet.
        leader.engine.commitIndex = leader.engine.termStart
        try #require(leader.engine.role == .leader && leader.engine.membership == membership)
        #expect(leader.receive(Self.readIndex(), from: requester).readIndices.count == (isImmediate ? 1 : 0))
    }

    @Test("The request of a peer that is suspected of data loss needs a round (R9, L3)")
    func suspectRequester() throws {
        var leader = try LinearizableReadTests.leader()
        let reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 2).attempt, round: 1, hasMatch: false, accepted: 0, matched: 0)
        leader.receive(.heartbeatReply(reply), from: 2)
        let effects = leader.receive(Self.readIndex(), from: 2)
        #expect(effects.readIndices.isEmpty && !effects.heartbeats.isEmpty)
    }

    @Test("A new leader answers a request only after its first commit (R9, C8)")
    func heldRequest() throws {
        var leader = try TestEngine()
        leader.lead()
        #expect(leader.receive(Self.readIndex(), from: 3).readIndices.isEmpty)
        #expect(leader.receive(leader.matched(2, by: 2), from: 2).readIndices.map(\.index) == [2])
    }

    @Test("A request of another term gets no index (R9)")
    func otherTerms() throws {
        #expect(try Self.rejectsOlderTerm(RaftOptions()))
        var leader = try LinearizableReadTests.leader()
        #expect(leader.receive(Self.readIndex(term: 3), from: 3).readIndices.map(\.index) == [nil])
    }

    static func rejectsOlderTerm(_ options: RaftOptions) throws -> Bool {
        var leader = try TestEngine(options: options)
        leader.lead()
        leader.receive(leader.matched(2, by: 2), from: 2)
        return leader.receive(readIndex(term: 1), from: 3).readIndices.map(\.index) == [nil]
    }

    @Test("A leader answers a learner with its commit index after a round that began after the request (R1, R7, R9)")
    func leaderConfirms() throws {
        var leader = try LinearizableReadTests.leader(Self.withLearner)
        let question = ReadIndex(term: 2, start: 1, number: 5, asked: Instant(nanoseconds: 77))
        let effects = leader.receive(.readIndex(question), from: 4)
        #expect(effects.readIndices.isEmpty)
        let round = try #require(effects.heartbeats(to: 2).first?.round)
        #expect(leader.receive(LinearizableReadTests.confirmation(leader, round - 1)).readIndices.isEmpty)
        let replies = leader.receive(LinearizableReadTests.confirmation(leader, round)).readIndices
        #expect(
            replies == [ReadIndexReply(term: 2, start: 1, number: 5, asked: Instant(nanoseconds: 77), index: 2)])
    }

    @Test("A leader keeps one request of a peer for each round, and none of a node that is not a member (R9, R2)")
    func oneRequestARound() throws {
        var leader = try LinearizableReadTests.leader(Self.withLearner)
        for number in 1...9 as ClosedRange<UInt64> { leader.receive(Self.readIndex(number), from: number == 9 ? 8 : 4) }
        #expect(leader.engine.reads.unconfirmed.map(\.requester.number) == [1, 8])
        for number in [1, 8] as [UInt64] {
            let effects = leader.receive(LinearizableReadTests.confirmation(leader, leader.engine.reads.round))
            #expect(effects.readIndices.map(\.number) == [number])
        }
    }

    @Test("A follower replies that it does not lead, and so does a leader that steps down (R3)")
    func noLeader() throws {
        let question = Message.readIndex(ReadIndex(term: 2, start: 1, number: 5, asked: .origin))
        var follower = try Self.follower()
        #expect(follower.receive(question, from: 3).readIndices.map(\.index) == [nil])
        var leader = try LinearizableReadTests.leader(Self.withLearner)
        leader.receive(question, from: 4)
        #expect(leader.receive(leader.heartbeat(9), from: 2).readIndices.map(\.index) == [nil])
    }

    @Test("A leader answers a stale read if a quorum has answered recently enough, and else starts a round (R7)")
    func leaderAge() throws {
        var leader = try LeaseTests.leader()
        let sent = leader.now
        LeaseTests.confirm(&leader, by: 2, promise: 0)
        leader.pass(milliseconds: 20)
        let proof = ReadProof.age(since: sent, atMost: 20 * Self.ms)
        #expect(leader.step(Samples.read(1, .stale(atMost: 20 * Self.ms))).proofs == [proof])
        let effects = leader.step(Samples.read(2, .stale(atMost: 19 * Self.ms)))
        #expect(effects.readies.isEmpty && effects.heartbeats.count == 2)
    }
}
