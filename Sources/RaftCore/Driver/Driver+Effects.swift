import RaftMembership
import RaftTracing

// Carries out the engine's effects, in the order in which the engine produced them.
extension Driver {
    /// Carries out one effect of the engine.
    func carryOut(_ order: Effect) {
        switch order {
        case .probeDisk(let bytes): probeDisk(bytes)
        case .readEntries(let first, let last, let peer, let stream):
            guard first <= last else { return }
            flushStorage()
            storage.writer.read(first..<last.next, for: peer, stream: stream)
        case .takeSnapshot(let order, let snapshot): takeSnapshot(order, snapshot)
        case .openSnapshot(let snapshot): snapshotWork.open(snapshot.id)
        case .readSnapshot(let snapshot, let offset, let count, let peer, let stream):
            snapshotWork.carrier?.submit(
                .read(snapshot, offset: offset, count: count, peer: peer, stream: stream))
        case .receiveSnapshot(let snapshot, let offset, let bytes):
            observers.tally.snapshots.receivedBytes &+= UInt64(bytes.count)
            spans?.receivesSnapshot(snapshot)
            receiveSnapshot(snapshot, at: offset, bytes)
        case .dropReceived: snapshotWork.carrier?.submit(.drop)
        case .restore(let snapshot): restore(snapshot)
        case .apply(let index):
            observers.committed(through: index, count: max(0, index - machine.dueThrough), at: now)
            machine.dueThrough = max(machine.dueThrough, index)
            // A machine on the driver's queue applies entries at the end of the turn.
            if !machine.applier.isInline { handOver() }
        case .abandon(let index): abandon(after: index)
        case .readReady(let id, let proof):
            observers.latencies.readConfirmed(id.rawValue, at: now)
            spans?.readEnded(id.rawValue)
            if let read = calls.reads.removeValue(forKey: id.rawValue) { submit(.read(read, proof)) }
        case .readFailed(let id, let why):
            if case .notLeader = why, let read = calls.reads[id.rawValue], read.mayAskLeader, failure == nil {
                // Another node leads, so ask it for its commit index. A limit of age stays in force (rule R7).
                let kind = if case .stale = read.kind { read.kind } else { ReadKind.follower }
                return step(.readRequested(id, kind))
            }
            observers.readFailed(id.rawValue)
            spans?.readEnded(id.rawValue, why)
            calls.reads.removeValue(forKey: id.rawValue)?.fail(error(for: why))
        case .membershipChanged:
            membership = engine.membership
            adoptMark()
            observers.tally.keepRoundTrips(of: engine.membership)
            // Send these first: one may be for a member that the new configuration does not contain.
            sendMessages()
            transport.updatePeers(peers())
        case .roundTrip(let peer, let nanoseconds):
            observers.tally.roundTrip(nanoseconds, to: peer)
            observers.slowness.answered(by: peer, after: nanoseconds)
        case .identityChanged: transport.updateIdentity(identity)
        case .callEnded(let id, let outcome): callEnded(id, outcome)
        case .fence(let reason): fail(NodeFailure(reason, as: .nodeFenced))
        case .trace(let event):
            observers.tally.note(event)
            trace(event)
            spans?.note(event, engine)
        }
    }

    // MARK: The machine

    /// Queues a request for the machine, after the committed entries that it has not received yet.
    func submit(_ order: ApplyRequest) {
        handOver()
        machine.isBehind = true
        machine.applier.submit(order)
    }

    /// Passes committed entries to the applier.
    func handOver() {
        let index = machine.dueThrough
        guard index > machine.handedThrough else { return }
        var entries: [EntryBatch] = []
        var next = machine.handedThrough.next
        // Entries are passed in memory only if all of them are cached. Otherwise the applier reads them from storage.
        // It also does so if it is far behind, to limit the use of memory.
        let mayHold = applierBacklog < 4 * options.applyBatch
        while mayHold, next <= index {
            let count = min(options.applyBatch, index - next + 1)
            guard let batch = engine.log.cachedEntries(from: next, maxCount: count) else {
                entries = []
                break
            }
            entries.append(batch)
            next = batch.lastIndex.next
        }
        machine.handedThrough = index
        machine.isBehind = true
        machine.applier.submit(.apply(through: index, entries: entries, waiters: calls.proposals.take(through: index)))
    }

    /// The number of entries that were passed to the applier and are not applied yet. A halted machine has discarded
    /// them.
    var applierBacklog: Int { engine.halt == nil ? max(0, machine.handedThrough - engine.appliedIndex) : 0 }
}
