import RaftMembership

// Witnesses, which vote and keep only the positions of entries (rules X2, X4).
extension RaftEngine {
    /// Whether this node is a witness, which stores only the positions of entries. The content of the log decides;
    /// while the log is empty, the configuration does.
    package var isWitness: Bool {
        log.replicaKind == .positions
            || (log.replicaKind == nil && ownSlot.map { membership.members[$0].isWitness } ?? false)
    }

    /// Returns whether the log may accept `batch`. From its first command on, a log has either all bodies or none (rule
    /// X2). If the leader sends the other kind, the configuration has the wrong kind of membership for this node. The
    /// node then stops before it writes anything, and the result is false.
    mutating func admits(_ batch: EntryBatch) -> Bool {
        // The usual case.
        if batch.isPlain, log.replicaKind == .whole { return true }
        guard let theirs = batch.replicaKind else { return true }
        let own = log.replicaKind ?? theirs
        if let other = batch.firstEntry(notOf: own) {
            fail(
                because: "entry \(other) comes \(own == .whole ? "without its body" : "with its body"), and "
                    + Self.otherReplicaKind(own))
            return false
        }
        log.decide(own)
        return true
    }

    /// Returns whether a snapshot may replace the log. Both must have bodies, or neither (rule X2). If not, the node
    /// stops.
    mutating func admits(_ snapshot: Snapshot) -> Bool {
        guard let replicaKind = log.replicaKind, replicaKind != snapshot.replicaKind else { return true }
        let body = replicaKind == .whole ? "without its body" : "with its body"
        fail(because: "snapshot \(snapshot.last) comes \(body), and " + Self.otherReplicaKind(replicaKind))
        return false
    }

    /// Stops the node if the configuration has it as a witness but its data are a full member's, or the reverse (rule
    /// X2).
    mutating func checkOwnReplicaKind() {
        guard let replicaKind = log.replicaKind, let slot = ownSlot,
            membership.members[slot].isWitness != (replicaKind == .positions)
        else {
            return
        }
        fail(
            because: "the configuration has this node as a \(replicaKind == .whole ? "witness" : "full member"), and "
                + Self.otherReplicaKind(replicaKind))
    }

    private static func otherReplicaKind(_ replicaKind: ReplicaKind) -> String {
        "its data is that of a \(replicaKind == .whole ? "full member" : "witness"): empty its data directory, "
            + "and start it again"
    }

    /// Whether this node knows if it is a witness. Before its first command, and before a configuration names it, it
    /// does not, and a snapshot would decide it permanently (rule X2).
    var knowsOwnReplicaKind: Bool { log.replicaKind != nil || ownSlot != nil }

    // MARK: The leader

    /// Returns the last entry that a peer may receive. A witness gets only entries that are on the disk of a node that
    /// can lead. If a crash left an entry only on a witness, no node could be elected (rule X4).
    func lastToSend(_ slot: Int) -> LogIndex {
        guard peers[slot].isWitness else { return log.last.index }
        return min(log.last.index, isVoter ? log.flushed : lastAtFullVoters)
    }

    /// The last entry that a full voter has on disk. It limits what witnesses get while the leader is outside its
    /// configuration (rule M4), because this leader cannot lead again after it has transferred leadership.
    private var lastAtFullVoters: LogIndex {
        var last = LogIndex.zero
        for (slot, record) in membership.members.enumerated()
        where membership.isVoter(record.member) && !record.isWitness && !peers[slot].isSuspect {
            last = max(last, peers[slot].matchIndex)
        }
        return last
    }

    /// Sends witnesses the entries that are now on the disk of a node that can lead.
    mutating func replicateToWitnesses() {
        guard leadership.progress.contains(where: { $0.isWitness }) else { return }
        for slot in progress.indices where slot < progress.count && peers[slot].isWitness {
            replicate(to: slot)
        }
    }

    /// Returns whether the peer stores the bodies of commands and snapshots. Witnesses do not (rule X2).
    func getsBodies(_ slot: Int) -> Bool { !peers[slot].isWitness }
}
