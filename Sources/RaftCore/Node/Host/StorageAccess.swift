import RaftMembership
import Synchronization

/// The driver's handle on storage: the write queue, and the job that monitors the data directory and the mark.
///
/// `@unchecked Sendable`: only the driver's queue uses the two variables. All other properties are constants.
final class StorageAccess: @unchecked Sendable {
    let log: any LogStorage
    /// Whether commits return at once, so that they run on the driver's own queue.
    let isInline: Bool
    /// The queue on which storage may block.
    let serialQueue: any SerialQueue
    /// The worker that writes on storage's queue.
    let writer: StorageWriter
    private let heartbeat: ClosureJob
    /// The job that checks the data and updates the mark; nil if the data is lost with the process anyway.
    private let watch: StorageMonitor?
    private let peers: PeerStore?
    /// Whether `entries` may use the storage. It holds the lock during a read, so that `close` waits for it.
    private let isOpen = Mutex(true)
    // Unchecked, because the functions that use these variables are not reentrant.
    /// The state of writes on the driver's queue.
    @exclusivity(unchecked) private var sequence = WriteSequence()
    /// The time when `watch` runs next.
    @exclusivity(unchecked) private(set) var nextWatch: Instant

    init(
        _ log: any LogStorage, on serialQueue: any SerialQueue, _ environment: any RuntimeEnvironment,
        peers: PeerStore?,
        options: EngineOptions, liveness: LivenessCounters, report: @escaping @Sendable (Mail) -> Void
    ) {
        self.log = log
        self.serialQueue = serialQueue
        isInline = log.commitsInstantly
        heartbeat = ClosureJob { liveness.countWrite() }
        writer = StorageWriter(
            storage: log, serialQueue: serialQueue, options: options, liveness: liveness,
            clock: { environment.now() }, report: report)
        self.peers = peers
        let isWatched = log.place != nil || log is MarkedStorage || peers != nil
        let reserve = options.diskReserve
        watch = isWatched ? StorageMonitor(log, environment, peers: peers, reserve: reserve, report: report) : nil
        nextWatch = isWatched ? .origin : .distantFuture
    }

    var snapshots: (any SnapshotStore)? { log.snapshots }

    /// Commits `batches` as one group, on the driver's queue.
    /// - Returns: nil if all batches are durable.
    func write(_ batches: [StorageBatch], _ ids: [WriteID]) throws -> WriteSequence.Outcome? {
        try sequence.write(batches, ids) { try log.commit($0) }
    }

    /// Reads entries on a thread that is not the node's own, and so may outlive the storage.
    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        try isOpen.withLock { isOpen in
            guard isOpen else { throw StorageError(.misuse, "the node has stopped") }
            return try log.entries(in: range, maxBytes: maxBytes)
        }
    }

    /// Checks whether the disk has space for `bytes` of entries, and reports the answer.
    func probe(bytes: Int) {
        if isInline { writer.perform(probe: bytes) } else { writer.probe(bytes: bytes) }
    }

    /// Changes the hard state for the next start, after all writes of this process. It continues from the hard state on
    /// disk, so writes that have not reached the disk are dropped.
    /// - Parameter recovered: The hard state that was on disk at the start.
    func writeLast(recovered: HardState, _ change: @escaping @Sendable (inout HardState) -> Void) {
        commitLast(recovered: recovered) { [self] hard in
            change(&hard)
            (log as? MarkedStorage)?.suspend()
            return StorageBatch(hardState: hard)
        }
    }

    /// Removes the entries after `end` for the next start, committed ones too, once the records of peers are durable.
    func truncateLast(after end: LogIndex, recovered: HardState) {
        commitLast(recovered: recovered) { [peers] hard in
            try peers?.flush()
            hard.commitHint = min(hard.commitHint, end)
            return StorageBatch(truncateAfter: end, hardState: hard)
        }
    }

    private func commitLast(
        recovered: HardState, _ makeBatch: @escaping @Sendable (inout HardState) throws -> StorageBatch
    ) {
        let job = ClosureJob { [self] in
            var hard = (isInline ? sequence.hardState : writer.hardState) ?? recovered
            // If this write fails, the node finds the same evidence again after its next start.
            try? log.commit([makeBatch(&hard)])
        }
        if isInline { job.run() } else { serialQueue.schedule(job) }
    }

    /// Whether the records of peers outlive the process.
    var keepsPeers: Bool { peers != nil }

    /// Makes the records of peers durable, if the disk allows it. It blocks, so it is only for a node that stops next.
    func flushPeers() { try? peers?.flush() }

    /// Writes the records of peers in the background.
    func save(peers bytes: [UInt8], _ urgency: PeerStore.Urgency) {
        guard let peers, peers.submit(bytes, urgency) else { return }
        watch?.schedule(peers)
    }

    /// Asks storage's queue to report that it is alive.
    func beat() { serialQueue.schedule(heartbeat) }

    /// Runs `watch` if it is due. The driver calls this in every iteration.
    /// - Parameter snapshot: The newest snapshot.
    func watchDataIfDue(at now: Instant, snapshot: SnapshotID?) {
        nextWatch = now + StorageMonitor.interval
        watch?.wake(snapshot: snapshot)
    }

    /// The time at which `watchDataIfDue` must run even if nothing else happens, because the mark is behind the data.
    var nextAlarm: Instant { watch?.isMarkStale == true ? nextWatch : .distantFuture }

    /// Stops the queue of the watch. Any thread may call this.
    func stopWatch() { watch?.stop() }

    /// Closes storage after all jobs that use it.
    func close(_ completion: @escaping @Sendable () -> Void) {
        let closer = ClosureJob { [self] in
            isOpen.withLock { $0 = false }
            peers?.close()
            log.close()
            completion()
        }
        guard let watch else { return serialQueue.schedule(closer) }
        watch.finish { [serialQueue] in serialQueue.schedule(closer) }
    }
}
