import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Snapshots of a state on disk")
struct StateTransferTests {
    /// Returns a leader whose log is purged behind a snapshot without a body. Node 3 has answered nothing.
    private func leader(snapshotRate: Int = 0) throws -> TestEngine {
        var options = RaftOptions()
        options.logPinned = 4
        options.snapshotRate = snapshotRate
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
        let (order, snapshot) = try #require(ordered(effects))
        node.step(.snapshotTaken(order, .taken(snapshot)))
        node.persist()
        return snapshot
    }

    private func stream(_ effects: Effects) -> (order: UInt64, snapshot: Snapshot)? {
        for case .openSnapshotStream(let order, let snapshot, _) in effects.orders { return (order, snapshot) }
        return nil
    }

    /// Completes the first pass of the stream that `effects` order.
    private func open(_ effects: Effects, _ node: inout TestEngine) throws -> Snapshot {
        var (order, snapshot) = try #require(stream(effects))
        snapshot.size = 100
        node.step(.snapshotStreamOpened(order, snapshot))
        return snapshot
    }

    private func reply(_ outcome: InstallSnapshotReply.Outcome, to snapshot: Snapshot, _ node: inout TestEngine) {
        let reply = InstallSnapshotReply(
            term: node.engine.term, attempt: node.progress(of: 3).attempt, snapshot: snapshot.id, outcome: outcome)
        node.receive(.installSnapshotReply(reply), from: 3)
    }

    /// Returns a leader that has offered node 3 a snapshot at entry 12, and that snapshot.
    private func sendingLeader(snapshotRate: Int = 0) throws -> (TestEngine, Snapshot) {
        var node = try leader(snapshotRate: snapshotRate)
        node.updateCondition {
            $0.logCapacity = 300_000
            $0.hasSurplusSpace = true
        }
        #expect(stream(wait(5, &node)) == nil)
        var effects = node.receive(node.conflict(.zero, by: 3), from: 3)
        if stream(effects) == nil { effects = wait(2, &node, hearing: [2, 3]) }
        #expect(ordered(effects) == nil && node.engine.transfers.map(\.phase) == [.opening])
        let snapshot = try open(effects, &node)
        return (node, snapshot)
    }

    /// Lets seconds pass in which these peers answer, until a snapshot or a stream is ordered.
    private func wait(_ seconds: UInt64, _ node: inout TestEngine, hearing peers: [UInt64] = [2]) -> Effects {
        let end = node.now + seconds * 1_000_000_000
        while node.now < end {
            for peer in peers {
                node.receive(node.matched(node.progress(of: peer).matchIndex, by: peer), from: peer)
            }
            let effects = node.deadline()
            if ordered(effects) != nil || stream(effects) != nil { return effects }
        }
        return Effects()
    }

    @Test("The rate limit of a snapshot is lifted while no write can commit without its receiver (S6, H1)")
    func liftedRateLimit() throws {
        var (node, snapshot) = try sendingLeader(snapshotRate: 1)
        reply(.wants(0), to: snapshot, &node)
        let chunk = [UInt8](repeating: 0, count: 50)
        node.step(.snapshotRead(chunk, offset: 0, for: 3, attempt: node.progress(of: 3).attempt))
        node.beat([2, 3], times: 10)
        #expect(node.engine.transfers.map(\.isReading) == [false])
        node.beat([3], times: 10)
        #expect(node.engine.transfers.map(\.isReading) == [true])
    }

    @Test("A leader knows that nothing commits while its quorum needs the receiver of a snapshot (H1)")
    func quorumAwaitsSnapshot() throws {
        var (node, snapshot) = try sendingLeader()
        node.beat([2, 3], times: 10)
        #expect(!node.engine.isQuorumBlocked)
        node.beat([3], times: 10)
        #expect(node.engine.isQuorumBlocked)
        reply(.installed(12), to: snapshot, &node)
        #expect(!node.engine.isQuorumBlocked)
    }

    @Test("A leader knows that nothing commits while its quorum needs a voter with a full disk (H1)")
    func quorumAwaitsSpace() throws {
        var node = try TestEngine.leader(with: [2, 3])
        node.beat([2, 3])
        node.beat(3, isDiskFull: true)
        #expect(!node.engine.isQuorumBlocked)
        node.beat([3], times: 20)
        node.beat(3, isDiskFull: true)
        #expect(node.engine.isQuorumBlocked)
    }

    @Test("A voter whose state machine hangs in a restore gets entries once the quorum needs it (S6, H2)")
    func hungRestore() throws {
        var (node, snapshot) = try sendingLeader()
        reply(.wants(snapshot.size), to: snapshot, &node)
        #expect(node.beat([2, 3], times: 100).appends(to: 3).isEmpty)
        reply(.wants(snapshot.size), to: snapshot, &node)
        #expect(node.beat([3], times: 100).appends(to: 3).first?.previous == snapshot.last)
        node.receive(node.matched(12, by: 3), from: 3)
        #expect(node.progress(of: 3).mode == .replicate)
    }

    @Test("A peer that answers gets a stream, which pins the log until the peer has caught up (S11, S13)")
    func forPeer() throws {
        var (node, snapshot) = try sendingLeader()
        #expect(node.engine.transfers.map(\.snapshot) == [snapshot] && node.engine.snapshots.newest?.isInState == true)
        // That is more than `logPinned` and the share of the disk for offline members.
        #expect(try (1...6).map { _ in try grow(&node) }.last == 12)
        reply(.installed(12), to: snapshot, &node)
        _ = wait(1, &node, hearing: [2, 3])
        #expect(try grow(&node) == 12)
        node.receive(node.matched(node.engine.log.last.index, by: 3), from: 3)
        _ = wait(1, &node, hearing: [2, 3])
        #expect(try node.engine.transfers.isEmpty && grow(&node) > 12)
    }

    @Test("The pin expires when the peer has been silent for longer than a restart takes (S13)")
    func silentReceiver() throws {
        var (node, _) = try sendingLeader()
        _ = wait(30, &node)
        #expect(node.engine.transfers.count == 1)
        #expect(stream(wait(20, &node)) == nil)
        #expect(node.engine.transfers.isEmpty && node.engine.abortedTransfers(to: 3)?.nodeLackingSpace == nil)
    }

    @Test("A transfer that makes a byte of progress a second is aborted at twice the reserve, with the rates (S13)")
    func slowTransfer() throws {
        var (node, snapshot) = try sendingLeader()
        for offset: UInt64 in 0..<12 {
            reply(.wants(offset), to: snapshot, &node)
            _ = try grow(&node)
            _ = wait(1, &node, hearing: [2, 3])
        }
        #expect(node.engine.transfers.first?.status(at: node.now)?.acknowledgedBytes == 11)
        node.updateCondition {
            $0.logCapacity = 300_000
            $0.hasSurplusSpace = false
        }
        _ = wait(1, &node, hearing: [2, 3])
        let aborted = try #require(node.engine.abortedTransfers(to: 3))
        #expect(node.engine.transfers.isEmpty && aborted.count == 1 && aborted.nodeLackingSpace == 1)
        #expect((9000...11_000).contains(aborted.writeRate ?? 0) && aborted.transferRate ?? .max <= 1)
        #expect(try grow(&node) > 12)
    }

    @Test("A receiver without enough space says so, and each further attempt waits twice as long (S13)")
    func receiverLacksSpace() throws {
        var (node, snapshot) = try sendingLeader()
        var waits: [UInt64] = []
        for _ in 1...3 {
            reply(.lacksSpace(77), to: snapshot, &node)
            #expect(node.engine.abortedTransfers(to: 3)?.missingBytes == 77)
            let start = node.now
            snapshot = try open(wait(20, &node, hearing: [2, 3]), &node)
            waits.append((node.now - start) / 1_200_000_000)
        }
        #expect(waits == [1, 2, 4])

        var follower = try TestEngine(3)
        let offer = InstallSnapshot(term: snapshot.last.term, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])
        follower.receive(.installSnapshot(offer), from: 1)
        let answer = InstallSnapshotReply(term: offer.term, attempt: 1, snapshot: snapshot.id, outcome: .lacksSpace(77))
        let effects = follower.step(.snapshotDoesNotFit(snapshot.id, missingBytes: 77))
        #expect(effects.messages.map(\.message) == [.installSnapshotReply(answer)])
    }

    @Test("A receiver that keeps discarding the snapshot ends the transfer (S13)")
    func receiverStartsOver() throws {
        var (node, snapshot) = try sendingLeader()
        for _ in 1...4 {
            #expect(node.engine.abortedTransfers(to: 3) == nil)
            node.engine.leadership.transfers[0].phase = .offered
            reply(.wants(0), to: snapshot, &node)
        }
        #expect(node.engine.transfers.isEmpty && node.engine.abortedTransfers(to: 3)?.count == 1)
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

    // MARK: Offline members

    /// Returns a leader whose log ends at entry 12, and that has not heard of node 3 for a minute.
    private func leader(keeping bytes: Int, knowsMatch: Bool = true) throws -> TestEngine {
        var options = RaftOptions()
        options.logRetained = 0
        options.logPinnedBytes = bytes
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
        _ = node.step(
            .proposed(((1...10).map { [UInt8](repeating: $0, count: 970) } as [[UInt8]]).map(\.draft), origin: nil))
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

    @Test("A small disk retains less for offline members, and a member that is low on space nothing (S5, D14, D15)")
    func littleSpace() throws {
        var node = try leader(keeping: 1 << 30)
        #expect(try [grow(&node), grow(&node)] == [0, 12])
        node.updateCondition { $0.logCapacity = 8 * 5500 }
        #expect(try grow(&node) == 37)
        node.updateCondition { $0.fitness.isLowOnSpace = true }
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

    // MARK: Corruption

    private func answerHeartbeat(of node: inout TestEngine, as peer: UInt64, _ request: MemberRequest?) -> Effects {
        let progress = node.progress(of: peer)
        var reply = HeartbeatReply(
            term: node.engine.term, attempt: progress.attempt, round: 1, hasMatch: true, accepted: progress.matchIndex,
            matched: progress.matchIndex)
        reply.request = request
        reply.faults = request == nil ? [] : .corruptState
        return node.receive(.heartbeatReply(reply), from: peer)
    }

    @Test(
        "A member that asks for a copy gets entries until one is written, and a failure is not repeated at once (C18)")
    func failingCopy() throws {
        var node = try leader()
        let order = try #require(stream(answerHeartbeat(of: &node, as: 2, .snapshot(through: 12)))).order
        node.step(.snapshotStreamFailed(order, StorageError(.corrupt, "a wrong checksum")))
        #expect(stream(answerHeartbeat(of: &node, as: 2, .snapshot(through: 12))) == nil)
        #expect(node.progress(of: 2).mode == .replicate)
        _ = wait(5, &node)
        let copy = try open(answerHeartbeat(of: &node, as: 2, .snapshot(through: 12)), &node)
        #expect(node.engine.transfers.map(\.snapshot) == [copy] && node.progress(of: 2).mode == .snapshot)
    }

    @Test("A leader with corruption sends no snapshot, and transfers leadership only to an intact member (C18)")
    func corruptLeader() throws {
        var node = try leader(keeping: 0)
        node.step(.applied(through: 12))
        node.step(.corruptionFound(at: 12))
        for isIntact in [false, true] {
            #expect(stream(answerHeartbeat(of: &node, as: 2, .snapshot(through: 12))) == nil)
            _ = answerHeartbeat(of: &node, as: 3, isIntact ? nil : .snapshot(through: 12))
            node.engine.transferLeadershipIfUnfit()
            #expect(node.engine.leaderTransfer?.target == (isIntact ? TestEngine.member(3) : nil))
        }
    }

    // MARK: Followers

    /// Returns a follower that has committed entry 5, and has been offered a snapshot at `index`.
    private func follower(offered index: LogIndex, isCorrupt: Bool) throws -> (TestEngine, Snapshot) {
        var node = try TestEngine(3, log: [Term](repeating: 1, count: 4), commit: 5)
        if isCorrupt { node.step(.corruptionFound(at: 5)) }
        var snapshot = try sendingLeader().1
        snapshot.last = LogID(term: 1, index: index)
        let offer = InstallSnapshot(term: 9, attempt: 1, snapshot: snapshot, offset: 0, bytes: [])
        #expect(!halts(node.receive(.installSnapshot(offer), from: 1)))
        return (node, snapshot)
    }

    private func halts(_ effects: Effects) -> Bool {
        for case .haltForCorruption in effects.orders { return true }
        return false
    }

    @Test("A member with a corrupt state halts only for a snapshot that fits its disk (C18)", arguments: [false, true])
    func haltsIfItFits(fits: Bool) throws {
        var (node, snapshot) = try follower(offered: 5, isCorrupt: true)
        let input: Input =
            fits
            ? .snapshotReceived(snapshot.id, written: 0, isWhole: false)
            : .snapshotDoesNotFit(snapshot.id, missingBytes: 1)
        #expect(halts(node.step(input)) == fits)
        #expect(node.engine.snapshots.receiving == nil)
    }

    @Test("A partial snapshot is deleted when the log has overtaken it (S6)")
    func overtaken() throws {
        var (node, _) = try follower(offered: 6, isCorrupt: false)
        node.engine.stateMachineReached(5)
        #expect(node.engine.snapshots.receiving != nil)
        node.engine.stateMachineReached(6)
        #expect(node.engine.snapshots.receiving == nil)
    }

    @Test("A follower does not install a record without a body in place of a state (S11)")
    func neverInstalled() throws {
        let record = try #require(try leader().engine.snapshots.newest)
        #expect(try record.encoded().withUnsafeBytes { try Snapshot(decoding: $0) } == record)
        var follower = try TestEngine(3)
        let offer = InstallSnapshot(term: record.last.term, attempt: 1, snapshot: record, offset: 0, bytes: [])
        follower.receive(.installSnapshot(offer), from: 1)
        #expect(follower.engine.snapshots.receiving == nil)
    }
}
