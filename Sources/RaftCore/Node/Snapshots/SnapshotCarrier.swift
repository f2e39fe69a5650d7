import RaftMembership
import Synchronization

/// The worker that transfers snapshots chunk by chunk, on a queue that may block. It reads them for peers, and writes
/// those that arrive from the leader. The engine limits the chunks in flight: by its own flow-control window on a
/// leader, and by the leader's window on a follower.
final class SnapshotCarrier: Job {
    enum Order: Sendable {
        /// Keep the snapshot open, to send it to peers.
        case keep(SnapshotID, any SnapshotReader)
        /// Close the snapshot, because no peer is receiving it.
        case close(SnapshotID)
        case read(Snapshot, offset: UInt64, count: Int, peer: NodeID, attempt: UInt32)
        case receive(Snapshot, offset: UInt64, [UInt8])
        case drop
    }

    /// An open snapshot that is sent to peers.
    private struct Body {
        let id: SnapshotID
        let reader: any SnapshotReader
        /// The number of bytes that were read in order, and their checksum.
        var size: UInt64 = 0
        var checksum: UInt32 = 0
        /// The progress of the transfer that began last; nil before the first piece.
        var progress: SnapshotThrottle.Progress?
    }

    /// Variables that only `run` uses. It never runs twice at the same time.
    private struct State {
        /// Open snapshots, with the last used one at the end. They stay open, so that a transfer can finish after a
        /// newer snapshot has replaced the one being sent.
        var bodies: [Body] = []
        /// The snapshot that is being received, with the checksum of its bytes so far. The checksum is nil if the first
        /// bytes come from an earlier process.
        var writer: (id: SnapshotID, writer: any SnapshotWriter, checksum: UInt32?)?

        mutating func keep(_ id: SnapshotID, _ reader: any SnapshotReader) {
            bodies.removeAll { $0.id == id }
            if bodies.count == SnapshotCarrier.maximumBodies { bodies.removeFirst() }
            bodies.append(Body(id: id, reader: reader))
        }
    }

    private static let maximumBodies = 8

    private let store: any SnapshotStore
    private let serialQueue: any SerialQueue
    private let throttle: SnapshotThrottle
    private let budget: DiskBudget
    private let report: @Sendable (Mail) -> Void
    private let queue = WorkQueue<Order>()
    private let state = Mutex(State())

    init(
        store: any SnapshotStore, serialQueue: any SerialQueue, throttle: SnapshotThrottle,
        budget: DiskBudget = DiskBudget(),
        report: @escaping @Sendable (Mail) -> Void
    ) {
        self.store = store
        self.serialQueue = serialQueue
        self.throttle = throttle
        self.budget = budget
        self.report = report
    }

    func submit(_ order: Order) {
        if queue.append(order) { serialQueue.schedule(self) }
    }

    func run() {
        while let orders = queue.drain() {
            state.withLock { state in
                for order in orders { carryOut(order, &state) }
            }
        }
    }

    private func carryOut(_ order: Order, _ state: inout State) {
        switch order {
        case .keep(let id, let reader): state.keep(id, reader)
        case .close(let id): state.bodies.removeAll { $0.id == id }
        case .read(let snapshot, let offset, let count, let peer, let attempt):
            do {
                let bytes = try read(snapshot, at: offset, count: count, &state)
                report(.input(.snapshotRead(bytes, offset: offset, for: peer, attempt: attempt)))
            } catch {
                report(.input(.snapshotCorrupt(snapshot.id, "\(error)")))
            }
        case .receive(let snapshot, let offset, let bytes):
            do {
                try receive(bytes, at: offset, of: snapshot, &state)
            } catch {
                state.writer?.writer.discard()
                state.writer = nil
                report(.input(.snapshotNotReceived(snapshot.id, "snapshot \(snapshot.id) was not received: \(error)")))
            }
        case .drop:
            state.writer?.writer.discard()
            state.writer = nil
        }
    }

    /// Reads a piece of a snapshot.
    ///
    /// It verifies all bytes up to the end of the piece, so that no peer gets the end of a corrupt snapshot (rule D3).
    /// For this it also reads bytes that the peer already has. If there are several peers, the checksum is compared
    /// when the first one reaches the end.
    private func read(
        _ snapshot: Snapshot, at offset: UInt64, count: Int, _ state: inout State
    ) throws -> [UInt8] {
        var body = try claimBody(of: snapshot.id, &state)
        defer { state.bodies.append(body) }
        var progress = (offset == 0 ? nil : body.progress) ?? throttle.begin(roundRobin: false)
        throttle.wait(before: count, &progress, on: serialQueue)
        body.progress = progress
        let bytes = try body.reader.read(at: offset, count: count)
        guard !bytes.isEmpty else { throw snapshot.corrupt }
        // A transfer that restarts verifies the snapshot again.
        if offset == 0 {
            body.size = 0
            body.checksum = 0
        }
        let end = offset + UInt64(bytes.count)
        while body.size < end {
            let piece =
                body.size < offset
                ? try body.reader.read(at: body.size, count: Int(min(1 << 20, offset - body.size)))
                : Array(bytes[Int(body.size - offset)...])
            guard !piece.isEmpty else { throw snapshot.corrupt }
            body.checksum = piece.withUnsafeBytes { CRC32C.checksum($0, after: body.checksum) }
            body.size += UInt64(piece.count)
        }
        guard body.size < snapshot.size || body.checksum == snapshot.checksum else { throw snapshot.corrupt }
        return bytes
    }

    private func claimBody(of id: SnapshotID, _ state: inout State) throws -> Body {
        if let at = state.bodies.firstIndex(where: { $0.id == id }) { return state.bodies.remove(at: at) }
        state.keep(id, try store.open(id))
        return state.bodies.removeLast()
    }

    private func receive(
        _ bytes: [UInt8], at offset: UInt64, of snapshot: Snapshot, _ state: inout State
    ) throws {
        // An empty piece offers the snapshot. Bytes that are already here are not resent (rule S6).
        if bytes.isEmpty, state.writer?.id != snapshot.id {
            state.writer = nil
            let writer = try store.resume(snapshot)
            let shortfall = budget.shortfall(for: snapshot, written: writer.size)
            guard shortfall == 0 else {
                writer.discard()
                return report(.input(.snapshotDoesNotFit(snapshot.id, missingBytes: shortfall)))
            }
            state.writer = (snapshot.id, writer, writer.size == 0 ? 0 : nil)
        }
        // Ignore a piece of a transfer that was cancelled.
        guard let writer = state.writer?.writer, state.writer?.id == snapshot.id else { return }
        if !bytes.isEmpty, offset == writer.size {
            try bytes.withUnsafeBytes { bytes in
                try writer.append(bytes)
                if let checksum = state.writer?.checksum {
                    state.writer?.checksum = CRC32C.checksum(bytes, after: checksum)
                }
            }
        }
        guard writer.size >= snapshot.size else {
            report(.input(.snapshotReceived(snapshot.id, written: writer.size, isWhole: false)))
            return
        }
        // Make the complete snapshot durable, and verify it (rule S2).
        let checksum = state.writer?.checksum
        try writer.finish(as: snapshot)
        state.writer = nil
        if checksum != snapshot.checksum { try snapshot.verify(try store.open(snapshot.id)) }
        report(.input(.snapshotReceived(snapshot.id, written: snapshot.size, isWhole: true)))
    }
}
