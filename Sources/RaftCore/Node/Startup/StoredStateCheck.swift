import RaftMembership

// Compares the state that a state machine has found on disk with the log of its node (rule C15).
extension StateStore {
    /// Returns the last entry of the state, or zero if a snapshot of a new cluster replaces it.
    /// - Throws: `StorageError` code `foreign` if the state belongs to another cluster.
    func position(for recovered: RecoveredLog) throws(StorageError) -> LogID {
        let state = committed
        let cluster = recovered.hardState?.cluster ?? recovered.amnesia?.mark.cluster
        if state.last == .zero || state.cluster == cluster && cluster != nil { return state.last }
        if recovered.snapshot?.beginsCluster == true {
            disregard()
            return .zero
        }
        let owner = state.cluster.map { "cluster \($0)" } ?? "another cluster"
        let log = cluster.map { "the log of this node to cluster \($0)" } ?? "this node to no cluster yet"
        throw StorageError(
            .foreign,
            "the database of the state machine belongs to \(owner), but \(log): give the node the database and the "
                + "data directory that belong together, or move the database away")
    }
}

extension RecoveredLog {
    /// Returns whether the log has `last`, the last entry of an on-disk state, or a snapshot covers it.
    ///
    /// An entry is applied only when it is durable (rule C6). So a member whose log ends earlier has lost data, as if
    /// its mark had shown that (rule M10).
    /// - Throws: `StorageError` code `foreign` if the log has another entry there.
    mutating func confirm(stateAt last: LogID) throws(StorageError) -> Bool {
        if last == .zero { return true }
        if last.index <= terms.last.index {
            guard let term = terms.term(at: last.index), term != last.term else { return true }
            // Entries that were never committed may stay in the log of a node that has lost data.
            guard amnesia == nil, last.index <= hardState?.commitHint ?? .zero || term > last.term else {
                return loseData(through: last)
            }
            throw .otherLog(last, found: LogID(term: term, index: last.index))
        }
        return last.index > corruption?.lastIndex ?? .zero ? loseData(through: last) : false
    }

    /// Records that the log lacks an entry that it once had, unless the node is already waiting to be accepted again.
    private mutating func loseData(through last: LogID) -> Bool {
        let logged = (configurations + detached).last ?? snapshot?.configuration
        guard amnesia == nil, let hardState, logged?.membership.slot(of: hardState.member) != nil else { return false }
        let message =
            "the database of the state machine has applied entry \(last), but the log of this node, which ends at "
            + "\(terms.last), does not have it: \(NodeMark.consequence)"
        amnesia = Amnesia(mark: NodeMark(hardState, last: last), error: StorageError(.amnesiac, message))
        return false
    }
}

extension Snapshot {
    /// Whether a recovery or a restore has written this snapshot as the first one of a new cluster (rule Q1).
    var beginsCluster: Bool { size > 0 && configuration.id == last && configuration.membership.members.count == 1 }
}

extension StorageError {
    package static let adviceOnCorruptState =
        "check the disk, and keep the data: the node gets a snapshot from a member with intact state. If there is "
        + "none, use the command recover, or restore a backup"

    static func otherLog(_ last: LogID, found: LogID) -> StorageError {
        StorageError(
            .foreign,
            "the database of the state machine has applied entry \(last), but the log has entry \(found) there: move "
                + "the database away, and the node gets the state from its log or from the leader")
    }
}
