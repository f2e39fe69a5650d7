import RaftMembership
import Synchronization

/// Writes what a node knows of its peers to its ``PeerFile``, on the queue of the `StorageMonitor` (rule M10).
///
/// Nothing waits for these writes: a file that lags only knows less. Each change is written at once, so that it
/// survives the process. Only the sync is throttled, and a write that has failed stays due.
final class PeerStore: Job {
    /// The time at which a change is synced.
    enum Urgency: Comparable {
        /// When the kernel writes it back, because a pulse is not worth a second sync (rule H5).
        case none
        /// With the next run of the monitor.
        case soon
        case now
    }

    private struct Pending {
        /// The content that is not written yet.
        var bytes: [UInt8]?
        /// The highest urgency of the changes that are not durable yet.
        var urgency = Urgency.none
        var isScheduled = false
    }

    /// The records that were in the file at the start.
    let recovered: PeerRecords
    /// Nil once the storage is closed. Locked during a write, and always before `pending`.
    private let file: Mutex<(any PeerFile)?>
    private let pending = Mutex(Pending())

    /// Reads the file for the start that follows `hardState`. Blocks for as long as the disk does.
    ///
    /// Release 0.1.0 ignores the file, and what it did may have outdated the findings. So each start that keeps
    /// findings records its counter, and they are dropped if one has not.
    init(_ file: any PeerFile, after hardState: HardState?) {
        self.file = Mutex(file)
        guard let hardState, let cluster = hardState.cluster else {
            recovered = PeerRecords()
            return
        }
        var records = PeerRecords(decoding: (try? file.read()) ?? [], of: cluster)
        let incarnation = hardState.member.incarnation
        if records.writer.incarnation != incarnation || records.writer.startCounter < hardState.startCounter {
            records.forgetFindings()
        }
        records.writer = (incarnation, hardState.startCounter + 1)
        recovered = records
        guard records.hasFindings else { return }
        _ = submit(records.encoded(for: records.peers.keys.sorted(), of: cluster), .now)
        run()
    }

    /// Replaces the content that is due, and returns whether the caller must schedule this job.
    func submit(_ bytes: [UInt8], _ urgency: Urgency) -> Bool {
        pending.withLock { pending in
            pending.bytes = bytes
            pending.urgency = max(pending.urgency, urgency)
            defer { pending.isScheduled = true }
            return !pending.isScheduled
        }
    }

    func run() {
        pending.withLock { $0.isScheduled = false }
        // The monitor retries, and reports the error.
        try? write(syncingFrom: .now)
    }

    /// Writes and syncs all that is due. Any thread may call this.
    func flush() throws { try write(syncingFrom: .soon) }

    /// Flushes for the last time. If that fails, the older records are still valid.
    func close() {
        try? flush()
        file.withLock { $0 = nil }
    }

    private func write(syncingFrom threshold: Urgency) throws {
        try file.withLock { file in
            guard let file else { return }
            let (bytes, urgency) = pending.withLock { pending in
                defer { if pending.urgency >= threshold { pending.urgency = .none } }
                return (pending.bytes.take(), pending.urgency)
            }
            do {
                if let bytes { try file.write(bytes) }
                if urgency >= threshold { try file.synchronize() }
            } catch {
                pending.withLock { pending in
                    pending.bytes = pending.bytes ?? bytes
                    pending.urgency = max(pending.urgency, urgency)
                }
                throw error
            }
        }
    }
}
