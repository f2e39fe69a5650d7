@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rule M9: when a cluster is formed.
@Suite("Forming a cluster")
struct FormationTests {
    static func members(_ ids: [UInt64]) -> [FormationMember] {
        ids.map { FormationMember(id: NodeID($0), addresses: ["memory:\($0)"]) }
    }

    static func answer(_ engine: TestEngine, _ cluster: ClusterID? = nil) -> Message {
        .formationAnswer(FormationAnswer(nonce: engine.engine.formation?.nonce ?? 0, cluster: cluster))
    }

    /// Lets `sender` name its cluster to the engine, and confirm it when the engine asks.
    static func adopt(_ engine: inout TestEngine, _ cluster: ClusterID = TestEngine.cluster, by sender: UInt64 = 1) {
        for query in engine.receive(.adopt(Adopt(cluster: cluster)), from: sender).queries {
            engine.receive(.formationAnswer(FormationAnswer(nonce: query.nonce, cluster: cluster)), from: sender)
        }
    }

    @Test("The first entry is written only after every named member has answered that it is pristine (M9)")
    func waitsForAll() throws {
        var engine = try TestEngine(pristine: 1)
        engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        engine.receive(Self.answer(engine), from: 2)
        engine.receive(Self.answer(engine), from: 2)
        #expect(engine.writes.isEmpty && engine.engine.hard.cluster == nil)
        let effects = engine.receive(Self.answer(engine), from: 3)
        #expect(effects.writes.map(\.entries.count) == [1] && effects.outcomes.isEmpty)
        let done = engine.persist()
        #expect(done.outcomes == [.formed(try #require(engine.engine.hard.cluster))])
        #expect(engine.engine.membership.members.map(\.member) == [1, 2, 3].map(TestEngine.member))
    }

    @Test("If two of three nodes lost their data, they form no second cluster, and the error names the third (M9)")
    func emptyVolumes() throws {
        var engine = try TestEngine(pristine: 1)
        engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        engine.receive(Self.answer(engine), from: 2)
        let old = try TestEngine(3)
        let effects = engine.receive(Self.answer(engine, old.engine.hard.cluster), from: 3)
        guard case .failed(let reason)? = effects.outcomes.last else {
            Issue.record("not refused")
            return
        }
        #expect(reason.contains("node 3 at memory:3 has history in cluster \(TestEngine.cluster)"))
        #expect(engine.writes.isEmpty && engine.engine.membership.isEmpty && engine.engine.hard.cluster == nil)
    }

    @Test("A node answers that it is pristine, or names its cluster (M9)")
    func answers() throws {
        var pristine = try TestEngine(pristine: 2)
        var member = try TestEngine(3)
        for (cluster, effects) in [
            (nil, pristine.receive(.formationQuery(FormationQuery(nonce: 4)), from: 1)),
            (TestEngine.cluster, member.receive(.formationQuery(FormationQuery(nonce: 4)), from: 1)),
        ] {
            #expect(effects.contents == [.formationAnswer(FormationAnswer(nonce: 4, cluster: cluster))])
        }
    }

    @Test("A member that does not answer is asked again, and named in the progress (M9)")
    func unreachableMember() throws {
        var engine = try TestEngine(pristine: 1)
        engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        engine.receive(Self.answer(engine), from: 2)
        var effects = Effects()
        for _ in 0..<20 { effects += engine.deadline() }
        #expect(effects.events == [.formationWaiting([3])] && effects.outcomes.isEmpty)
        #expect(effects.messages.count { $0.to == Member(id: 3, incarnation: .unknown) } > 3)
        #expect(engine.writes.isEmpty)
    }

    @Test("Only the node with the lowest id writes the first entry, and the others wait for it (M9)")
    func othersWait() throws {
        var second = try TestEngine(pristine: 2)
        var effects = second.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        for _ in 0..<20 { effects += second.deadline() }
        // The others only ask whether the cluster exists already.
        #expect(second.writes.isEmpty)
        Self.adopt(&second)
        second.persist()
        let entry = TestEngine.log([])
        effects = second.receive(
            .appendEntries(
                AppendEntries(
                    term: 1, attempt: 1, sequence: 1, previous: .zero, leaderCommit: 0, entries: entry)), from: 1)
        #expect(effects.outcomes == [.formed(TestEngine.cluster)])
    }

    @Test("If the other named nodes already belong to a cluster, the call fails, and nothing is written (M9, M10)")
    func waitsInVain() throws {
        var third = try TestEngine(pristine: 3)
        third.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        var effects = Effects()
        for _ in 0..<10 {
            effects += third.deadline()
            guard let nonce = third.engine.formation?.nonce else { break }
            for id: UInt64 in [1, 2] {
                effects += third.receive(
                    .formationAnswer(FormationAnswer(nonce: nonce, cluster: TestEngine.cluster)), from: id)
            }
        }
        guard case .failed(let reason) = effects.outcomes.last else {
            Issue.record("the call was not refused: \(effects.outcomes)")
            return
        }
        #expect(reason.contains("\(TestEngine.cluster)"))
        #expect(third.writes.isEmpty && third.engine.hard.cluster == nil)
    }

    @Test("Answers to another call, or from nodes that were not named, are ignored (M9)")
    func foreignAnswers() throws {
        var engine = try TestEngine(pristine: 1)
        engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2])))
        engine.receive(.formationAnswer(FormationAnswer(nonce: 1, cluster: nil)), from: 2)
        engine.receive(Self.answer(engine), from: 3)
        #expect(engine.writes.isEmpty)
    }

    @Test("A pristine node accepts a cluster only for its own incarnation, and a member accepts none (M9, M10)")
    func adoption() throws {
        let other = ClusterID(high: 1, low: 1)
        var member = try TestEngine()
        member.receive(.adopt(Adopt(cluster: other)))
        #expect(member.engine.hard.cluster == TestEngine.cluster && member.writes.isEmpty)
        var pristine = try TestEngine(pristine: 1)
        for incarnation: Incarnation in [.unknown, 5] {
            pristine.step(
                .received(
                    Envelope(
                        from: TestEngine.member(2), to: Member(id: 1, incarnation: incarnation),
                        message: .adopt(Adopt(cluster: other)))))
        }
        #expect(pristine.engine.hard.cluster == nil)
        Self.adopt(&pristine, other, by: 2)
        #expect(pristine.engine.hard.cluster == other && pristine.writes.count == 1)
    }

    @Test("A waiting node accepts a cluster only from its founders, and only as an answer (M9, N6)")
    func captured() throws {
        let other = ClusterID(high: 1, low: 1)
        var waiting = try TestEngine(pristine: 2)
        waiting.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2, 3])))
        #expect(waiting.receive(.adopt(Adopt(cluster: other)), from: 9).isEmpty)
        let answer = FormationAnswer(nonce: waiting.engine.queryNonce, cluster: other)
        waiting.receive(.formationAnswer(answer), from: 9)
        // A message from a founder makes the node ask that founder, which answers that it has no cluster.
        let asked = waiting.receive(.adopt(Adopt(cluster: other)), from: 1)
        #expect(asked.messages.map(\.to) == [Member(id: 1, incarnation: .unknown)] && asked.queries.count == 1)
        waiting.receive(.formationAnswer(FormationAnswer(nonce: waiting.engine.queryNonce, cluster: nil)), from: 1)
        #expect(waiting.engine.hard.cluster == nil && waiting.writes.isEmpty)
        Self.adopt(&waiting, by: 3)
        #expect(waiting.engine.hard.cluster == TestEngine.cluster)
    }

    @Test("A node without a cluster ignores everything but formation (M9)")
    func nothingBeforeFormation() throws {
        var pristine = try TestEngine(pristine: 1)
        for message in [Samples.voteRequest(5), pristine.append(5, after: .zero, [5]), pristine.heartbeat(5)] {
            #expect(pristine.receive(message).isEmpty)
        }
        #expect(pristine.engine.term == 0)
    }

    @Test("A call without this node, without members, or with a duplicate id is refused (M5, M9)")
    func impossibleMembers() throws {
        for ids: [UInt64] in [[2, 3], [], [1, 1], [0, 1]] {
            var engine = try TestEngine(pristine: 1)
            let effects = engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members(ids)))
            guard case .failed? = effects.outcomes.last else {
                Issue.record("not refused: \(ids)")
                continue
            }
            #expect(engine.writes.isEmpty)
        }
    }

    @Test(
        "A call on a member of a formed cluster succeeds, and one for other nodes is refused (M9)"
    )
    func repeatedCall() throws {
        var engine = try TestEngine()
        for ids: [UInt64] in [[1, 2, 3], [1, 2], [1]] {
            let effects = engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members(ids)))
            #expect(effects.outcomes == [.formed(TestEngine.cluster)] && effects.orders.count == 1)
            #expect(effects.messages.isEmpty && effects.writes.isEmpty)
        }
        let formations = engine.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([2, 3]))).outcomes
        guard case .failed(let reason)? = formations.last else {
            Issue.record("not refused")
            return
        }
        #expect(reason.contains("with members 1, 2, 3"))
    }

    @Test("A waiting node accepts a first configuration with other members than its call named (M9)")
    func changedMeanwhile() throws {
        var second = try TestEngine(pristine: 2)
        second.step(.bootstrapRequested(CallID(rawValue: 1), Self.members([1, 2])))
        Self.adopt(&second)
        second.persist()
        let effects = second.receive(
            .appendEntries(
                AppendEntries(
                    term: 1, attempt: 1, sequence: 1, previous: .zero, leaderCommit: 0, entries: TestEngine.log([]))),
            from: 1)
        #expect(effects.outcomes == [.formed(TestEngine.cluster)])
    }
}
