import RaftMembership
import Synchronization

/// The workers that write, restore and transfer snapshots, each on a queue of its own.
///
/// The driver's queue uses everything here but ``stop()``, which any thread may call.
final class SnapshotWork: @unchecked Sendable {
    // Unchecked, because only the driver's queue uses the mutable state, except the list that the lock protects.
    private let storage: any LogStorage
    private let group: GroupID
    private let environment: any RuntimeEnvironment
    private let pulse: LivenessCounters
    private let report: @Sendable (Mail) -> Void
    /// The queues that were created. They stop with the node.
    private let serialQueues = Mutex<[any SerialQueue]>([])
    /// Snapshots that the carrier keeps open for peers.
    @exclusivity(unchecked) private(set) var sent: Set<SnapshotID> = []
    /// The worker that writes and restores snapshots, created on first use; nil if the storage keeps no snapshots.
    private(set) lazy var builder = storage.snapshots.map { store in
        SnapshotBuilder(store: store, group: group, serialQueue: makeQueue(), pulse: pulse, report: report)
    }
    /// The worker that sends and receives snapshots, created on first use; nil if the storage keeps no snapshots.
    private(set) lazy var carrier = storage.snapshots.map { store in
        SnapshotCarrier(store: store, group: group, serialQueue: makeQueue(), report: report)
    }

    init(
        storage: any LogStorage, group: GroupID, environment: any RuntimeEnvironment, pulse: LivenessCounters,
        report: @escaping @Sendable (Mail) -> Void
    ) {
        self.storage = storage
        self.group = group
        self.environment = environment
        self.pulse = pulse
        self.report = report
    }

    /// Opens a snapshot for peers, before a newer one can replace it.
    func open(_ id: SnapshotID) {
        guard let carrier else { return }
        sent.insert(id)
        if let reader = try? storage.snapshots?.open(id, of: group) { carrier.submit(.keep(id, reader)) }
    }

    /// Closes snapshots that are not sent to any peer any more. A replaced snapshot uses disk space until it is closed.
    func closeUnused(_ engine: RaftEngine) {
        for id in sent where engine.role != .leader || !engine.transfers.contains(where: { $0.snapshot.id == id }) {
            carrier?.submit(.close(id))
            sent.remove(id)
        }
    }

    /// Cancels a snapshot that is being written or restored.
    func cancel() {
        if !serialQueues.withLock({ $0.isEmpty }) { builder?.cancel() }
    }

    /// Stops the queues. Any thread.
    func stop() {
        for serialQueue in serialQueues.withLock({ $0 }) { serialQueue.stop() }
    }

    private func makeQueue() -> any SerialQueue {
        let serialQueue = environment.makeQueue(for: .snapshot)
        serialQueues.withLock { $0.append(serialQueue) }
        return serialQueue
    }
}
