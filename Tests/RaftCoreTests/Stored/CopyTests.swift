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

    // MARK: Absent members

    /// Returns a leader whose log ends at entry 12, and that has not heard of node 3 for a minute.
    private func leader(keeping bytes: Int, knowsMatch: Bool = true) throws -> TestEngine {
        var options = RaftOptions()
        options.snapshotRetained = 0
        options.snapshotPinnedBytes = bytes
        var node = try TestEngine(log: [Term](repeating: 1, count: 10), commit: 11, options: options)
        node.engine.snapshots.isStored = true
        node.lead()
        node.receive(node.matched(12, by: 2))
        if knowsMatch { node.receive(node.matched(12, by: 3), from: 3) }
        _ = wait(60, &node)
        return node
    }

    /// Commits ten entries of about 1,000 bytes, takes a snapshot, and returns the last entry that is purged.
    private func grow(_ node: inout TestEngine) throws -> LogIndex {
        _ = node.propose((1...10).map { [UInt8](repeating: $0, count: 970) })
        node.persist()
        var effects = node.receive(node.matched(node.engine.log.last.index, by: 2))
        if ordered(effects) == nil { effects = node.step(.snapshotRequested(CallID(rawValue: 1), compacts: false)) }
        try finish(effects, &node)
        return node.engine.log.base.index
    }

    @Test(
        "A leader keeps what a silent member lacks, or all that it has if it knows no match, up to the limit (S5)",
        arguments: [true, false])
    func silentMember(knowsMatch: Bool) throws {
        var node = try leader(keeping: 35_500, knowsMatch: knowsMatch)
        let bases = try (1...5).map { _ in try grow(&node) }
        #expect(bases == (knowsMatch ? [0, 12, 12, 42, 52] : [0, 0, 0, 17, 27]))
    }

    @Test("A small disk keeps less for absent members, and a member that is short of room nothing (S5, D14, D15)")
    func littleRoom() throws {
        var node = try leader(keeping: 1 << 30)
        #expect(try [grow(&node), grow(&node)] == [0, 12])
        node.step(.logRoomMeasured(8 * 5500))
        #expect(try grow(&node) == 37)
        node.step(.stateRoomMeasured(isShort: true))
        #expect(node.engine.log.base.index == 42)
        #expect(try grow(&node) == 52)
    }

    @Test("The log from before a restart counts towards the limit (S5)")
    func sizeAfterRestart() {
        var recovered = RecoveredLog()
        recovered.terms.append(term: 1, count: 100)
        recovered.entryBytes = 1000
        var sizes = LogSizes(recovered)
        #expect(sizes.start(ofLast: 1000, through: 105, appendedBytes: 250) == 25)
    }

    // MARK: Damage

    private func answerHeartbeat(of node: inout TestEngine, as peer: UInt64, _ request: MemberRequest?) -> Effects {
        let progress = node.progress(of: peer)
        var reply = HeartbeatReply(
            term: node.engine.term, stream: progress.stream, round: 1, hasMatch: true, accepted: progress.matchIndex,
            matched: progress.matchIndex)
        reply.request = request
        return node.receive(.heartbeatReply(reply), from: peer)
    }

    @Test(
        "A member that asks for a copy gets entries until one is written, and a failure is not repeated at once (C18)")
    func failingCopy() throws {
        var node = try leader()
        let order = try #require(ordered(answerHeartbeat(of: &node, as: 2, .copy(through: 12)))).order
        node.step(.snapshotTaken(order, .failed("a wrong checksum")))
        #expect(ordered(answerHeartbeat(of: &node, as: 2, .copy(through: 12))) == nil)
        #expect(node.progress(of: 2).mode == .replicate)
        _ = wait(5, &node)
        let copy = try finish(answerHeartbeat(of: &node, as: 2, .copy(through: 12)), &node)
        #expect(node.engine.transfers.map(\.snapshot) == [copy])
    }

    @Test("A leader with damage gives no copy, and hands over only to a member without damage (C18)")
    func damagedLeader() throws {
        var node = try leader(keeping: 0)
        node.step(.applied(through: 12))
        node.step(.damageFound(at: 12))
        for isIntact in [false, true] {
            #expect(ordered(answerHeartbeat(of: &node, as: 2, .copy(through: 12))) == nil)
            _ = answerHeartbeat(of: &node, as: 3, isIntact ? nil : .copy(through: 12))
            node.engine.handOverToServe()
            #expect(node.engine.handover?.target == (isIntact ? TestEngine.member(3) : nil))
        }
    }

    // MARK: Backups and followers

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
