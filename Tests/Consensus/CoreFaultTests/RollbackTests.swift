import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rules L3, M10 and M11: a member that was rolled back decides no election, unless that would cost the quorum.
@Suite("Members whose data and mark were rolled back")
struct RollbackTests {
    /// Returns a leader that has found that member 2 lacks entry 2, and the effects of that finding.
    private static func suspecting(in membership: Membership = TestEngine.three) throws -> (TestEngine, Effects) {
        var leader = try TestEngine.leader(1, membership)
        let reply = HeartbeatReply(
            term: 2, attempt: leader.progress(of: 2).attempt, round: 1, hasMatch: false, accepted: 0, matched: 0)
        let effects = leader.receive(.heartbeatReply(reply))
        return (leader, effects)
    }

    /// Gives a notice to a node, and again as the answer to the question that the node asks then, if it asks.
    private static func tell(_ node: inout TestEngine, _ notice: OutdatedIncarnation, from sender: UInt64) -> Effects {
        let first = node.receive(.outdatedIncarnation(notice), from: sender)
        #expect(first.givenUpIncarnations.isEmpty)
        var answer = notice
        answer.answers = first.queries.first?.nonce ?? 0
        return node.receive(.outdatedIncarnation(answer), from: sender)
    }

    /// Returns the hard state on the disk of a driver.
    private static func durableState(of bench: DriverBench) throws -> HardState {
        try #require(try bench.storage.recover().hardState)
    }

    // MARK: Suspects

    @Test("A leader tells a suspect to take a new incarnation: at once, with each heartbeat, and when asked (L3, M10)")
    func tellsSuspect() throws {
        var (leader, effects) = try Self.suspecting()
        var notice = OutdatedIncarnation(highest: TestEngine.member(2).incarnation, acknowledged: 2)
        #expect(effects.notices == [notice])
        #expect(leader.beat([3]).notices == [notice])
        notice.answers = 7
        #expect(leader.receive(.formationQuery(FormationQuery(nonce: 7))).notices == [notice])
    }

    @Test("One of two voters is not told, because the other could not add it again (M10)")
    func twoVoters() throws { #expect(try Self.suspecting(in: TestEngine.membership([1, 2])).1.notices.isEmpty) }

    @Test("A suspect stays one after a new connection, and after a reply from before its loss (L3)")
    func staysSuspect() throws {
        var (leader, _) = try Self.suspecting()
        let attempt = leader.progress(of: 2).attempt - 1
        leader.receive(
            .heartbeatReply(
                HeartbeatReply(term: 2, attempt: attempt, round: 1, hasMatch: true, accepted: 2, matched: 2)))
        leader.step(.connected(TestEngine.member(2)))
        #expect(leader.progress(of: 2).isSuspect)
    }

    @Test(
        "A follower gives up its incarnation only if its own leader is right that it lacks an entry (M10, N6)",
        arguments: [(2, 3, true), (2, 2, false), (3, 3, false)] as [(UInt64, LogIndex, Bool)])
    func complies(sender: UInt64, acknowledged: LogIndex, givesUp: Bool) throws {
        var follower = try TestEngine(log: [1])
        follower.receive(follower.heartbeat(1, at: TestEngine.id(2, 1)))
        let own = follower.engine.member.incarnation
        let effects = Self.tell(&follower, OutdatedIncarnation(highest: own, acknowledged: acknowledged), from: sender)
        #expect(effects.givenUpIncarnations == (givesUp ? [own] : []))
    }

    @Test("A member that is added again while it is leaving has none of its former progress (P2, P3)")
    func addedAgain() throws {
        var (leader, _) = try Self.suspecting()
        leader.acknowledge(3)
        leader.change(.remove(2))
        leader.settle([3])
        let former = try #require(leader.peer(2))
        try #require(former.isSuspect && former.departure != nil)
        leader.change(TestEngine.added(2, as: .learner))
        let fresh = try #require(leader.peer(2))
        #expect(!fresh.isSuspect)
        #expect(fresh.matchIndex == .zero)
        #expect(fresh.attempt > former.attempt)
    }

    @Test("A member that was rolled back to before it joined is invited again (M9, M10)")
    func emptyAgain() throws {
        var leader = try TestEngine.leader()
        #expect(leader.step(.reached(TestEngine.member(2))).adoptions.isEmpty)
        #expect(leader.step(.reached(TestEngine.member(2), isEmpty: true)).adoptions.count == 1)
    }

    // MARK: Volumes of an earlier incarnation

    @Test("A member gives up an incarnation that has a successor, unless it has a leader (M11, N6)", arguments: [0, 2])
    func earlierIncarnation(leader: UInt64) throws {
        var node = try TestEngine()
        if leader > 0 { node.receive(node.heartbeat(1), from: leader) }
        let effects = Self.tell(&node, OutdatedIncarnation(highest: 500), from: 3)
        #expect(effects.givenUpIncarnations == (leader > 0 ? [] : [500]))
    }

    @Test("A leader tells an earlier incarnation that connects or campaigns (M11)")
    func tellsEarlierIncarnation() throws {
        var leader = try TestEngine.leader()
        leader.beat([2], times: 8)
        let earlier = Member(id: 3, incarnation: 5)
        let notices = [OutdatedIncarnation(highest: TestEngine.member(3).incarnation)]
        #expect(leader.step(.connected(earlier)).notices == notices)
        let request = Envelope(from: earlier, to: leader.engine.member, message: leader.voteRequest(9, isPreVote: true))
        #expect(leader.step(.received(request)).notices == notices)
    }

    // MARK: Evidence that the node finds itself

    @Test("Two processes with one start counter have different sessions, read requests and questions (W6, R2, N6)")
    func names() throws {
        var first = try TestEngine(seed: 1)
        var second = try TestEngine(seed: 2)
        try #require(first.engine.hard.startCounter == second.engine.hard.startCounter)
        #expect(first.engine.ownRun != second.engine.ownRun)
        #expect(first.engine.queryNonce != second.engine.queryNonce)
        first.receive(first.heartbeat(1, at: TestEngine.id(1, 1), commit: 1))
        second.receive(second.heartbeat(1, at: TestEngine.id(1, 1), commit: 1))
        let earlier = try #require(first.step(Samples.read(1)).questions.first)
        let own = try #require(second.step(Samples.read(1)).questions.first)
        #expect(second.receive(Samples.readIndexReply(earlier, 1)).readies.isEmpty)
        #expect(second.receive(Samples.readIndexReply(own, 1)).readies.count == 1)
    }

    @Test(
        "A command of another process with this or a later start completes no call, and stops the node (W7, M10)",
        arguments: [1, 2] as [UInt64])
    func laterRun(startCounter: UInt64) throws {
        let bench = try DriverBench(TestEngine.three)
        bench.hear()
        bench.propose(7)
        bench.settle()
        let start = MemberRun.start(counter: startCounter, random: 99)
        bench.commit(ForwardedCommands([[5]], from: MemberRun(member: TestEngine.member(1), start: start)))
        #expect(bench.proposals.errors.map(\.outcome) == [.unknown])
        #expect(bench.failures.errors.map(\.code) == [.amnesiac])
        #expect(try Self.durableState(of: bench).startCounter == startCounter)
    }

    @Test("A command of an earlier start is no evidence of a rollback (M10)")
    func earlierRun() throws {
        let bench = try DriverBench(TestEngine.three)
        bench.hear()
        let start = MemberRun.start(counter: 0, random: 99)
        bench.commit(ForwardedCommands([[5]], from: MemberRun(member: TestEngine.member(1), start: start)))
        #expect(bench.failures.errors.isEmpty)
    }

    /// Returns whether a voter that applies a command of its start 6 stops, and is the same member at start 7.
    private static func keepsVoteAfterLaterRun(voters: UInt64, _ options: RaftOptions = RaftOptions()) throws -> Bool {
        let bench = try DriverBench(TestEngine.membership(Array(1...voters)), options: options)
        bench.hear()
        let start = MemberRun.start(counter: 6, random: 99)
        bench.commit(ForwardedCommands([[5]], from: MemberRun(member: TestEngine.member(1), start: start)))
        let hard = try durableState(of: bench)
        return bench.failures.errors.map(\.code) == [.amnesiac] && hard.member == TestEngine.member(1)
            && hard.startCounter == 6
    }

    @Test(
        "A voter that finds its later run keeps its vote, and continues after that start (M10, W6)", arguments: [2, 3])
    func laterRunKeepsVote(voters: UInt64) throws { #expect(try Self.keepsVoteAfterLaterRun(voters: voters)) }

    @Test("A node that finds its later run stops only when its log has caught up (M10)")
    func laterRunWhileBehind() throws {
        let bench = try DriverBench(TestEngine.three)
        let run = MemberRun(member: TestEngine.member(1), start: MemberRun.start(counter: 6, random: 99))
        let call = ForwardedCall(run: run, serial: 1, lowestUnanswered: 1)
        var builder = EntryBatchBuilder(firstIndex: 2)
        builder.append(.command, term: 2, extensions: EntryExtensions(forwarded: call).encode(), payload: [5])
        builder.append(.command, term: 2, payload: [6])
        let entries = builder.finish()
        bench.append(entries.prefix(through: 2), commit: 3)
        #expect(bench.failures.errors.isEmpty)
        bench.append(entries.slice(from: 3), commit: 3)
        bench.ring()
        bench.settle()
        #expect(bench.failures.errors.map(\.code) == [.amnesiac])
        #expect(try bench.storage.recover().terms.last.index == 3)
    }

    // MARK: The memory of peers

    private static let laterRun = ProcessRun(startCounter: 4, nonce: 1, term: 1)
    private static let revertedRun = ProcessRun(startCounter: 4, nonce: 2, term: 1)

    private static var revertedSoleVoter: ProcessRun {
        var run = revertedRun
        run.isSoleVoter = true
        return run
    }

    /// Returns node 1, after it has seen a later run of each of these peers, and then the reverted one.
    private static func remembering(_ peers: [UInt64]) throws -> DriverBench {
        let bench = try DriverBench(TestEngine.three)
        for peer in peers.map({ TestEngine.member($0) }) {
            bench.driver.host.reached(peer, processRun: laterRun)
            bench.driver.host.reached(peer, processRun: revertedRun)
        }
        bench.settle()
        return bench
    }

    /// Returns the engine of node 1, which has noticed the rollback of these peers.
    private static func doubting(
        _ peers: [UInt64], in membership: Membership = TestEngine.three, _ options: RaftOptions = RaftOptions()
    ) throws -> TestEngine {
        var node = try TestEngine(1, log: [1], membership, commit: 2, options: options)
        for peer in peers {
            node.step(.peerRolledBack(TestEngine.member(peer), evidence: "older"))
        }
        return node
    }

    /// Returns the answers of a node to a pre-vote and a vote of node 2, whose log is as long as its own.
    private static func grants(_ node: TestEngine) -> [Bool] {
        var node = node
        var effects = node.receive(node.voteRequest(2, isPreVote: true))
        effects += node.receive(node.voteRequest(2))
        while node.engine.log.isHardStatePending {
            effects += node.persist()
        }
        return effects.voteReplies.map(\.isGranted)
    }

    private static func acceptsRevertedPeer(_ options: RaftOptions = RaftOptions()) throws -> Bool {
        let host = try DriverBench(TestEngine.three, options: options).driver.host
        host.reached(TestEngine.member(2), processRun: laterRun)
        return host.rejection(of: TestEngine.member(2), processRun: revertedRun) == nil
    }

    @Test("A peer that was rolled back keeps its connection, so that it can learn what it lacks (M10)")
    func keepsConnection() throws { #expect(try Self.acceptsRevertedPeer()) }

    @Test("A rollback is noticed on a connection in either direction (M10)", arguments: [false, true])
    func noticed(isIncoming: Bool) throws {
        let bench = try DriverBench(TestEngine.three)
        let peer = TestEngine.member(2)
        bench.driver.host.reached(peer, processRun: Self.laterRun)
        // The transport may still reject this handshake, as that of a copy (N6).
        _ = bench.driver.host.rejection(of: peer, processRun: Self.revertedRun)
        bench.settle()
        #expect(!bench.engine.withholdsVotes(from: peer))
        if isIncoming {
            bench.driver.host.accepted(peer, processRun: Self.revertedRun)
        } else {
            bench.driver.host.reached(peer, processRun: Self.revertedRun)
        }
        bench.settle()
        #expect(bench.engine.withholdsVotes(from: peer))
    }

    @Test("Further restarts of a peer that was rolled back do not end the doubt (M10)")
    func restartsAgain() throws {
        let bench = try Self.remembering([2])
        bench.driver.host.reached(TestEngine.member(2), processRun: ProcessRun(startCounter: 9, nonce: 3, term: 1))
        bench.settle()
        #expect(bench.engine.withholdsVotes(from: TestEngine.member(2)))
    }

    @Test("A peer that was rolled back gets no vote, and a rejection says whether it lacks committed entries (M10)")
    func getsNoVote() throws {
        #expect(Self.grants(try Self.doubting([])) == [true, true])
        var node = try Self.doubting([2])
        #expect(Self.grants(node) == [false, false])
        let request = VoteRequest(term: 2, round: 1, isPreVote: true, last: TestEngine.id(1, 1))
        #expect(node.receive(.voteRequest(request)).voteReplies.map(\.lacksCommittedEntries) == [true])
    }

    @Test("The vote of a peer that was rolled back does not count (M10)", arguments: [2, 3] as [UInt64])
    func voteDoesNotCount(voter: UInt64) throws {
        var node = try Self.doubting([2])
        var peer = try TestEngine(voter)
        let preVote = try #require(node.deadline().contents.last)
        node.receive(try #require(peer.receive(preVote, from: 1).contents.first), from: voter)
        #expect(node.engine.role == (voter == 2 ? .preCandidate : .candidate))
    }

    @Test(
        "No vote is withheld if the other voters are no quorum (M10)",
        arguments: [([1, 2], [2]), ([1, 2, 3], [2, 3])] as [([UInt64], [UInt64])])
    func indispensable(voters: [UInt64], reverted: [UInt64]) throws {
        #expect(Self.grants(try Self.doubting(reverted, in: TestEngine.membership(voters))) == [true, true])
    }

    @Test(
        "The doubt ends with a report that the peer stores, unless the run before the rollback may have made it (M10)",
        arguments: [false, true], [false, true])
    func doubtEnds(stores: Bool, isAfterRollback: Bool) throws {
        let bench = try Self.remembering([2])
        let before = bench.environment.now()
        bench.ring()
        bench.settle()
        let now = bench.environment.now()
        var report = StandingReport(sent: .init(start: 7, time: now), standing: Standing(of: 2, stores: stores))
        report.echo = StandingReport.Stamp(start: bench.engine.startID, time: isAfterRollback ? now : before)
        bench.receive(.standing(report), from: 2)
        bench.settle()
        #expect(bench.engine.withholdsVotes(from: TestEngine.member(2)) == !(stores && isAfterRollback))
    }

    // MARK: A node that takes itself for the only voter

    /// Returns whether node 1 takes a new incarnation when node 2 rejects it.
    private static func believesRejection(
        in membership: Membership, canReadmit: Bool = true, _ options: RaftOptions = RaftOptions()
    ) throws -> Bool {
        let bench = try DriverBench(membership, options: options)
        bench.driver.host.rejectedAsAmnesiac(by: 2, AmnesiaClaim("older", canReadmit: canReadmit))
        bench.settle()
        let incarnation = try durableState(of: bench).member.incarnation
        return bench.failures.errors.map(\.code) == [.amnesiac] && incarnation > TestEngine.member(1).incarnation
    }

    @Test(
        "The only voter believes a rejection by a cluster that can add it again, also of an unknown node (M10, N6)",
        arguments: [TestEngine.membership([1]), TestEngine.membership([1], learners: [2])], [false, true])
    func rejectedBesideLeader(membership: Membership, canReadmit: Bool) throws {
        #expect(try Self.believesRejection(in: membership, canReadmit: canReadmit) == canReadmit)
    }

    @Test("No other node believes a rejection, because no correct peer sends it one (M10, N6)")
    func wrongRejection() throws { #expect(try !Self.believesRejection(in: TestEngine.three)) }

    @Test("An incarnation that was replaced is not rejected, so that the leader can tell it (M10, M11)")
    func replacedIncarnation() throws {
        let former = TestEngine.member(4)
        let next = Member(id: 4, incarnation: former.incarnation.next(random: 1))
        let membership = try #require(TestEngine.membership([1, 2, 3], learners: [4]).replacing(next))
        let bench = try DriverBench(membership)
        bench.driver.host.reached(former, processRun: Self.laterRun)
        #expect(bench.driver.host.rejection(of: former, processRun: Self.revertedSoleVoter) == nil)
    }

    @Test(
        "A node says in a rejection whether its cluster can add the member again (M10, N6)", arguments: [false, true])
    func claims(hasLeader: Bool) throws {
        let bench = try DriverBench(TestEngine.three)
        bench.driver.host.reached(TestEngine.member(2), processRun: Self.laterRun)
        if hasLeader { bench.hear() }
        let claim = bench.driver.host.rejection(of: TestEngine.member(2), processRun: Self.revertedSoleVoter)
        #expect(claim?.canReadmit == hasLeader)
    }

    @Test(
        "A node that was rolled back to a time when it was the only voter is rejected, because it elects itself (M10)",
        arguments: [[1], [1, 2]] as [[UInt64]])
    func soleVoter(voters: [UInt64]) throws {
        let restored = try DriverBench(TestEngine.membership([1], learners: [2])).driver.host.processRun
        let runs = PeerRuns(own: .unknown)
        runs.show(TestEngine.membership(voters, learners: voters == [1] ? [2] : []))
        runs.remember(
            TestEngine.member(1), ProcessRun(startCounter: restored.startCounter + 1, nonce: 1, term: 2),
            at: .origin)
        #expect(runs.rejection(of: TestEngine.member(1), restored) != nil)
    }

    @Test("A node knows that a member runs for as long as handshakes with it are rejected (M10)")
    func recentRejections() throws {
        let bench = try DriverBench(TestEngine.membership([1], learners: [2, 3]))
        let host = bench.driver.host
        host.reached(TestEngine.member(2), processRun: Self.laterRun)
        _ = host.rejection(of: TestEngine.member(2), processRun: Self.revertedSoleVoter)
        host.rejectedAsAmnesiac(by: 3, AmnesiaClaim("older"))
        bench.settle()
        let now = bench.environment.now()
        #expect(host.recentRejections(bench.engine, at: now).of == [2])
        #expect(host.recentRejections(bench.engine, at: now).by == [3])
        #expect(host.recentRejections(bench.engine, at: now + 6_000_000_000).of.isEmpty)
        #expect(host.recentRejections(bench.engine, at: now + 6_000_000_000).by.isEmpty)
    }

    // MARK: Candidates that lack committed entries

    /// Returns whether node 1 leads with the vote of node 2, after node 3 has denied its pre-vote.
    /// - Parameter commit: The commit index of node 3, whose log is one entry longer than that of node 1.
    private static func winsElection(against commit: LogIndex, isLate: Bool, _ options: RaftOptions = RaftOptions())
        throws -> Bool
    {
        var candidate = try TestEngine(log: [1], options: options)
        var oldest = try TestEngine(2)
        var newest = try TestEngine(3, log: [1, 1], commit: commit)
        let preVote = try #require(candidate.deadline().contents.last)
        let denial = try #require(newest.receive(preVote, from: 1).contents.first)
        let grant = try #require(oldest.receive(preVote, from: 1).contents.first)
        let replies: [(Message, UInt64)] = [(denial, 3), (grant, 2)]
        for (reply, sender) in isLate ? replies.reversed() : replies {
            candidate.receive(reply, from: sender)
        }
        candidate.persist()
        candidate.receive(.voteReply(candidate.vote(term: 2, from: 2)))
        return candidate.engine.role == .leader
    }

    @Test(
        "A restored node does not lead once a voter has told it of committed entries that it lacks (M10)",
        arguments: [2, 3] as [LogIndex], [false, true])
    func olderCopy(commit: LogIndex, isLate: Bool) throws {
        #expect(try Self.winsElection(against: commit, isLate: isLate) == (commit == 2))
    }

    /// Returns the role of node 1 after each of its pre-votes, which node 2 grants before node 3 can answer.
    /// - Parameter answers: For each pre-vote, whether node 3 then reports committed entries; nil if it is silent.
    private static func roles(
        beside answers: [Bool?], hasRestarted: Bool = true, _ options: RaftOptions = RaftOptions()
    )
        throws -> [EngineRole]
    {
        var node = try TestEngine(log: [1], options: options)
        if hasRestarted {
            node = try TestEngine(disk: node.disk, options: options)
        }
        for id: UInt64 in [2, 3] {
            node.step(.reached(TestEngine.member(id)))
        }
        return try answers.map { isVeto in
            var requests: [VoteRequest] = []
            while requests.isEmpty {
                requests = node.deadline().voteRequests
            }
            let request = try #require(requests.first)
            var reply = VoteReply(
                term: 1, askedTerm: request.term, round: request.round, isPreVote: true, isGranted: true)
            node.receive(.voteReply(reply), from: 2)
            let role = node.engine.role
            guard role == .preCandidate, let isVeto else { return role }
            reply.isGranted = false
            reply.lacksCommittedEntries = isVeto
            node.receive(.voteReply(reply), from: 3)
            return node.engine.role
        }
    }

    @Test(
        "After a restart, a pre-vote waits for each connected voter, unless that has missed the last one (V19)",
        arguments: [
            ([true, true], [.preCandidate, .preCandidate]), ([false], [.candidate]),
            ([nil, nil], [.preCandidate, .candidate]),
        ] as [([Bool?], [EngineRole])])
    func awaitsVeto(answers: [Bool?], roles: [EngineRole]) throws { #expect(try Self.roles(beside: answers) == roles) }

    @Test("A node that starts for the first time waits only for a quorum (V19)")
    func firstStart() throws { #expect(try Self.roles(beside: [nil], hasRestarted: false) == [.candidate]) }

    #if TestBuild
    private static let rules: [RuleCheck] = [
        (.electOlderCopy, { try !winsElection(against: 3, isLate: true, $0) }),
        (.giveUpVoteForLaterRun, { try keepsVoteAfterLaterRun(voters: 3, $0) }),
        (.outrunVeto, { try roles(beside: [true], $0) == [.preCandidate] }),
        (.rejectRolledBackPeer, { try acceptsRevertedPeer($0) }),
        (.forgetLaterRuns, { try grants(doubting([2], $0)) == [false, false] }),
        (.doubtIndispensableVoter, { try grants(doubting([2, 3], $0)) == [true, true] }),
        (.trustRolledBackConfiguration, { try believesRejection(in: TestEngine.membership([1]), $0) }),
    ]

    @Test("The tests notice a rule by which a rollback costs the quorum or a member (M10)", arguments: rules.indices)
    func caught(at position: Int) throws { try check(Self.rules[position]) }
    #endif
}

extension Effects {
    fileprivate var notices: [OutdatedIncarnation] {
        contents.compactMap { if case .outdatedIncarnation(let notice) = $0 { notice } else { nil } }
    }

    /// The incarnations that the next one must exceed.
    fileprivate var givenUpIncarnations: [Incarnation] {
        orders.compactMap { if case .giveUpIncarnation(_, let highest) = $0 { highest } else { nil } }
    }
}
