import RaftMembership
import RaftTracing

// Passes the engine's snapshot requests to other queues, and the results back to the engine.
extension Driver {
    func takeSnapshot(_ order: UInt64, _ snapshot: Snapshot) {
        spans?.snapshotBegan(order, snapshot)
        guard let builder = snapshotWork.builder else {
            post(.snapshot(.taken(order, .impossible("this storage keeps no snapshots"))))
            return
        }
        // A witness has no state, so its snapshot contains only a position (rule X2). It waits for its turn in the
        // applier, because the log may be compacted afterwards.
        if engine.isWitness {
            submit(.view { _ in builder.takePosition(order, snapshot) })
            return
        }
        submit(
            .view { [handle] result in
                switch result {
                case .success(let view?): builder.take(order, snapshot, from: view)
                case .success(nil):
                    handle.post(.snapshot(.taken(order, .impossible("this machine gives no snapshots"))))
                case .failure(let error):
                    handle.post(.snapshot(.taken(order, .failed("the machine gave no snapshot: \(error)"))))
                }
            })
    }

    func restore(_ snapshot: Snapshot) {
        guard let builder = snapshotWork.builder else {
            fail("the log begins after entry \(snapshot.last), and this storage keeps no snapshots", as: .nodeFenced)
            return
        }
        machine.handedThrough = max(machine.handedThrough, snapshot.last.index)
        observers.tally.restores(through: snapshot.last.index)
        guard !snapshot.isWithoutBody else {
            submit(.restore(snapshot) { _ in })
            return
        }
        do {
            // Open the snapshot now, before a newer one can replace it.
            let reader = try storage.snapshots?.open(snapshot.id, of: engine.group)
            submit(.restore(snapshot) { builder.restore(snapshot, from: reader, $0) })
        } catch {
            fail("snapshot \(snapshot.id) could not be restored: \(error)", as: .storageFailed)
        }
    }

    func receiveSnapshot(_ snapshot: Snapshot, at offset: UInt64, _ bytes: [UInt8]) {
        guard let carrier = snapshotWork.carrier else {
            post(
                .snapshot(
                    .notReceived(snapshot.id, StorageError(.misuse, "this storage keeps no snapshots"))))
            return
        }
        carrier.submit(.receive(snapshot, offset: offset, bytes))
    }

    func take(_ report: SnapshotReport) {
        switch report {
        case .taken(let order, let result):
            spans?.snapshotEnded(order, result.failure)
            step(.snapshotTaken(order, result))
        case .read(let bytes, let offset, let peer, let stream):
            observers.tally.snapshots.sentBytes &+= UInt64(bytes.count)
            step(.snapshotRead(bytes, offset: offset, for: peer, stream: stream))
        case .damaged(let id, let error): step(.snapshotDamaged(id, "\(error)"))
        case .verified(let input): step(input)
        case .received(let id, let written, let isWhole):
            step(.snapshotReceived(id, written: written, isWhole: isWhole))
        case .notReceived(let id, let error):
            step(.snapshotNotReceived(id, "snapshot \(id) was not received: \(error)"))
        case .restored(let restoration):
            let builder = snapshotWork.builder
            submit(.restored(restoration) { builder?.release($0) })
        case .notRestored(let snapshot, let error):
            fail("snapshot \(snapshot.id) could not be restored: \(error)", as: .storageFailed)
        case .unreadable(let snapshot, let error): submit(.unreadable(snapshot, "\(error)"))
        }
    }
}
