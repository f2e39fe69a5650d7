import RaftCore
package import RaftMembership

// Properties of state machines that keep their states on disk (rules C13 to C15, S11).
extension SafetyProperties {
    /// Checks that a call gets its output only when the database has committed the entry at `index` (rule C13).
    package func answered(at index: LogIndex, on process: SimulatedProcess) {
        checkOutput(at: index, on: process)
        guard options.isStored, !process.isDead else { return }
        let position = process.node.disk.database.committed.position
        guard index > position else { return }
        fail("C13", "node \(process.node.id) answers the call at \(index), but has committed its state at \(position)")
    }

    /// Checks that a snapshot names only a state that a power cut leaves (rule C14). The log is purged only behind a
    /// snapshot (rule S1), so each entry is then in the log, in a body, or in that state.
    func checkSynced(_ snapshot: Snapshot, on node: SimulatedNode) {
        guard snapshot.isInState else { return }
        if node.disk.image.snapshot?.size ?? 0 > 0 { world.coverage.add(.copyRemoved) }
        let synced = node.disk.database.synced.position
        guard synced < snapshot.last.index else { return }
        fail("C14", "\(node.id) records that its state has entry \(snapshot.last), but has synced it at \(synced)")
    }

    // MARK: The state that a start finds

    /// Returns whether the log on the node's disk has the committed entry at `position`, or had it before a purge.
    private func hasEntry(at position: LogIndex, _ node: SimulatedNode) -> Bool {
        position == .zero || node.disk.image.term(at: position) == committedTerms.term(at: position)
    }

    /// Checks that a start has raised the commit index to the state, if its log has that entry (rule C14).
    func openedDatabase(on node: SimulatedNode) {
        let position = node.disk.database.committed.position
        let image = node.disk.image
        if image.base.index > .zero, image.needsState(beyond: position) { world.coverage.add(.stateBehindLog) }
        guard hasEntry(at: position, node) else { return world.coverage.add(.stateAheadOfLog) }
        guard image.firstCorruption == nil, !node.disk.database.isForeign, let hint = image.hardState?.commitHint,
            hint < position
        else { return }
        fail("C14", "\(node.id) starts with commit index \(hint), but its state has applied entry \(position)")
    }

    /// Checks that a state which is read belongs to the node's cluster and fits its log (rule C15).
    func willServe(_ position: LogIndex, on node: SimulatedNode) {
        let image = node.disk.image
        if node.disk.database.isForeign {
            fail("C15", "node \(node.id) serves the state of another cluster")
        } else if !hasEntry(at: position, node) {
            fail("C15", "node \(node.id) serves its state at entry \(position), which its log does not have")
        } else if image.rottenBody != nil, position < image.base.index {
            fail("C15", "node \(node.id) serves its state at entry \(position), but its log begins after \(image.base)")
        }
    }

    /// Returns whether a start was rightly refused, because the database does not belong to the node's cluster.
    func isForeignState(_ node: SimulatedNode, _ code: StorageError.Code?) -> Bool {
        code == .foreign && (node.disk.database.isForeign || node.disk.image.hardState?.cluster == nil)
    }
}
