import RaftMembership
import RaftTracing

// The driver's part of a quarantine (rule H4), and of skipped entries (rule C22).
extension Driver {
    /// Whether this node's executable is known not to be the established release (rule H7).
    var runsOtherRelease: Bool { engine.membership.audit.isOtherRelease(health.probation.executable) }

    /// Enters or leaves quarantine according to the current configuration, and logs a new divergence.
    func updateQuarantine() {
        if applyQueue.gate.isQuarantined != engine.isQuarantined {
            applyQueue.gate.isQuarantined = engine.isQuarantined
            if engine.isQuarantined {
                calls.failForQuarantine(engine)
            }
            applyQueue.submit(.publishGap, &engine)
        }
        let wasDiverged = isDiverged
        let audit = engine.membership.audit
        isDiverged = engine.isQuarantined || audit.isUndecided
        guard isDiverged, !wasDiverged else { return }
        let verdict = engine.isQuarantined ? audit[host.node] : nil
        let index = verdict?.foundAt ?? audit.decidedAt
        let result = verdict == nil ? "no state has a majority" : "is quarantined"
        observer.tracer.critical(
            .stateDiverged,
            "the state of this node at entry \(index) has diverged from that of other members, and \(result): see "
                + "raftctl status",
            fields: [.index(index.rawValue)])
    }

    /// Sends changed skip orders to the applier, before any entry that was committed with it.
    @inline(never)
    func updateSkipOrders() {
        let orders = SkipOrders(engine.configurations)
        guard orders != skipOrders else { return }
        skipOrders = orders
        applyQueue.submit(.skips(orders), &engine)
    }

    /// Passes a chunk of a leader's snapshot to the engine, with `copiedAt` set. That index becomes durable in the
    /// transaction that installs the snapshot, and later snapshots of this node inherit it.
    @inline(never)
    func receiveSnapshot(_ envelope: Envelope) {
        guard case .installSnapshot(var request) = envelope.message else { return }
        request.snapshot.copiedAt = request.snapshot.last.index
        var envelope = envelope
        envelope.message = .installSnapshot(request)
        step(.received(envelope))
    }
}
