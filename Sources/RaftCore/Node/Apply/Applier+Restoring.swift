import RaftMembership

// Replaces the state by that of a snapshot. Another queue reads the snapshot, and requests wait meanwhile.
extension Applier {
    /// Passes the work that restores `snapshot` to `begin`, unless the state machine does not need it or cannot use it.
    func restore(_ snapshot: Snapshot, _ begin: @escaping @Sendable (Restoration) -> Void) {
        guard state.condition != .failed else { return }
        guard snapshot.last.index > state.applied else { return skip(snapshot) }
        let work = StateMachineWork.restoring(snapshot.last.index)
        guard work != barrier else { return halt(before: work.index, work.reasonToHalt) }
        if let reason = state.replayFailure { return halt(before: work.index, reason, cause: .replay) }
        // The snapshot contains the entry before which the state machine has halted. Later requests wait for it.
        state.condition = .working
        state.librarySearch = nil
        if let checkpoint = state.checkpoint, snapshot.last.index >= checkpoint.index {
            state.checkpoint = nil
            replayCheck?.discard()
        }
        do {
            try useVersion(of: snapshot.configuration.membership)
        } catch {
            return halt(before: work.index, error.reason, cause: error.cause)
        }
        state.waitsFor = .restoration
        begin(
            stored?.beginRestoration(of: snapshot, crashes: crashes, request: .restore(snapshot, begin))
                ?? StateMachineRestoration(snapshot, machine, crashes: crashes))
    }

    /// Reports a snapshot as applied, because an on-disk state has its position or a later one (rules C5, S2).
    private func skip(_ snapshot: Snapshot) {
        guard stored != nil else { return }
        do {
            try confirmState(reaching: snapshot.last.index) { snapshot.last.term }
        } catch {
            return stopApplying(error)
        }
        reportApplied(through: snapshot.last.index)
    }

    /// Continues with the restored state.
    func install(_ restoration: Restoration) {
        if let stored {
            state.replicated = stored.finishRestoration()
        } else {
            (restoration as? StateMachineRestoration<Machine>)?.exchange(with: &machine)
            state.replicated = FrameworkState(at: restoration.snapshot, restoration.sessions)
            handOutTracer()
        }
        refusals.forget(through: state.applied)
        do { try stored?.syncIfSpaceAllows() } catch { return stop(with: .notSynced(error)) }
        gauge.show(state.sessions)
        if let run = state.ownRun.flatMap(state.sessions.members.runProvingRollback) { reportRollback(provenBy: run) }
        // The snapshot may contain commands that this node has forwarded (rule W7).
        if let run = forwarded.run {
            for result in state.sessions.members.results(of: run) {
                if let proposal = forwarded.removeProposal(result.serial, of: run) { answer(proposal, result) }
            }
            stored?.sendAnswers()
        }
        outputs.publishGap()
        endBatch(nil)
        showLibrary()
        let wasCorrupt = exchange(&state.isCorrupt, with: false)
        if wasCorrupt { report(.input(.corruptionFound(at: nil))) }
        reportApplied(through: state.applied)
        if let obstacle = libraryObstacle { return halt(before: state.applied.next, obstacle, cause: .library) }
        // After a snapshot from within the log, the entries that were ordered during the halt are still due.
        if state.orderedThrough > state.applied {
            state.held.insert(.apply(through: state.orderedThrough, entries: [], waiters: WaiterQueue()), at: 0)
        }
    }
}
