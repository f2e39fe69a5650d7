import RaftMembership
import RaftTracing
import Synchronization

/// Executes the engine's snapshot effects, with two workers on queues of their own: a builder that writes and restores
/// snapshots, and a carrier that sends and receives their files (rule S7). An on-disk state is sent from a stream for
/// each peer instead (rule S11). All post their results as mail.
///
/// Only the driver's queue uses this object, except for `stop`.
final class SnapshotService {
    /// The stream of one transfer. The applier's queue fills it in when it has made the view.
    private final class StreamSlot: Sendable {
        let order: UInt64
        let peer: NodeID
        let stream = Mutex<StateStream?>(nil)

        init(order: UInt64, peer: NodeID) {
            self.order = order
            self.peer = peer
        }
    }

    private let host: NodeHost
    private let applyQueue: ApplyQueue
    private let tracer: RaftTracer
    /// The store of the bodies; nil if the storage does not support snapshots.
    private let store: (any SnapshotStore)?
    /// The queues that were created. They stop with the node.
    private let queues = Mutex<[any SerialQueue]>([])
    /// Snapshots that the carrier keeps open for peers.
    @exclusivity(unchecked) private var sent: [SnapshotID] = []
    /// The streams from which peers get an on-disk state.
    @exclusivity(unchecked) private var streams: [StreamSlot] = []
    private let throttle = SnapshotThrottle()
    // Each worker is created on first use.
    private lazy var builder = store.map { store in
        SnapshotBuilder(store: store, serialQueue: makeQueue(), on: host, throttle: throttle, tracer: tracer)
    }
    private lazy var carrier = store.map { [mailbox = host.mailbox] store in
        SnapshotCarrier(store: store, serialQueue: makeQueue(), throttle: throttle, budget: applyQueue.budget) {
            mailbox.post($0)
        }
    }

    private static let noStore = "this storage does not support snapshots"

    init(on host: NodeHost, _ applyQueue: ApplyQueue, tracer: RaftTracer) {
        self.host = host
        self.applyQueue = applyQueue
        self.tracer = tracer
        store = host.storage.snapshots
    }

    // MARK: Taking and restoring

    /// Writes a snapshot of the state after all entries that were ordered so far.
    func takeSnapshot(_ snapshot: Snapshot, order: UInt64, _ engine: inout RaftEngine) {
        let report: @Sendable (SnapshotResult) -> Void = { [mailbox = host.mailbox] in
            mailbox.post(.input(.snapshotTaken(order, $0)))
        }
        guard let builder else { return report(.impossible(Self.noStore)) }
        guard !snapshot.isInState else {
            let request = ApplyRequest.sync(through: snapshot.last.index) { sync in
                switch sync {
                case .begun(let wait): builder.writeEmptyBody(order, snapshot, after: wait)
                case .failed(let reason): report(.failed(reason))
                }
            }
            return applyQueue.submit(request, &engine)
        }
        showLoad(&engine)
        let request = ApplyRequest.view { result in
            switch result {
            case .success(let view?): builder.writeSnapshot(order, snapshot, from: view)
            case .success(nil): report(.impossible("this state machine does not support snapshots"))
            case .failure(let error): report(.failed("the state machine could not take a snapshot: \(error)"))
            }
        }
        applyQueue.submit(request, &engine)
    }

    /// Verifies the newest snapshot if a call would get it, because its file may have been corrupted meanwhile.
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
        // At the start, an on-disk state may have this position. Nothing has looked at the body then.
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

    /// Opens a stream of the state on disk for a peer, after all entries that were ordered so far.
    func openStream(_ position: Snapshot, order: UInt64, for peer: NodeID, _ engine: inout RaftEngine) {
        let slot = StreamSlot(order: order, peer: peer)
        streams.removeAll { $0.peer == peer }
        streams.append(slot)
        showLoad(&engine)
        let mailbox = host.mailbox
        let fail: @Sendable (any Error) -> Void = { error in
            mailbox.post(.input(.snapshotStreamFailed(order, error as? StorageError ?? StorageError(.io, "\(error)"))))
        }
        // The peer may ask again for all that it has not acknowledged.
        let window = UInt64(engine.options.snapshotChunkBytes * (engine.options.snapshotWindow + 1))
        let request = ApplyRequest.view {
            [weak slot, environment = host.environment, budget = applyQueue.budget, throttle] result in
            guard let slot else { return }
            do {
                guard let view = try result.get() else {
                    throw StorageError(.misuse, "this state machine does not support snapshots")
                }
                // After a start, an on-disk state may be ahead of the entries that were ordered (rule C5).
                guard view.applied == position.last.index else {
                    throw StorageError(.missing, "the state machine is at entry \(view.applied), not \(position.last)")
                }
                let context = StateStream.Context(
                    queue: environment.makeQueue(for: .snapshot), clock: environment.readClock, budget: budget,
                    keptBytes: max(window, 4 << 20), throttle: throttle)
                let stream = StateStream(view, as: position, in: context, failed: fail)
                slot.stream.withLock { $0 = stream }
                stream.open { result in
                    do { mailbox.post(.input(.snapshotStreamOpened(order, try result.get()))) } catch { fail(error) }
                }
            } catch {
                fail(error)
            }
        }
        applyQueue.submit(request, &engine)
    }

    /// Reads a chunk for a peer, from its stream or else from the snapshot's file.
    func read(
        _ snapshot: Snapshot, at offset: UInt64, count: Int, for peer: NodeID, attempt: UInt32, _ engine: RaftEngine
    ) {
        guard let order = engine.transfers.first(where: { $0.member.id == peer })?.streamOrder else {
            // The transfer may have stopped in the iteration that ordered the read.
            guard sent.contains(snapshot.id) else { return }
            return carry(.read(snapshot, offset: offset, count: count, peer: peer, attempt: attempt))
        }
        let source = streams.first { $0.order == order }?.stream.withLock { $0 }
        source?.read(at: offset, count: count) { [mailbox = host.mailbox] result in
            // The stream reports its failure itself.
            guard let bytes = try? result.get() else { return }
            mailbox.post(.input(.snapshotRead(bytes, offset: offset, for: peer, attempt: attempt)))
        }
    }

    func carry(_ order: SnapshotCarrier.Order) {
        if let carrier { return carrier.submit(order) }
        guard case .receive(let snapshot, _, _) = order else { return }
        let reason = "snapshot \(snapshot.id) was not received: \(Self.noStore)"
        host.mailbox.post(.input(.snapshotNotReceived(snapshot.id, reason)))
    }

    // MARK: After each iteration of the driver

    func endIteration(_ engine: inout RaftEngine) {
        guard engine.snapshots.taking != nil || !sent.isEmpty || !streams.isEmpty else { return }
        showLoad(&engine)
        closeUnused(&engine)
    }

    private func showLoad(_ engine: inout RaftEngine) {
        throttle.load = SnapshotThrottle.Load(
            appendedBytes: engine.log.appendedBytes, isInSlot: engine.isInSnapshotSlot, urgency: engine.snapshotUrgency)
    }

    /// Closes snapshots that are not sent to any peer any more. A replaced snapshot uses disk space until it is closed.
    private func closeUnused(_ engine: inout RaftEngine) {
        let active =
            engine.role == .leader && !engine.hasFailed ? engine.transfers.filter { $0.phase != .catchingUp } : []
        streams.removeAll { slot in !active.contains { $0.streamOrder == slot.order } }
        let used = active.filter { $0.streamOrder == nil }.map(\.snapshot.id)
        for id in sent where !used.contains(id) { carrier?.submit(.close(id)) }
        sent.removeAll { !used.contains($0) }
    }

    // MARK: The end

    /// Cancels the snapshots that are being written, streamed or restored.
    func cancel() {
        streams = []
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
