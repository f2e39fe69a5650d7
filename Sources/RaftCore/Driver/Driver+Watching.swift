import RaftMembership

// Event streams for leadership, membership and snapshots. Without readers, they cost almost nothing.
extension Driver {
    func watch(_ watcher: Watcher, _ id: UInt64) {
        // Earlier readers first get all events up to now. The new reader starts with the current state.
        execute()
        tellWatchers()
        observers.watchers.add(watcher, as: id, state: leadership)
        if isStopped { observers.watchers.finish() }
    }

    func tellWatchers() {
        if !observers.watchers.isEmpty { observers.watchers.align(with: engine, leadership) }
    }

    private var leadership: RaftLeadership {
        RaftLeadership(term: engine.term, leader: leaderHint, role: role)
    }
}
