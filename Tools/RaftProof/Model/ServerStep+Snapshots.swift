import RaftCore
import RaftMembership

// Snapshots of one node: how they are taken, sent and installed (§7), and the rules that a single node can violate.
extension ServerStep {
    /// - Parameter number: tells calls apart.
    mutating func requestSnapshot(_ number: UInt8, _ logs: inout LogTree) {
        let id = CallID(rawValue: 100 + UInt64(number))
        errands.calls.append((id, engine.applySubmitted))
        run(.snapshotRequested(id, compacts: true), at: .recent, &logs)
    }

    /// Completes one piece of snapshot work.
    mutating func run(_ errand: ModelErrand, at moment: ModelMoment, _ logs: inout LogTree) {
        switch errand {
        case .build:
            guard let (order, taken) = errands.build else { return }
            errands.build = nil
            finished = (snapshot: taken, isReceived: false)
            run(.snapshotTaken(order, .taken(taken.snapshot)), at: moment, &logs)
        case .receive:
            guard let received = errands.receiving else { return }
            errands.receiving = nil
            finished = (snapshot: received, isReceived: true)
            let snapshot = received.snapshot
            run(.snapshotReceived(snapshot.id, written: snapshot.size, isWhole: true), at: moment, &logs)
        case .restore:
            guard !errands.restores.isEmpty else { return }
            let restored = errands.restores.removeFirst()
            run(.applied(through: restored.snapshot.last.index), at: moment, &logs)
        }
    }

    /// The snapshot that the disk names once every write is durable.
    var newestBase: ModelBase? { writes.last { !$0.isDurable }.map(\.base) ?? base }

    // MARK: Effects

    mutating func carryOut(_ order: Effect, answers: inout [Input], _ logs: LogTree) {
        switch order {
        case .takeSnapshot(let order, let snapshot): takeSnapshot(snapshot, order: order, logs)
        case .readSnapshot(_, let offset, let count, let peer, let attempt):
            let bytes = [UInt8](repeating: 0, count: count)
            answers.append(.snapshotRead(bytes, offset: offset, for: peer, attempt: attempt))
        case .receiveSnapshot(let snapshot, _, let bytes):
            if let answer = receive(snapshot, isOffer: bytes.isEmpty) { answers.append(answer) }
        case .dropReceived: errands.receiving = nil
        case .restore(let snapshot): restore(snapshot)
        case .callEnded(let id, let outcome): endCall(id, outcome)
        default: break
        }
    }

    private mutating func endCall(_ id: CallID, _ outcome: CallOutcome) {
        // Lower numbers are those of changes and handovers.
        guard id.rawValue >= 100 else { return }
        guard let position = errands.calls.firstIndex(where: { $0.id == id }) else {
            fail("W1", "a snapshot request completes that was never made or has already completed")
            return
        }
        let call = errands.calls.remove(at: position)
        if case .snapshotTaken = outcome, base?.index ?? .zero < call.through {
            fail("D1", "a snapshot of \(call.through) is reported as taken, but it is not on disk")
        }
    }

    private mutating func takeSnapshot(_ snapshot: Snapshot, order: UInt64, _ logs: LogTree) {
        guard let log = logs.prefix(of: memory, through: snapshot.last.index), logs.last(of: log) == snapshot.last,
            snapshot.last.index <= engine.commitIndex, logs.isPrefix(log, of: disk)
        else {
            fail("S1", "a snapshot of \(snapshot.last) is taken before that entry is committed and durable")
            return
        }
        let taken = logs.snapshot(of: log, cluster: snapshot.cluster)
        if taken.configuration != snapshot.configuration {
            fail("S1", "a snapshot of \(snapshot.last) is taken with configuration \(snapshot.configuration.id)")
        }
        errands.build = (order, ModelSnapshot(taken, of: log))
    }

    /// Accepts a piece of a snapshot body. Writing it takes time, but an empty offer is answered at once.
    private mutating func receive(_ snapshot: Snapshot, isOffer: Bool) -> Input? {
        errands.receiving = nil
        if isOffer { return .snapshotReceived(snapshot.id, written: 0, isWhole: false) }
        errands.receiving = ModelSnapshot(snapshot, of: arriving)
        return nil
    }

    /// Restores the state machine. The snapshot must be durable and must not be older than the state machine's state
    /// (rules S2, S3).
    private mutating func restore(_ snapshot: Snapshot) {
        guard let base, base.index >= snapshot.last.index else {
            fail("S2", "the state machine is restored from a snapshot of \(snapshot.last), which is not on disk")
            return
        }
        if snapshot.last.index < applied { fail("S3", "the state goes back from \(applied) to \(snapshot.last)") }
        applied = max(applied, snapshot.last.index)
        errands.restores.append(ModelSnapshot(snapshot, of: base.held.log))
    }

    // MARK: The disk

    /// Applies the snapshot part of a batch: the snapshot that the disk names, and the new start of the log. The
    /// order is that of the storage.
    mutating func compact(_ log: inout LogHandle, by batch: StorageBatch, _ logs: LogTree) -> ModelBase? {
        let old = newestBase
        guard batch.snapshot != nil || batch.purgeThrough != nil else { return old }
        var held = old?.held
        if let snapshot = batch.snapshot {
            guard let finished, finished.snapshot.snapshot == snapshot else {
                fail("S2", "a snapshot of \(snapshot.last) is recorded on disk, but its body is not complete")
                return old
            }
            checkNaming(snapshot, after: old, isReceived: finished.isReceived)
            held = finished.snapshot
        }
        guard let held else {
            fail("S1", "the log is compacted, but there is no snapshot")
            return nil
        }
        var purged = old?.purged ?? .zero
        if let position = batch.purgeThrough {
            purged = position.index
            if held.snapshot.last.index < purged {
                fail("S1", "the log is compacted to \(position), beyond the snapshot")
            }
            let kept = logs.prefix(of: log, through: purged)
            // The log ends before the snapshot or conflicts with it, so none of its entries are kept.
            if kept.map(logs.last(of:)) != position { log = held.log }
        }
        return ModelBase(held: held, purged: purged)
    }

    private mutating func checkNaming(_ snapshot: Snapshot, after old: ModelBase?, isReceived: Bool) {
        if let old, old.index > snapshot.last.index {
            fail("S8", "a snapshot of \(snapshot.last) replaces the later one of \(old.held.snapshot.last)")
        }
        if isReceived, snapshot.last.index <= before.engine.commitIndex {
            fail(
                "S3",
                "a snapshot of \(snapshot.last) is installed, but \(before.engine.commitIndex) is committed already"
            )
        }
    }

    // MARK: Messages

    /// Returns the log covered by the snapshot in a message: the sender's own log up to that position (rule S1).
    mutating func held(by message: Message, _ logs: LogTree) -> LogHandle {
        guard case .installSnapshot(let request) = message else { return .empty }
        let snapshot = request.snapshot
        guard let log = logs.prefix(of: memory, through: snapshot.last.index), logs.last(of: log) == snapshot.last,
            snapshot.checksum == logs.checksum(of: log)
        else {
            fail("S1", "a snapshot of \(snapshot.last) is sent that does not match the sender's log")
            return .empty
        }
        return log
    }

    /// Checks that position, configuration and log are durable, and the state machine restored, before the node reports
    /// the installation (rule S2).
    mutating func checkInstallation(_ reply: InstallSnapshotReply, _ logs: LogTree) {
        guard case .installed(let index) = reply.outcome else { return }
        guard let log = logs.prefix(of: memory, through: index), logs.isPrefix(log, of: disk) else {
            fail("S2", "a snapshot of entry \(index) is reported as installed, but is not durable")
            return
        }
        if let base, engine.appliedIndex < min(base.index, reply.snapshot.last.index) {
            fail(
                "S2",
                "a snapshot of \(base.index) is reported as installed, but the state machine is at "
                    + "\(engine.appliedIndex)"
            )
        }
        if hard.term < reply.term { fail("V14", "the node answers in term \(reply.term), which is not durable") }
    }

    /// Checks, after the step, that every call for a snapshot ends once the work in progress is done (rule W1).
    mutating func checkCalls() {
        guard !errands.calls.isEmpty, !engine.hasFailed, engine.snapshots.taking == nil,
            engine.snapshots.installing == nil, writes.isEmpty
        else { return }
        fail("W1", "a request for a snapshot waits, but no work is in progress that would end it")
    }

    /// Checks, after the step, that the engine's start of the log is the one on disk (rules L12, S1).
    mutating func checkBase(_ logs: LogTree) {
        let newest = newestBase
        let purged = newest.flatMap { logs.prefix(of: memory, through: $0.purged) } ?? .empty
        if engine.log.base != logs.last(of: purged) || engine.snapshots.newest != newest?.held.snapshot {
            fail(
                "L12",
                "the engine's log begins after \(engine.log.base), but the written log after \(logs.last(of: purged))")
        }
        if engine.commitIndex < max(engine.log.base.index, newest?.index ?? .zero) {
            fail("S1", "the commit index, \(engine.commitIndex), is below the snapshot")
        }
        if let newest, !logs.isPrefix(newest.held.log, of: memory) {
            fail("S1", "the log does not continue the snapshot of \(newest.held.snapshot.last)")
        }
    }
}
