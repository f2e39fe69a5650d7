import RaftMembership
import Synchronization

/// A periodic background job that checks that the data is still where the next startup will look for it, and updates
/// the mark and the records of peers (rule M10).
///
/// It runs on its own queue. A deleted file can be written to while it is open. Without this check, a node would
/// acknowledge writes that are lost when it stops (rule D1). Each run also tells the engine how much space the disk has
/// for the log (rule D14), and whether the file of the newest snapshot is gone: only a running node can rewrite it
/// (rule D3). Finally, it triggers a measurement of the state's disk (rule D15).
final class StorageMonitor: Job {
    /// The time between two runs, in nanoseconds. The node notices missing data within a second, and the mark is at
    /// most a second old.
    static let interval: UInt64 = 900_000_000

    private let place: StorageLocation?
    /// The value of ``RaftOptions/diskReserve``.
    private let reserve: Int
    private let marked: MarkedStorage?
    private let peers: PeerStore?
    private let snapshots: (any SnapshotStore)?
    private let newest = Mutex<SnapshotID?>(nil)
    private let serialQueue: any SerialQueue
    private let report: @Sendable (Mail) -> Void
    private let isUnderWay = Atomic(false)

    init(
        _ storage: any LogStorage, _ environment: any RuntimeEnvironment, peers: PeerStore?, reserve: Int,
        report: @escaping @Sendable (Mail) -> Void
    ) {
        self.reserve = reserve
        self.peers = peers
        place = storage.place
        marked = storage as? MarkedStorage
        snapshots = place == nil ? nil : storage.snapshots
        serialQueue = environment.makeQueue(for: .mark)
        self.report = report
    }

    var isMarkStale: Bool { marked?.isStale == true }

    /// Schedules a run, unless the last one has not finished, for example because the disk hangs.
    func wake(snapshot: SnapshotID?) {
        newest.withLock { $0 = snapshot }
        if !isUnderWay.exchange(true, ordering: .acquiringAndReleasing) { serialQueue.schedule(self) }
    }

    /// Runs another job that writes to the data directory.
    func schedule(_ job: any Job) { serialQueue.schedule(job) }

    func run() {
        do {
            try place?.check()
            if let place, let bytes = place.logCapacity() {
                let hasSurplus = place.space().map { $0.surplus(withReserve: reserve) > 0 } ?? false
                report(
                    .condition {
                        $0.logCapacity = bytes
                        $0.hasSurplusSpace = hasSurplus
                    })
            }
            if place != nil { report(.measureDisk) }
            try marked?.refresh()
            try flushPeers()
            checkSnapshot()
        } catch {
            report(.failure(.storage(error)))
        }
        isUnderWay.store(false, ordering: .releasing)
    }

    private func flushPeers() throws {
        do {
            try peers?.flush()
        } catch let error as StorageError where error.code == .full {
            // The older records stay valid, and the next run retries.
        }
    }

    /// Checks that the body of the newest snapshot exists with its size. Its readers verify the content.
    private func checkSnapshot() {
        guard let id = newest.withLock({ $0 }) else { return }
        do {
            _ = try snapshots?.open(id)
        } catch let error as StorageError where error.code == .missing || error.code == .corrupt {
            report(.input(.snapshotCorrupt(id, "\(error)")))
        } catch {
            // The process may have no free descriptor, which says nothing about the file.
        }
    }

    /// Calls `next` after the last run, so that storage is closed when nothing uses it. Call `wake` no more.
    func finish(_ next: @escaping @Sendable () -> Void) { serialQueue.schedule(ClosureJob(next)) }

    /// Stops the queue. Any thread may call this.
    func stop() { serialQueue.stop() }
}
