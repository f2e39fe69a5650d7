import RaftMembership
import Synchronization

/// The worker that writes to storage in order. All writes that are waiting go into one commit (group commit). It runs
/// on a queue that may block, and reports the writes of a commit to the driver together.
package final class StorageWriter: Job {
    struct Read {
        var range: Range<LogIndex>
        var peer: NodeID
        var attempt: UInt32
    }

    /// The requests that wait, or that one commit serves.
    package struct Work: Sendable {
        var batches: [StorageBatch] = []
        var ids: [WriteID] = []
        var reads: [Read] = []
        /// The number of bytes to check for free space; nil if no check is requested.
        var probe: Int?
        var isScheduled = false
        var hasFailed = false
    }

    private let storage: any LogStorage
    private let serialQueue: any SerialQueue
    private let options: EngineOptions
    private let liveness: LivenessCounters
    private let clock: @Sendable () -> Instant
    private let report: @Sendable (Mail) -> Void
    private let queue = Mutex(Work())
    /// The state of writes. Only `run` changes it, and it never runs twice at the same time.
    private let sequence = Mutex(WriteSequence())
    /// The durations of commits. The lock is held only to add one value per commit.
    private let measured = Mutex(RaftHistogram.durations)

    init(
        storage: any LogStorage, serialQueue: any SerialQueue, options: EngineOptions,
        liveness: LivenessCounters = LivenessCounters(), clock: @escaping @Sendable () -> Instant,
        report: @escaping @Sendable (Mail) -> Void
    ) {
        self.storage = storage
        self.serialQueue = serialQueue
        self.options = options
        self.liveness = liveness
        self.clock = clock
        self.report = report
    }

    /// Queues writes, and empties both arrays without freeing their memory. The engine limits the pending writes: by
    /// uncommitted bytes on a leader, and by the leader's window on a follower.
    func submit(_ batches: inout [StorageBatch], _ ids: inout [WriteID]) {
        guard !batches.isEmpty else { return }
        let mustSchedule = queue.withLock { queue in
            queue.batches.append(contentsOf: batches)
            queue.ids.append(contentsOf: ids)
            defer { queue.isScheduled = true }
            return !queue.isScheduled
        }
        batches.removeAll(keepingCapacity: true)
        ids.removeAll(keepingCapacity: true)
        if mustSchedule { serialQueue.schedule(self) }
    }

    /// Reads entries for a peer. At most one read per peer is pending.
    func read(_ range: Range<LogIndex>, for peer: NodeID, attempt: UInt32) {
        let mustSchedule = queue.withLock { queue in
            queue.reads.append(Read(range: range, peer: peer, attempt: attempt))
            defer { queue.isScheduled = true }
            return !queue.isScheduled
        }
        if mustSchedule { serialQueue.schedule(self) }
    }

    /// Requests a check whether the disk has space for `bytes` of entries.
    func probe(bytes: Int) {
        let mustSchedule = queue.withLock { queue in
            queue.probe = bytes
            defer { queue.isScheduled = true }
            return !queue.isScheduled
        }
        if mustSchedule { serialQueue.schedule(self) }
    }

    package func run() {
        while let work = takeWork() {
            perform(work)
        }
    }

    /// Removes and returns all work that waits. Returns nil if there is none: the job must then end.
    ///
    /// The simulator calls this and `perform` in place of `run`, and lets the time of a commit pass between them.
    package func takeWork() -> Work? {
        queue.withLock { queue in
            if queue.batches.isEmpty, queue.reads.isEmpty, queue.probe == nil {
                queue.isScheduled = false
                return nil
            }
            let work = queue
            queue.batches = []
            queue.ids = []
            queue.reads = []
            queue.probe = nil
            return work
        }
    }

    /// Commits the writes of `work` together, carries out its reads, and reports the results.
    package func perform(_ work: Work) {
        // Under load `run` does not return, so the job that reports liveness cannot run. Report it here.
        liveness.countWrite()
        guard !work.hasFailed else { return }
        if !work.batches.isEmpty {
            do {
                let outcome = try sequence.withLock {
                    try $0.write(work.batches, work.ids) { try self.commit($0) }
                }
                let persisted = outcome?.persisted ?? work.ids
                if !persisted.isEmpty { report(.persisted(persisted)) }
                if let outcome, !outcome.rejected.isEmpty {
                    report(.input(.writesRejected(outcome.rejected, outcome.reason)))
                }
            } catch {
                // The first failure is final: nothing after it counts (rule D2).
                queue.withLock { $0.hasFailed = true }
                return report(.failure(.storage(error)))
            }
        }
        for read in work.reads { perform(read) }
        if let bytes = work.probe { perform(probe: bytes) }
    }

    /// Checks at once whether the disk has space for `bytes` of entries, and reports the answer.
    func perform(probe bytes: Int) {
        do {
            report(.input(.diskProbed(hasSpace: try storage.hasSpace(forEntries: bytes))))
        } catch {
            report(.failure(.storage(error)))
        }
    }

    /// The durable hard state; nil if none was written since the start. Use this on storage's queue.
    var hardState: HardState? { sequence.withLock { $0.hardState } }

    /// The durations of commits, in nanoseconds. Any thread may read them.
    var durations: RaftHistogram { measured.withLock { $0.copied() } }

    private func commit(_ batches: [StorageBatch]) throws {
        let start = clock()
        try storage.commit(batches)
        let took = clock() - start
        measured.withLock { $0.record(took) }
    }

    private func perform(_ read: Read) {
        do {
            let batch = try storage.entries(in: read.range, maxBytes: options.maximumRequestBytes)
            report(.input(.entriesRead(batch, for: read.peer, attempt: read.attempt)))
        } catch let error as StorageError where error.code == .missing {
            // A truncation may have overtaken the read.
            report(.input(.entriesRead(.empty, for: read.peer, attempt: read.attempt)))
        } catch {
            report(.failure(.storage(error)))
        }
    }
}
