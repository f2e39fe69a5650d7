import DequeModule
package import RaftMembership
import RaftTracing

// Support for state machines that store their applied index themselves (rule C5).
extension MachineApplier {
    /// Loads the durable state of a state machine that stores its applied index itself. Runs once, before the first
    /// request.
    func recoverDurableState() {
        state.isDurable = false
        do {
            guard let own = try (machine as? any DurableStateMachine)?.recoverDurableState() else { return }
            guard own.applied == .zero || !own.record.isEmpty else {
                throw StorageError(.damaged, "it has applied entry \(own.applied), but has no `DurableState.record`")
            }
            try state.readRecord(own.record)
            state.isUnconfirmed = state.cluster != nil
            state.isDurable = true
            // Entries up to this index are skipped, because the state already contains their effects.
            state.applied = own.applied
            gauge.show(state.sessions)
            if let obstacle = release.obstacle(to: state.version) { halt(before: state.applied.next, obstacle) }
        } catch {
            state.condition = .failed
            report(.failure(NodeFailure("the state machine could not read its state: \(error)", as: .nodeFenced)))
        }
    }

    /// Checks that the state that was found on disk belongs to the log of `cluster`. Otherwise the state machine would
    /// skip entries that it has never seen, so the node stops.
    /// - Returns: false if the state machine has failed.
    func confirmState(in cluster: ClusterID?) -> Bool {
        state.isUnconfirmed = false
        let reason: String
        if let own = state.cluster, let cluster, own != cluster {
            reason =
                "the database of the state machine belongs to cluster \(own), but the log of this node to "
                + "cluster \(cluster): give the state machine an empty database, or the database of this cluster"
        } else if let logEnd, state.applied > logEnd {
            reason =
                "the database of the state machine has applied entry \(state.applied), but the log of this node ends "
                + "at entry \(logEnd): put back the data directory that belongs to it; if that is lost, start this "
                + "node with an empty data directory, or use the command recover if it is the last node"
        } else {
            return true
        }
        state.condition = .failed
        report(.failure(NodeFailure(reason, as: .nodeFenced)))
        return false
    }

    /// The error for reads of a state that may belong to another cluster.
    static var unconfirmedState: RaftError {
        RaftError(
            .unconfirmed,
            "this node does not know yet whether the database of its state machine belongs to its cluster: try again, "
                + "or ask another node")
    }

    /// Makes the applied state durable, in one transaction with the applied index and the framework's record. Does
    /// nothing for other state machines.
    /// - Returns: false if the state machine has failed.
    func makeDurable() -> Bool {
        // A witness has no state that could be made durable.
        guard state.isDurable == true, !state.isWitness else { return true }
        let record = state.record ?? state.encodeRecord()
        state.record = record
        do {
            try machine.makeDurableIfPossible(DurableState(applied: state.applied, record: record))
            return true
        } catch {
            state.condition = .failed
            let reason = "the state machine could not write its state at entry \(state.applied): \(error)"
            report(.failure(NodeFailure(reason, as: .nodeFenced)))
            return false
        }
    }

    /// Returns the entries of `batch` that the state machine has not applied yet.
    func pending(of batch: EntryBatch) -> EntryBatch {
        guard state.isDurable == true, batch.firstIndex <= state.applied else { return batch }
        return batch.slice(from: state.applied.next)
    }

    /// Fails proposals whose entries the state machine has already applied, because their outputs are not known.
    func dropPassed(_ waiters: inout WaiterQueue) {
        guard let first = waiters.firstIndex, first <= state.applied else { return }
        for waiter in waiters.take(through: state.applied).all {
            tally.fail(
                waiter.proposal,
                RaftError(
                    .unknown, "the state machine had already applied entry \(waiter.id.index), and its output is lost"))
        }
    }
}

// The framework's record in a durable state machine: cluster (16, zero before the first configuration), version of the
// state machine in use (4), and the client sessions as `SessionTable` writes them. The state machine skips the entries
// that it has applied, so it cannot learn the first two from the log.
extension ApplierState {
    func encodeRecord() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.write(cluster?.high ?? 0)
        writer.write(cluster?.low ?? 0)
        writer.write(UInt32(clamping: version))
        writer.write(sessions.encode())
        return writer.bytes
    }

    /// Continues with a record that a state machine has stored. It is empty for a new state machine.
    fileprivate mutating func readRecord(_ bytes: [UInt8]) throws {
        if bytes.isEmpty { return }
        do {
            try bytes.withUnsafeBytes { raw in
                var reader = ByteReader(raw)
                let found = ClusterID(high: try reader.read(), low: try reader.read())
                cluster = found == ClusterID(high: 0, low: 0) ? nil : found
                version = Int(try reader.read(UInt32.self))
                let rest = reader.remaining
                sessions = try SessionTable(record: [UInt8](try reader.readRaw(rest)))
            }
        } catch let error as WireError {
            throw StorageError(.damaged, "`DurableState.record` in the state machine's database \(error)")
        }
        record = bytes
    }
}

extension DurableState {
    /// Creates the state of a cluster without client sessions.
    package init(applied: LogIndex, cluster: ClusterID, version: Int) {
        var state = ApplierState(applied: applied)
        state.cluster = cluster
        state.version = version
        self.init(applied: applied, record: state.encodeRecord())
    }
}
