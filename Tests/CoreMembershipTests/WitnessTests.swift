@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Testing

/// Rules X1 to X4 on witnesses and their leaders.
@Suite("Witnesses")
struct WitnessTests {
    static func append(_ entries: EntryBatch, after previous: LogID, sequence: UInt64 = 1) -> Message {
        .appendEntries(
            AppendEntries(
                term: 2, stream: 1, sequence: sequence, previous: previous, leaderCommit: 0, entries: entries))
    }

    @Test("A leader sends a witness only kind, term and index of commands, but whole configurations (X2)")
    func sendsPositions() throws {
        var leader = try TestEngine.leader(1, Samples.threeWithWitness)
        for peer in [2, 3] as [UInt64] { leader.acknowledge(peer) }
        let effects = leader.propose([[1, 2, 3], [4]]).effects
        let whole = try #require(effects.appends(to: 2).first?.entries)
        // The witness gets them only when both full members have written them (rule X4).
        #expect((effects + leader.persist()).appends(to: 3).isEmpty)
        let thin = try #require(leader.acknowledge(2).appends(to: 3).first?.entries)
        #expect(whole.count == 2 && whole.replicaKind == .whole && thin.replicaKind == .positions)
        #expect((0..<2).allSatisfy { thin.id(at: $0) == whole.id(at: $0) && thin.kind(at: $0) == .command })
        #expect(thin.byteCount == 2 * EntryHeader.size)
        leader.settle([2, 3])
        let change = leader.change(.setAddresses(2, ["memory:9"]))
        leader.acknowledge(2)
        #expect(leader.persist().appends(to: 3).first?.entries == change.appends(to: 2).first?.entries)
    }

    @Test("A removed leader sends a witness only entries that a full voter has on its disk (X4, M4)")
    func leaderOutside() throws {
        // Found by short seed 5008237: node 1 had transferred leadership, node 2 lacked entries of the witness, and no
        // node could lead.
        var leader = try TestEngine.leader(1, Samples.threeWithWitness)
        leader.settle([2, 3])
        leader.change(.remove(1))
        leader.persist()
        for peer in [2, 3] as [UInt64] { leader.acknowledge(peer) }
        let removal = leader.engine.log.last
        #expect(!leader.engine.membership.isJoint && leader.engine.ownSlot == nil)
        let effects = leader.persist()
        #expect(effects.appends(to: 3).isEmpty && leader.engine.log.flushed == removal.index)
        let learned = leader.receive(leader.matched(removal.index, by: 2), from: 2)
        #expect(learned.appends(to: 3).map(\.entries.lastIndex) == [removal.index])
    }

    @Test("Entries from storage are also sent to a witness only as far as the full voters have them (X4)")
    func readFromStorage() throws {
        var leader = try TestEngine(log: [1, 1, 1], Samples.threeWithWitness)
        leader.answersReads = false
        leader.lead()
        leader.acknowledge(2)
        let shared = leader.engine.log.last.index
        leader.propose([[1]])
        leader.persist()
        let asked = leader.receive(leader.conflict(TestEngine.id(1, 1), by: 3), from: 3)
        guard case .readEntries(2, shared, let peer, let stream)? = asked.orders.last else {
            Issue.record("the entries that both full voters have are not read")
            return
        }
        // The limit may have been higher when a read was ordered.
        var parts = [leader.stored(from: 2, through: shared.next)]
        while let last = parts.last?.lastIndex, last <= shared {
            parts.append(leader.stored(from: last.next, through: shared.next))
        }
        let effects = leader.step(.entriesRead(EntryBatch.joining(parts), for: peer, stream: stream))
        #expect(effects.appends(to: 3).map(\.entries.lastIndex) == [shared])
    }

    @Test("A leader and a witness are a majority of three (X3)")
    func counts() throws {
        var leader = try TestEngine.leader(1, Samples.threeWithWitness, with: [3])
        leader.propose([[1]])
        leader.persist()
        leader.beat([3], times: 8)
        #expect(leader.engine.commitIndex == leader.engine.log.last.index.previous)
        leader.acknowledge(3)
        #expect(leader.engine.commitIndex == leader.engine.log.last.index)
    }

    @Test("Entries without bodies keep their format through encoding, and other entries cannot imitate them (X2)")
    func bytes() throws {
        let thin = Samples.commands(3, from: 5).withoutBodies()
        let again = try EntryBatch(
            verifying: thin.withUnsafeBytes { [UInt8]($0) }, firstIndex: 5, count: 3)
        #expect(again == thin && again.replicaKind == .positions && !again.isPlain)
        #expect(again.withoutBodies() == thin)
        let golden = Samples.commands(1, from: 9, term: 3).withoutBodies().withUnsafeBytes { [UInt8]($0) }
        #expect(
            Samples.hex(golden) == "01020100" + "a8feda74" + "0300000000000000" + "0900000000000000" + "00000000"
                + "00000000")
        for position in 0..<3 {
            try again.withUnsafeBytes(ofEntryAt: position) { try EntryBatch.checkMeaning(.command, of: $0) }
            #expect(again.isWithoutBody(at: position))
        }
        var forged = Samples.commands(1, from: 1).withUnsafeBytes { [UInt8]($0) }
        for flags in [1, 2] as [UInt8] {
            forged[2] = flags
            #expect(throws: StorageError.self) {
                try forged.withUnsafeBytes { try EntryBatch.checkMeaning(.command, of: $0) }
            }
        }
    }

    @Test("A witness stores entries without bodies and votes, but never campaigns or answers reads (X2, X3)")
    func keepsPositions() throws {
        var witness = try TestEngine(3, Samples.threeWithWitness)
        let effects =
            witness.receive(Self.append(Samples.commands(2, from: 2).withoutBodies(), after: TestEngine.id(1, 1)))
            + witness.persist()
        #expect(effects.matches.last == 3 && witness.engine.log.replicaKind == .positions && witness.engine.isWitness)
        let read = witness.step(.readRequested(ReadID(rawValue: 1), .follower))
        #expect(read.orders.contains { if case .readFailed(_, .witness) = $0 { true } else { false } })
        #expect(!witness.engine.mayCampaign)
        for _ in 0..<5 { witness.deadline() }
        #expect(witness.engine.role == .follower && witness.engine.term == 2)
    }

    @Test("A log has all commands with bodies or all without, and a mixture fences the node (X2)")
    func oneCopy() throws {
        for isThin in [true, false] {
            let entries = Samples.commands(2, from: 2)
            let later = Samples.commands(2, from: 4)
            var node = try TestEngine(2, TestEngine.three)
            node.receive(
                Self.append(isThin ? entries : entries.withoutBodies(), after: TestEngine.id(1, 1)))
            let last = node.engine.log.last
            let effects = node.receive(
                Self.append(isThin ? later.withoutBodies() : later, after: last, sequence: 2))
            #expect(node.engine.hasFailed && node.engine.log.last == last && effects.writes.isEmpty)
            #expect(effects.fences.first?.contains("empty its data directory") == true)
        }
    }

    @Test("A node with a full copy cannot become a witness on the same data, nor the reverse (X2)")
    func otherCopy() throws {
        for (id, isThin) in [(2, true), (3, false)] as [(UInt64, Bool)] {
            var node = try TestEngine(id, TestEngine.membership([1]))
            let entries = Samples.commands(2, from: 2)
            node.receive(Self.append(isThin ? entries.withoutBodies() : entries, after: TestEngine.id(1, 1)))
            let named = node.receive(
                node.append(2, after: node.engine.log.last, configurations: [Samples.threeWithWitness], sequence: 2))
            #expect(node.engine.hasFailed, "\(id)")
            #expect(named.fences.first?.contains("empty its data directory") == true)
        }
    }

    @Test("A witness's snapshot fences a full member before anything is kept, and the reverse (X2)")
    func snapshotOfOtherCopy() throws {
        for isThin in [true, false] {
            var node = try TestEngine(2, TestEngine.three)
            let entries = Samples.commands(2, from: 2)
            node.receive(Self.append(isThin ? entries.withoutBodies() : entries, after: TestEngine.id(1, 1)))
            var snapshot = Snapshot(
                last: TestEngine.id(9, 2), cluster: TestEngine.cluster,
                configuration: LoggedMembership(id: TestEngine.id(8, 2), membership: TestEngine.membership([1, 3])))
            snapshot.size = isThin ? 4096 : 0
            let effects = node.receive(
                .installSnapshot(InstallSnapshot(term: 2, stream: 1, snapshot: snapshot, offset: 0, bytes: [])))
            #expect(node.engine.hasFailed && effects.writes.isEmpty, "\(isThin)")
            #expect(effects.fences.first?.contains("empty its data directory") == true)
            #expect(!effects.orders.contains { if case .receiveSnapshot = $0 { true } else { false } })
        }
    }

    @Test("A read from before a node knew that it is a witness fails (X3, R7)")
    func readBefore() throws {
        var node = try TestEngine(4, TestEngine.three)
        node.receive(node.append(2, after: TestEngine.id(1, 1), commit: 1))
        let question = try #require(node.step(Samples.read(1)).questions.first)
        #expect(node.receive(Samples.readIndexReply(question, 3)).readies.isEmpty)
        let thin = Samples.commands(2, from: 2).withoutBodies()
        node.receive(
            .appendEntries(
                AppendEntries(
                    term: 2, stream: 1, sequence: 2, previous: TestEngine.id(1, 1), leaderCommit: 3, entries: thin)))
        let effects = node.persist()
        #expect(node.engine.isWitness && effects.applies == [3])
        #expect(effects.readies.isEmpty && effects.failedReads.map(\.rawValue) == [1])
    }

    @Test("A node that no configuration names takes no snapshot before its first command (X2)")
    func noSnapshotYet() throws {
        func ask(_ node: inout TestEngine) -> Bool {
            node.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
                .orders.contains { if case .takeSnapshot = $0 { true } else { false } }
        }
        func follower(_ id: UInt64) throws -> TestEngine {
            var node = try TestEngine(id, TestEngine.three)
            node.receive(node.append(2, after: TestEngine.id(1, 1), commit: 1))
            node.persist()
            return node
        }
        var nonMember = try follower(4)
        #expect(nonMember.engine.commitIndex == 1 && !ask(&nonMember))
        nonMember.receive(nonMember.append(2, after: TestEngine.id(1, 1), [2], commit: 2, sequence: 2))
        nonMember.persist()
        #expect(ask(&nonMember))
        var member = try follower(1)
        #expect(ask(&member))
    }

    @Test("The snapshot of a witness has no body, and can be installed (X2)")
    func snapshots() throws {
        var leader = try TestEngine.leader(1, Samples.threeWithWitness)
        leader.settle([2, 3])
        var whole = Snapshot(
            last: leader.engine.log.last, cluster: TestEngine.cluster, configuration: leader.engine.committed)
        whole.size = 4096
        whole.checksum = 77
        let thin = whole.withoutBody()
        #expect(thin.isWithoutBody && thin.last == whole.last && thin.configuration == whole.configuration)
        var witness = try TestEngine(3, Samples.threeWithWitness)
        func offer() -> Effects {
            witness.receive(
                .installSnapshot(InstallSnapshot(term: 2, stream: 1, snapshot: thin, offset: 0, bytes: [])))
        }
        #expect(offer().orders.contains { if case .receiveSnapshot = $0 { true } else { false } })
        witness.step(.snapshotReceived(thin.id, written: 0, isWhole: true))
        let restored = witness.persist()
        #expect(restored.orders.contains { if case .restore(thin) = $0 { true } else { false } })
        witness.step(.applied(through: thin.last.index))
        #expect(witness.engine.log.base == thin.last && witness.engine.log.replicaKind == .positions)
    }

    @Test("A snapshot is reported as installed only in a durable term (V14)")
    func installedInDurableTerm() throws {
        var leader = try TestEngine.leader(1, Samples.threeWithWitness)
        leader.settle([2, 3])
        let thin = Snapshot(
            last: leader.engine.log.last, cluster: TestEngine.cluster, configuration: leader.engine.committed
        ).withoutBody()
        var witness = try TestEngine(3, Samples.threeWithWitness)
        func offer(_ term: Term, from leader: UInt64) -> Effects {
            witness.receive(
                .installSnapshot(InstallSnapshot(term: term, stream: 1, snapshot: thin, offset: 0, bytes: [])),
                from: leader)
        }
        func installed(_ effects: Effects) -> [Term] {
            effects.contents.compactMap { message in
                guard case .installSnapshotReply(let reply) = message, case .installed = reply.outcome else {
                    return nil
                }
                return reply.term
            }
        }
        _ = offer(2, from: 1)
        witness.step(.snapshotReceived(thin.id, written: 0, isWhole: true))
        witness.persist()
        // While the state machine restores the snapshot, the next leader sends a request, and its term is not durable
        // yet.
        witness.receive(witness.append(3, after: LogID(term: 3, index: thin.last.index + 5)), from: 2)
        #expect(installed(witness.step(.applied(through: thin.last.index))).isEmpty)
        #expect(installed(offer(3, from: 2)).isEmpty)
        witness.persist()
        #expect(installed(offer(3, from: 2)) == [3])
        // The same holds if the snapshot is the leader's first message.
        #expect(installed(offer(4, from: 1)).isEmpty)
        witness.persist()
        #expect(installed(offer(4, from: 1)) == [4])
    }

    @Test("A change is refused if any step would leave a majority of witnesses (X1)")
    func everyStepHasCopies() throws {
        let five = Samples.membership([1, 2, 3, 4, 5], witnesses: [4, 5])
        var leader = try TestEngine.leader(1, five, with: [2, 3])
        leader.beat([2, 3, 4, 5])
        let refused = leader.change(.remove(2), .remove(3)).outcomes.first?.failure
        #expect(refused?.contains("below a majority") == true)
        #expect(leader.change(.remove(2), call: 2).outcomes.isEmpty && leader.engine.membership.isJoint)
    }

    @Test("Learners are promoted unless the witnesses would become a majority (X1, P7)")
    func promotion() throws {
        for learners in [[3], [3, 4, 5]] as [[UInt64]] {
            var records = Samples.membership([1, 2], witnesses: [2]).members
            for id in learners {
                records.append(
                    Membership.Record(
                        member: TestEngine.member(id), addresses: ["memory:\(id)"], isWitness: id != 4,
                        promoteWhenCaughtUp: true))
            }
            var leader = try TestEngine.leader(1, Membership(members: records, voters: [1, 2]), with: [2])
            leader.beat([2] + learners)
            let effects = leader.settle([2] + learners)
            let refused = effects.events.contains {
                if case .changeEnded(.failed(let why)) = $0 { why.contains("below a majority") } else { false }
            }
            #expect(refused)
            #expect(leader.engine.membership.isVoter(4) == learners.contains(4))
            #expect(leader.engine.membership.witnessLimitError == nil)
        }
    }

    @Test("A witness that lost its data returns as a witness without a vote (X2, M10)")
    func comesBack() throws {
        let later = Member(id: 3, incarnation: Incarnation(TestEngine.member(3).incarnation.rawValue + 5))
        let demoted = try Samples.threeWithWitness.goal(of: [.demote(3)]) { _ in .unknown }
        let back = try #require(demoted.replacing(later))
        #expect(back.slot(of: later).map { back.members[$0].isWitness } == true && !back.isVoter(3))
        #expect(Samples.threeWithWitness.replacing(later) == nil)
        guard case .append(let next) = demoted.step(toward: back, isCaughtUp: { _ in true }) else {
            Issue.record("no step")
            return
        }
        #expect(
            next.slot(of: later) != nil && next.voters == [1, 2]
                && next.replacing(Samples.threeWithWitness.members[2].member) == nil)
    }
}
