import RaftMembership
import RaftTracing

// Passes the engine's snapshot requests to other queues, and the results back to the engine.
extension Driver {
    func takeSnapshot(_ order: UInt64, _ snapshot: Snapshot) {
        spans?.snapshotBegan(order, snapshot)
        guard let builder = snapshotWork.builder else {
            post(.input(.snapshotTaken(order, .impossible("this storage keeps no snapshots"))))
            return
        }
        // A witness has no state, so its snapshot contains only a position (rule X2). It waits for its turn in the
        // applier, because the log may be compacted afterwards.
        if engine.isWitness {
            submit(.view { _ in builder.takePosition(order, snapshot) })
            return
        }
        submit(
            .view { [mailbox] result in
                switch result {
                case .success(let view?): builder.take(order, snapshot, from: view)
                case .success(nil):
                    mailbox.post(.input(.snapshotTaken(order, .impossible("this machine gives no snapshots"))))
                case .failure(let error):
                    mailbox.post(.input(.snapshotTaken(order, .failed("the machine gave no snapshot: \(error)"))))
                }
            })
    }

    func restore(_ snapshot: Snapshot) {
        guard let builder = snapshotWork.builder else {
            fail(
                NodeFailure(
                    "the log begins after entry \(snapshot.last), and this storage keeps no snapshots", as: .nodeFenced)
            )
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
            fail(.notRestored(snapshot, error))
        }
    }

    func receiveSnapshot(_ snapshot: Snapshot, at offset: UInt64, _ bytes: [UInt8]) {
        guard let carrier = snapshotWork.carrier else {
            post(
                .input(
                    .snapshotNotReceived(
                        snapshot.id, "snapshot \(snapshot.id) was not received: this storage keeps no snapshots")))
            return
        }
        carrier.submit(.receive(snapshot, offset: offset, bytes))
    }
}
