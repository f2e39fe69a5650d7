import RaftMembership
import RaftTracing
import Synchronization

/// Carries out the engine's orders for snapshots, with two workers on queues of their own: a builder that writes and
/// restores snapshots, and a carrier that sends and receives them (rule S7). They post their results as mail.
///
/// Only the driver's queue uses this object, except for `stop`.
final class SnapshotService {
    private let host: NodeHost
    private let applyQueue: ApplyQueue
    /// The store of the bodies; nil if the storage does not support snapshots.
    private let store: (any SnapshotStore)?
    /// The queues that were created. They stop with the node.
    private let queues = Mutex<[any SerialQueue]>([])
    /// Snapshots that the carrier keeps open for peers.
    @exclusivity(unchecked) private var sent: [SnapshotID] = []
    private let pace = SnapshotPace()
    // Each worker is created on first use.
    private lazy var builder = store.map { [mailbox = host.mailbox] store in
        SnapshotBuilder(store: store, serialQueue: makeQueue(), pulse: host.pulse, pace: pace) {
            mailbox.post($0)
        }
    }
    private lazy var carrier = store.map { [mailbox = host.mailbox] store in
        SnapshotCarrier(store: store, serialQueue: makeQueue(), pace: pace) { mailbox.post($0) }
    }

    private static let noStore = "this storage does not support snapshots"

    init(on host: NodeHost, _ applyQueue: ApplyQueue) {
        self.host = host
        self.applyQueue = applyQueue
        store = host.storage.snapshots
    }

    // MARK: Taking and restoring

    /// Writes a snapshot of the state after all entries that were ordered so far.
    func takeSnapshot(_ snapshot: Snapshot, order: UInt64, _ engine: inout RaftEngine) {
        let report: @Sendable (SnapshotResult) -> Void = { [mailbox = host.mailbox] in
            mailbox.post(.input(.snapshotTaken(order, $0)))
        }
        guard let builder else { return report(.impossible(Self.noStore)) }
        // A witness with a state on disk may have to apply entries again, so it waits for the state too (rule C13).
        guard !snapshot.isInState, !(engine.isWitness && engine.snapshots.isStored) else {
            let request = ApplyRequest.sync(through: snapshot.last.index) { sync in
                switch sync {
                case .begun(let wait): builder.writeEmptyBody(order, snapshot, after: wait)
                case .failed(let reason): report(.failed(reason))
                }
            }
            return applyQueue.submit(request, &engine)
        }
        showLoad(&engine)
        let isWitness = engine.isWitness
        let request = ApplyRequest.view { result in
            // A witness has no state, so its snapshot contains only a position (rule X2). It waits for its turn in the
            // applier, because the log may be compacted afterwards.
            if isWitness { return builder.writeEmptyBody(order, snapshot) }
            switch result {
            case .success(let view?): builder.writeSnapshot(order, snapshot, from: view)
            case .success(nil): report(.impossible("this state machine does not support snapshots"))
            case .failure(let error): report(.failed("the state machine could not take a snapshot: \(error)"))
            }
        }
        applyQueue.submit(request, &engine)
    }

    /// Verifies the newest snapshot if a call would get it, because its file may have been damaged meanwhile.
    /// - Returns: false if there is nothing to verify. Otherwise `input` is posted afterwards.
    func verifyNewest(_ engine: RaftEngine, before input: Input) -> Bool {
        guard let current = engine.currentSnapshot, host.storage.log.place != nil, let builder else { return false }
        builder.verify(current, then: input)
        return true
    }

    /// Replaces the state of the state machine with a snapshot.
    func restore(_ snapshot: Snapshot, _ engine: inout RaftEngine) throws(NodeFailure) {
        guard let builder, let store else {
            throw NodeFailure("the log begins after entry \(snapshot.last), and \(Self.noStore)", as: .nodeFenced)
        }
        applyQueue.skip(through: snapshot.last.index)
        // At the start, a state on disk may have this position. Nothing has looked at the body then.
        guard snapshot.size > 0, snapshot.last.index > applyQueue.storedAtStart else {
            return applyQueue.submit(.restore(snapshot) { _ in }, &engine)
        }
        do {
            // Open the snapshot now, before a newer one can replace it.
            let reader = try store.open(snapshot.id)
            applyQueue.submit(.restore(snapshot) { builder.restore(snapshot, from: reader, $0) }, &engine)
        } catch {
            throw .notRestored(snapshot, error)
        }
    }

    /// Checks an entry that the applier has not found in the log. That is normal if a snapshot from the leader has
    /// replaced the log: the state machine gets its state next (rule S2).
    func expectCover(of index: LogIndex, _ engine: RaftEngine) throws(NodeFailure) {
        if let newest = engine.snapshots.newest, newest.last.index >= index { return }
        throw NodeFailure("log entry \(index) is missing, and no snapshot covers it", as: .storageFailed)
    }

    // MARK: Sending and receiving

    /// Opens a snapshot for peers, before a newer one can replace it.
    func open(_ id: SnapshotID) {
        guard let carrier else { return }
        if !sent.contains(id) { sent.append(id) }
        if let reader = try? store?.open(id) { carrier.submit(.keep(id, reader)) }
    }

    func carry(_ order: SnapshotCarrier.Order) {
        if let carrier { return carrier.submit(order) }
        guard case .receive(let snapshot, _, _) = order else { return }
        let reason = "snapshot \(snapshot.id) was not received: \(Self.noStore)"
        host.mailbox.post(.input(.snapshotNotReceived(snapshot.id, reason)))
    }

    // MARK: After each turn of the driver

    func endTurn(_ engine: inout RaftEngine) {
        guard engine.snapshots.taking != nil || !sent.isEmpty else { return }
        showLoad(&engine)
        closeUnused(&engine)
    }

    private func showLoad(_ engine: inout RaftEngine) {
        pace.load = SnapshotPace.Load(
            appendedBytes: engine.log.appendedBytes, hasTurn: engine.hasSnapshotTurn, urgency: engine.snapshotUrgency)
    }

    /// Closes snapshots that are not sent to any peer any more. A replaced snapshot uses disk space until it is closed.
    private func closeUnused(_ engine: inout RaftEngine) {
        let used = engine.role == .leader ? engine.transfers.map(\.snapshot.id) : []
        for id in sent where !used.contains(id) { carrier?.submit(.close(id)) }
        sent.removeAll { !used.contains($0) }
    }

    // MARK: The end

    /// Cancels a snapshot that is being written or restored.
    func cancel() {
        if !queues.withLock({ $0.isEmpty }) { builder?.cancel() }
    }

    /// Stops the queues. Any thread may call this.
    func stop() {
        for queue in queues.withLock({ $0 }) { queue.stop() }
    }

    private func makeQueue() -> any SerialQueue {
        let queue = host.environment.makeQueue(for: .snapshot)
        queues.withLock { $0.append(queue) }
        return queue
    }
}
