import RaftMembership
import Testing

@testable import RaftCore

@Suite("Snapshots of a state on disk")
struct CopyTests {
    /// Returns a leader whose log is purged behind a snapshot without a body. Node 3 has answered nothing.
    private func leader() throws -> TestEngine {
        var options = RaftOptions()
        options.snapshotPinned = 4
        var node = try TestEngine(log: [Term](repeating: 1, count: 10), commit: 11, options: options)
        node.engine.snapshots.isStored = true
        node.lead()
        node.receive(node.matched(12, by: 2))
        node.step(.applied(through: 12))
        _ = wait(2, &node)
        let orders = node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true))
        try #require(try finish(orders, &node).isInState)
        try #require(node.engine.log.base.index == 12)
        return node
    }

    private func ordered(_ effects: Effects) -> (order: UInt64, snapshot: Snapshot)? {
        for case .takeSnapshot(let order, let snapshot) in effects.orders { return (order, snapshot) }
        return nil
    }

    /// Completes the snapshot that `effects` order.
    @discardableResult
    private func finish(_ effects: Effects, _ node: inout TestEngine) throws -> Snapshot {
        var (order, snapshot) = try #require(ordered(effects))
        if !snapshot.isInState { snapshot.size = 100 }
        node.step(.snapshotTaken(order, .taken(snapshot)))
        node.persist()
        return snapshot
    }

    /// Lets seconds pass in which these peers answer, until a snapshot is ordered.
    private func wait(_ seconds: UInt64, _ node: inout TestEngine, hearing peers: [UInt64] = [2]) -> Effects {
        let end = node.now + seconds * 1_000_000_000
        while node.now < end {
            for peer in peers {
                node.receive(node.matched(node.progress(of: peer).matchIndex, by: peer), from: peer)
            }
            let effects = node.deadline()
            if ordered(effects) != nil { return effects }
        }
        return Effects()
    }

    @Test("The state is copied for a peer that answers, and the copy stays until the peer has caught up (S11, S5)")
    func forPeer() throws {
        var node = try leader()
        #expect(ordered(wait(5, &node)) == nil)
        var effects = node.receive(node.conflict(.zero, by: 3), from: 3)
        if ordered(effects) == nil { effects = wait(2, &node, hearing: [2, 3]) }
        #expect(node.engine.transfers.isEmpty)
        let copy = try finish(effects, &node)
        #expect(!copy.isInState && node.engine.transfers.map(\.snapshot) == [copy])

        #expect(ordered(wait(20, &node, hearing: [2, 3])) == nil)
        let reply = InstallSnapshotReply(
            term: node.engine.term, stream: node.progress(of: 3).stream, snapshot: copy.id, outcome: .installed(12))
        node.receive(.installSnapshotReply(reply), from: 3)

        // The log after the copy is longer than a later snapshot would keep for the peer.
        _ = node.propose((1...8).map { [$0] })
        node.persist()
        node.receive(node.matched(20, by: 2))
        #expect(ordered(wait(20, &node, hearing: [2, 3])) == nil)
        node.receive(node.matched(20, by: 3), from: 3)
        #expect(try finish(wait(20, &node, hearing: [2, 3]), &node).isInState)
        #expect(node.engine.snapshots.newest?.isInState == true && ordered(wait(20, &node)) == nil)
    }

    @Test(
        "The log is kept for a peer that is silent for the time of a restart (S11, S5)",
        arguments: [10, 60] as [UInt64])
    func restartingPeer(seconds: UInt64) throws {
        var node = try TestEngine(log: [Term](repeating: 1, count: 10), commit: 11)
        node.engine.snapshots.isStored = true
        node.lead()
        node.receive(node.matched(12, by: 3), from: 3)
        _ = node.propose([[1], [2]])
        node.persist()
        node.receive(node.matched(14, by: 2))
        _ = wait(seconds, &node)
        try finish(node.step(.snapshotRequested(CallID(rawValue: 1), compacts: true)), &node)
        #expect(node.engine.log.base.index == (seconds == 10 ? 12 : 14))
    }

    @Test("A backup gets a copy although the newest snapshot covers everything, and the copy is removed later (S11)")
    func forBackup() throws {
        var node = try leader()
        let effects = node.step(.snapshotRequested(CallID(rawValue: 2), compacts: false, needsBody: true))
        #expect(effects.outcomes.isEmpty)
        #expect(try !finish(effects, &node).isInState && node.engine.snapshots.calls.isEmpty)
        #expect(try finish(wait(20, &node), &node).isInState)
    }

    @Test("A follower does not install a record without a body in place of a state (S11)")
    func neverInstalled() throws {
        let record = try #require(try leader().engine.snapshots.newest)
        #expect(try record.encoded().withUnsafeBytes { try Snapshot(decoding: $0) } == record)
        var follower = try TestEngine(3)
        let offer = InstallSnapshot(term: record.last.term, stream: 1, snapshot: record, offset: 0, bytes: [])
        follower.receive(.installSnapshot(offer), from: 1)
        #expect(follower.engine.snapshots.receiving == nil)
    }
}
