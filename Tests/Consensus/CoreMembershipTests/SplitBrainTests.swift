import RaftMembership
import RaftMemory
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rules M9 and M12: neither a wiped founder nor a restored node starts a second cluster beside a survivor.
@Suite("Bootstraps and restores beside survivors")
struct SplitBrainTests {
    private static let other = ClusterID(high: 9, low: 9)
    private static let survivor = Namesake(member: TestEngine.member(4), cluster: other)

    private func bootstrap(_ engine: inout TestEngine, _ ids: [UInt64]) -> Effects {
        engine.step(.bootstrapRequested(CallID(rawValue: 1), FormationTests.members(ids)))
    }

    private func failure(in effects: Effects) -> String {
        if case .failed(let reason)? = effects.outcomes.last { reason } else { "" }
    }

    /// Returns an empty node that has just started, and listens for two seconds.
    private func listening(_ id: UInt64) throws -> TestEngine {
        var node = try TestEngine(pristine: id)
        node.engine.times.listensUntil = node.now + 2_000_000_000
        return node
    }

    private func answer(of node: inout TestEngine, to asker: UInt64) throws -> FormationAnswer {
        let effects = node.receive(.formationQuery(FormationQuery(nonce: 4)), from: asker)
        let answers = effects.contents.compactMap { if case .formationAnswer(let answer) = $0 { answer } else { nil } }
        return try #require(answers.first)
    }

    // MARK: Founders

    @Test("A founder bootstraps only after it has listened for survivors (M9)")
    func listens() throws {
        var founder = try listening(1)
        let end = founder.engine.times.listensUntil
        #expect(bootstrap(&founder, [1]).writes.isEmpty)
        for _ in 0..<100 where founder.writes.isEmpty { founder.deadline() }
        #expect(founder.now == end && founder.engine.hard.cluster != nil)
    }

    @Test(
        "A founder that meets a survivor outside its members abandons the bootstrap, and can be adopted (M9)",
        arguments: [1, 2] as [UInt64], [true, false])
    func abandons(id: UInt64, isMetFirst: Bool) throws {
        var founder = try listening(id)
        var effects = Effects()
        if isMetFirst { founder.step(.namesakesChanged([Self.survivor])) }
        effects += bootstrap(&founder, [1, 2])
        effects += founder.step(.namesakesChanged([Self.survivor]))
        #expect(failure(in: effects).contains("node 4 at another address has history in cluster \(Self.other)"))
        #expect(founder.writes.isEmpty)
        FormationTests.adopt(&founder, Self.other, by: 4)
        #expect(founder.engine.hard.cluster == Self.other)
    }

    @Test("An empty node names a survivor to a founder, but not the restored node that asks (M9, M12)")
    func namesSurvivor() throws {
        var node = try listening(2)
        #expect(try answer(of: &node, to: 1).isListening)
        node.step(.namesakesChanged([Self.survivor]))
        #expect(try answer(of: &node, to: 1).survivor == Self.survivor)
        #expect(try answer(of: &node, to: 4).survivor == nil)
    }

    @Test("A founder counts no answer of a member that still listens, and gives up if one names a survivor (M9)")
    func heedsMembers() throws {
        var founder = try TestEngine(pristine: 1)
        _ = bootstrap(&founder, [1, 2])
        var answer = FormationAnswer(nonce: try #require(founder.engine.formation).nonce, isListening: true)
        #expect(founder.receive(.formationAnswer(answer), from: 2).isEmpty)
        answer.isListening = false
        answer.survivor = Self.survivor
        #expect(failure(in: founder.receive(.formationAnswer(answer), from: 2)).contains("node 4"))
        #expect(founder.writes.isEmpty)
    }

    @Test("A namesake is reported by a leader, which goes on leading (M9)")
    func servingCluster() throws {
        var leader = try TestEngine.leader()
        #expect(leader.step(.namesakesChanged([Self.survivor])).events == [.namesakeFound(Self.survivor)])
        #expect(leader.propose([[1]]).count == 1)
    }

    // MARK: Restores

    /// Returns node 2, restored from a backup in which nodes 1 and 3 were voters and node 5 a learner.
    private func restored() throws -> TestEngine {
        let backup = TestEngine.membership([1, 2, 3], learners: [5])
        var membership = TestEngine.membership([2])
        membership.pendingRestore = backup.roles(without: 2)
        return try TestEngine(2, membership, commit: 1)
    }

    @Test("A restored node serves nothing until all peers are empty, and then adds them with their roles (M12)")
    func addsPeers() throws {
        var node = try restored()
        for _ in 0..<5 { node.deadline() }
        _ = bootstrap(&node, [1, 2, 3, 5, 6])
        for id: UInt64 in [1, 3, 5] { node.receive(FormationTests.answer(node), from: id) }
        node.receive(FormationTests.answer(node, Self.other), from: 6)
        for _ in 0..<5 { node.deadline() }
        #expect(node.engine.role == .follower && node.writes.isEmpty && !node.engine.hasCaughtUp)
        #expect(node.propose([[1]]).rejection == .notFormed)
        #expect(try TestEngine(disk: node.disk).engine.isRestorePending)

        // A peer with the identity of this cluster is no obstacle.
        node.receive(FormationTests.answer(node, TestEngine.cluster), from: 6)
        #expect(node.persist().outcomes == [.formed(TestEngine.cluster)])
        let members = node.engine.membership.members
        #expect(members.map(\.member) == [1, 2, 3, 5, 6].map(TestEngine.member))
        #expect(members.filter(\.promoteWhenCaughtUp).map(\.member.id) == [1, 3, 6])

        // The wait has ended for good.
        var restarted = try TestEngine(disk: node.disk)
        restarted.step(.namesakesChanged([Self.survivor]))
        restarted.deadline()
        restarted.persist()
        #expect(restarted.engine.role == .leader)
    }

    @Test("A restored node waits while it or a peer is in contact with a survivor (M12)")
    func waitsForSurvivors() throws {
        var node = try restored()
        _ = bootstrap(&node, [1, 2, 3])
        node.step(.namesakesChanged([Self.survivor]))
        node.receive(FormationTests.answer(node), from: 1)
        let nonce = try #require(node.engine.formation).nonce
        let unseen = Namesake(member: TestEngine.member(7), cluster: Self.other)
        node.receive(.formationAnswer(FormationAnswer(nonce: nonce, survivor: unseen)), from: 3)
        #expect(node.engine.knownNamesakes == [Self.survivor, unseen] && node.engine.formation?.missing == [3])
        node.receive(FormationTests.answer(node), from: 3)
        #expect(node.writes.isEmpty)
        #expect(node.step(.namesakesChanged([])).writes.count == 1)
    }

    @Test(
        "An answer stops counting when its sender meets a survivor, or disconnects (M9, M12)", arguments: [true, false])
    func outdatedAnswer(disconnects: Bool) throws {
        var node = try restored()
        _ = bootstrap(&node, [1, 2, 3])
        node.receive(FormationTests.answer(node), from: 1)
        var effects = Effects()
        for _ in 0..<5 { effects += node.deadline() }
        #expect(effects.messages.contains { $0.to.id == 1 })
        let answer = FormationAnswer(nonce: try #require(node.engine.formation).nonce, survivor: Self.survivor)
        _ = disconnects ? node.step(.disconnected(1)) : node.receive(.formationAnswer(answer), from: 1)
        node.receive(FormationTests.answer(node), from: 3)
        #expect(node.writes.isEmpty && node.engine.formation?.missing == [1])
    }

    @Test("A restored node that is to run alone does not wait (M12)", arguments: [[], [2]] as [[UInt64]])
    func alone(members: [UInt64]) throws {
        var node = try restored()
        node.engine.times.listensUntil = .distantFuture
        node.step(.namesakesChanged([Self.survivor]))
        #expect(bootstrap(&node, members).writes.count == 1 && !node.engine.isRestorePending)
    }
}
