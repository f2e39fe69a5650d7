import RaftMembership
import Synchronization

/// The worker that writes snapshots of the state machine and restores state machines from them.
///
/// This may take minutes. So it has a queue of its own, and nothing else waits for it, not even transfers to peers
/// (rule S7). It does one job at a time.
final class SnapshotBuilder: Sendable {
    private let store: any SnapshotStore
    private let serialQueue: any SerialQueue
    private let liveness: LivenessCounters
    private let throttle: SnapshotThrottle
    private let report: @Sendable (Mail) -> Void
    private let isCancelled = Atomic(false)

    init(
        store: any SnapshotStore, serialQueue: any SerialQueue, liveness: LivenessCounters,
        throttle: SnapshotThrottle, report: @escaping @Sendable (Mail) -> Void
    ) {
        self.store = store
        self.serialQueue = serialQueue
        self.liveness = liveness
        self.throttle = throttle
        self.report = report
    }

    /// Cancels the current job, because the node stops.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    /// Writes a snapshot of `view`. The applier calls this on its own queue.
    func writeSnapshot(_ order: UInt64, _ snapshot: Snapshot, from view: StateView) {
        // After a start, an on-disk state may be ahead of the entries that were ordered (rule C5). If it were
        // snapshotted with another index, a node that restores it would apply entries twice, or never.
        guard view.applied == snapshot.last.index else {
            let positions = "is at entry \(view.applied), but the snapshot was requested for entry \(snapshot.last)"
            return report(.input(.snapshotTaken(order, .failed("the state machine \(positions): retry"))))
        }
        write(order, snapshot) { [self] writer in
            if throttle.load.urgency != .routine { writer.expectReader() }
            var progress = throttle.begin(roundRobin: true)
            return try SnapshotBody.write(view.machine, record: view.sessions.encode(), as: snapshot, to: writer) {
                self.throttle.wait(before: $0, &progress, on: self.serialQueue)
                if self.isCancelled.load(ordering: .relaxed) { throw StorageError(.io, "the node is shutting down") }
            }
        }
    }

    /// Writes an empty body, for an on-disk state. Any thread may call this.
    /// - Parameter wait: Returns when the state on disk is durable (rule C14).
    func writeEmptyBody(_ order: UInt64, _ snapshot: Snapshot, after wait: @escaping @Sendable () throws -> Void) {
        write(order, snapshot) { writer in
            try wait()
            try writer.finish(as: snapshot)
            return snapshot
        }
    }

    /// - Parameter body: Writes the body, and returns the snapshot with its size and checksum.
    private func write(
        _ order: UInt64, _ snapshot: Snapshot, body: @escaping @Sendable (any SnapshotWriter) throws -> Snapshot
    ) {
        serialQueue.schedule(
            ClosureJob { [self] in
                var writer: (any SnapshotWriter)?
                do {
                    let created = try store.create()
                    writer = created
                    report(.input(.snapshotTaken(order, .taken(try body(created)))))
                } catch {
                    writer?.discard()
                    let reason = "the snapshot at \(snapshot.last) could not be written: \(error)"
                    report(.input(.snapshotTaken(order, .failed(reason))))
                }
            })
    }

    /// Reads the whole body of a snapshot, reports corruption, and then reports `end`. Any thread may call this.
    func verify(_ snapshot: Snapshot, then end: Input) {
        serialQueue.schedule(
            ClosureJob { [self] in
                do {
                    try snapshot.verify(try store.open(snapshot.id)) {
                        if isCancelled.load(ordering: .relaxed) { throw CancellationError() }
                    }
                } catch {
                    if !(error is CancellationError) { report(.input(.snapshotCorrupt(snapshot.id, "\(error)"))) }
                }
                report(.input(end))
            })
    }

    /// Restores a state machine from a snapshot. Any thread may call this.
    func restore(_ snapshot: Snapshot, from reader: any SnapshotReader, _ restoration: Restoration) {
        serialQueue.schedule(
            ClosureJob { [self] in
                do {
                    // Called before each piece is read.
                    let isCancelled = {
                        self.liveness.recovered()
                        return self.isCancelled.load(ordering: .relaxed)
                    }
                    try SnapshotBody.readState(snapshot, from: reader, isCancelled: isCancelled) {
                        try restoration.restore($0, from: $1)
                    }
                    report(.apply(.restored(restoration) { [self] in release($0) }))
                } catch {
                    if let cause = restoration.temporaryError { return report(.apply(.notStored(snapshot, cause))) }
                    guard isIntact(snapshot, reader) else { return report(.failure(.notRestored(snapshot, error))) }
                    report(.apply(.unreadable(snapshot, error)))
                }
            })
    }

    /// Returns whether the body of a snapshot is intact. If so, a failed restoration is the state machine's fault.
    private func isIntact(_ snapshot: Snapshot, _ reader: any SnapshotReader) -> Bool {
        if isCancelled.load(ordering: .relaxed) { return false }
        do {
            try snapshot.verify(reader) { liveness.recovered() }
            return true
        } catch {
            return false
        }
    }

    /// Releases a state machine that is not needed any more. For a large state this takes time, so it runs on the
    /// builder's queue.
    private func release(_ restoration: Restoration) { serialQueue.schedule(ClosureJob { restoration.release() }) }
}
