import RaftMembership

// A state machine that has halted before an entry that it cannot apply (rule C11). The node votes, stores and
// acknowledges as before, because that needs no state machine. It leads only while no other node could serve clients.
// The same is true of a node whose disk is full (rule D4).
extension RaftEngine {
    mutating func machineHalted(_ halt: RaftStatus.Halt) {
        health.record(halt)
        snapshots.neededThrough = nil
        effects.append(.trace(.machineHalted(halt)))
        // If the state machine does not restore an installed snapshot, the node continues with the log after it.
        machineReached(halt.index)
        failSnapshotCalls(Self.noSnapshot(since: halt))
        transferIfUnableToServe()
    }

    /// Returns the error for calls that ask for a snapshot, which a halted state machine does not give.
    static func noSnapshot(since halt: RaftStatus.Halt) -> String {
        "the state machine of this node has halted before entry \(halt.index) and cannot take a snapshot: ask another "
            + "node"
    }

    /// Returns the reason why a peer could not serve clients as the leader, as far as it has reported one.
    func obstacleToServing(_ slot: Int) -> String? {
        let id = peers[slot].member.id
        if !hasSpaceToLead(slot) { return "the disk of node \(id) is full: it cannot store entries" }
        if peers[slot].fitness.isStopping { return "node \(id) is shutting down" }
        if membership.audit.isQuarantined(id) { return "node \(id) is quarantined: its state has diverged" }
        // A corrupt state still answers most calls, which a leader that cannot serve does not.
        if peers[slot].asksForSnapshot, peers[slot].isHalted == false, canServe {
            return "the state of node \(id) is corrupt: it is waiting for a snapshot"
        }
        // A peer that is not delayed may only lack its first proof, a moment after its start or an election.
        let isStalled = !peers[slot].fitness.serves && peers[slot].fitness.isDelayed && peers[slot].isHalted == false
        if isStalled, condition.fitness.serves { return "the state machine of node \(id) is too far behind to serve" }
        return peers[slot].isHalted == true
            ? "the state machine of node \(id) has halted: it cannot apply commands" : nil
    }

    /// Starts a leadership transfer if this leader cannot serve clients and another node could. If the disk of this
    /// node is full, a quorum without it must have space, because the cluster could accept no writes otherwise. This
    /// node then keeps leading, so that it can serve reads. A leader with a corrupt state transfers leadership to get a
    /// snapshot (rule C18).
    ///
    /// The successor must have reported that its state machine works. Otherwise halted nodes would pass leadership to
    /// each other for ever. It must also have all committed entries. This node leads until then, because elections
    /// would interrupt the snapshot that the successor may be receiving.
    mutating func transferIfUnableToServe() {
        guard role == .leader, leaderTransfer == nil, let slot = reliefSuccessor, peers[slot].isHalted == false,
            peers[slot].matchIndex >= commitIndex
        else { return }
        begin(LeaderTransfer(id: nil, target: peers[slot].member, givesUp: true))
    }

    /// Whether this leader cannot serve clients, and expects to transfer leadership within an election timeout.
    var awaitsSuccessor: Bool {
        !canServe && (leaderTransfer != nil || reliefSuccessor.map { isUpToDate($0) || !hasReported($0) } ?? false)
    }

    /// The slot of the voter that should take over because this leader cannot serve; nil if there is none.
    private var reliefSuccessor: Int? {
        guard !canServe || isStateCorrupt else { return nil }
        let own = ownSlot
        let canOthersCommit = quorum.isSatisfied { slot in
            slot != own && isInTouch(slot) && hasSpaceToLead(slot)
        }
        return halt != nil || isQuarantined || !logSpace.isFull || canOthersCommit ? successors.first : nil
    }
}
