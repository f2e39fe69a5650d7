import RaftMembership
import RaftTracing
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
    private let tracer: RaftTracer
    private let clock: @Sendable () -> UInt64
    private let report: @Sendable (Mail) -> Void
    private let isCancelled = Atomic(false)

    init(
        store: any SnapshotStore, serialQueue: any SerialQueue, on host: NodeHost, throttle: SnapshotThrottle,
        tracer: RaftTracer
    ) {
        self.store = store
        self.serialQueue = serialQueue
        liveness = host.liveness
        self.throttle = throttle
        self.tracer = tracer
        clock = host.environment.readClock
        report = { [mailbox = host.mailbox] in mailbox.post($0) }
    }

    /// Cancels the current job, because the node stops.
    func cancel() { isCancelled.store(true, ordering: .relaxed) }

    private func checkCancellation() throws {
        if isCancelled.load(ordering: .relaxed) { throw StorageError(.io, "the node is shutting down") }
    }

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
            // An encoding that went on during a shutdown would take time and memory from the checkpoint.
            return try SnapshotBody.write(
                view.machine, record: view.sessions.encode(), as: snapshot, to: writer,
                onYield: { try self.checkCancellation() },
                willWrite: { count in
                    self.throttle.wait(before: count, &progress, on: self.serialQueue)
                    try self.checkCancellation()
                })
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
                let subject = "the snapshot at entry \(snapshot.last.index)"
                let progress = ProgressLog(
                    .snapshotRestore, "restoring \(subject), of \(snapshot.size) bytes", at: snapshot.last.index,
                    tracer: tracer, clock: clock)
                do {
                    try SnapshotBody.readState(snapshot, from: reader) { [self] remaining in
                        liveness.recovered()
                        progress.update("restoring \(subject)", remaining: remaining, of: snapshot.size)
                        try checkCancellation()
                    } consume: {
                        try restoration.restore($0, from: $1)
                    }
                    progress.finish("restored \(subject)")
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
