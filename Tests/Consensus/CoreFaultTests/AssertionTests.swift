import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The assertions of release builds")
struct AssertionTests {
    /// Bugs of the engine, each with the rule that it breaks.
    private static let bugs: [(rule: String, apply: @Sendable (inout RaftEngine) -> Void)] = [
        ("V14", { $0.hard.term = 1 }),
        ("V3", { $0.hard.votedFor = nil }),
        ("V3", { $0.hard.votedFor = TestEngine.member(3) }),
        ("C2", { $0.commitIndex = 2 }),
        ("L2", { $0.log.truncate(after: 2) }),
        (
            "L2",
            { engine in
                engine.log.truncate(after: 1)
                engine.log.append(TestEngine.log([2, 2]).slice(from: 2))
            }
        ),
        ("C4", { $0.applySubmitted = 2 }),
    ]

    @Test("A violation stops the node with its rule, and nothing of the step leaves it (K6)", arguments: bugs.indices)
    func violation(_ number: Int) throws {
        let node = try TestEngine(log: [1, 1], term: 2, votedFor: 2, commit: 3)
        var engine = node.engine
        Self.bugs[number].apply(&engine)
        engine.persist()
        engine.send(node.heartbeat(2), to: TestEngine.member(2))
        engine.step(.logTimeRead, at: node.now)
        let effects = engine.drainEffects()
        #expect(engine.hasFailed)
        #expect(effects.fences.map { $0.contains("(rule \(Self.bugs[number].rule))") } == [true])
        #expect(effects.messages.isEmpty)
        #expect(effects.writes.isEmpty)
    }

    @Test("No sequence of wrong messages from members triggers an assertion (K6, N6)")
    func wrongMessages() throws {
        for seed: UInt64 in 1...300 {
            var random = RandomNumbers(seed: seed)
            var node = try TestEngine(log: [1, 2], commit: 2, seed: seed)
            if seed.isMultiple(of: 3) {
                node.lead()
            } else if seed.isMultiple(of: 2) {
                // It then accepts a snapshot of entries that it has.
                node.step(.machineHalted(RaftStatus.Halt(index: 1, reason: "a test", cause: .corruption)))
            }
            // The other invariants assume honest members, so the test steps the engine without `TestEngine`.
            var engine = node.engine
            for _ in 0..<60 where !engine.hasFailed {
                node.pass(milliseconds: random.next(in: 0...200))
                let sender = TestEngine.member(random.next(in: 2...3))
                let message = Self.message(to: engine, node, &random)
                engine.step(.received(Envelope(from: sender, to: engine.member, message: message)), at: node.now)
                engine.step(.deadlineReached, at: node.now)
                Self.completeEffects(of: &engine, at: node.now)
            }
            #expect(engine.watermarks.violation == nil, "seed \(seed)")
        }
    }

    @Test("A snapshot without a body does not replace the log (N6)")
    func emptySnapshot() throws {
        var node = try TestEngine()
        let snapshot = Snapshot(
            last: TestEngine.id(9, 2), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three))
        node.receive(.installSnapshot(InstallSnapshot(term: 2, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])))
        #expect(node.engine.snapshots.receiving == nil)
    }

    /// Returns a message whose numbers are near those of the engine, and otherwise arbitrary.
    private static func message(to engine: RaftEngine, _ node: TestEngine, _ random: inout RandomNumbers) -> Message {
        let term = Term(engine.term.rawValue - 1 + random.next(in: 0...2))
        let index = LogIndex(random.next(in: 0...engine.log.last.index.rawValue + 1))
        let other = Term(random.next(in: 1...term.rawValue + 1))
        let position = LogID(
            term: random.next(in: 0...3) > 0 ? engine.log.terms.term(at: index) ?? other : other, index: index)
        let commit = LogIndex(random.next(in: 0...index.rawValue + 2))
        let flag = random.next(in: 0...1) == 1
        switch random.next(in: 0...7) {
        case 0, 1: return node.append(term, after: position, [other, flag ? other : max(other, term)], commit: commit)
        case 2: return node.heartbeat(term, at: position, commit: commit)
        case 3: return node.voteRequest(term, isPreVote: flag, transferredFrom: engine.term)
        case 4:
            return .voteReply(
                VoteReply(
                    term: engine.term, askedTerm: flag ? engine.term.next : engine.term,
                    round: engine.election.campaign, isPreVote: flag, isGranted: true))
        case 5: return .timeoutNow(TimeoutNow(term: term, last: engine.log.last))
        case 6:
            let outcome: AppendReply.Outcome = flag ? .matched(index) : .conflict(hint: position)
            return .appendReply(
                AppendReply(term: term, attempt: engine.progress.last?.attempt ?? 1, sequence: 1, outcome: outcome))
        default:
            var snapshot = Snapshot(
                last: LogID(term: other, index: index.next), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three))
            snapshot.size = 1
            return .installSnapshot(InstallSnapshot(term: term, attempt: 1, snapshot: snapshot, offset: 0, bytes: []))
        }
    }

    /// Completes all writes, received snapshots and orders for the state machine.
    private static func completeEffects(of engine: inout RaftEngine, at now: Instant) {
        while !engine.effects.isEmpty {
            let effects = engine.drainEffects()
            for order in effects.orders {
                switch order {
                case .apply(let index) where engine.halt == nil: engine.step(.applied(through: index), at: now)
                case .restore(let snapshot): engine.step(.applied(through: snapshot.last.index), at: now)
                case .receiveSnapshot(let snapshot, _, _):
                    engine.step(.snapshotReceived(snapshot.id, written: 1, isWhole: true), at: now)
                default: break
                }
            }
            for id in effects.writeIDs {
                engine.step(.persisted(id), at: now)
            }
        }
    }
}
