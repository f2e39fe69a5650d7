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
        stateMachineReached(halt.index)
        failSnapshotCalls(Self.noSnapshot(since: halt))
        transferLeadershipIfUnfit()
    }

    /// Returns the error for calls that ask for a snapshot, which a halted state machine does not give.
    static func noSnapshot(since halt: RaftStatus.Halt) -> String {
        "the state machine of this node has halted before entry \(halt.index) and cannot take a snapshot: ask another "
            + "node"
    }

    /// Starts a leadership transfer if this leader cannot serve clients and another node could. If the disk of this
    /// node is full, a quorum without it must have space, because the cluster could accept no writes otherwise. This
    /// node then keeps leading, so that it can serve reads. A leader with a corrupt state transfers leadership to get a
    /// snapshot (rule C18).
    ///
    /// The successor must have reported that its state machine works. Otherwise halted nodes would pass leadership to
    /// each other forever. It must also have all committed entries. This node leads until then, because elections would
    /// interrupt the snapshot that the successor may be receiving.
    mutating func transferLeadershipIfUnfit() {
        guard role == .leader, leaderTransfer == nil, let slot = servingSuccessor, hasReported(slot),
            peers[slot].matchIndex >= commitIndex
        else { return }
        beginLeaderTransfer(LeaderTransfer(id: nil, target: peers[slot].member, givesUp: true))
    }

    /// Whether this leader cannot serve clients, and expects to transfer leadership within an election timeout.
    var awaitsSuccessor: Bool {
        guard !eligibility.acceptsCommands else { return false }
        return leaderTransfer != nil || servingSuccessor.map { isUpToDate($0) || !hasReported($0) } ?? false
    }

    /// The slot of the voter that should take over because this leader cannot serve; nil if there is none.
    private var servingSuccessor: Int? {
        guard eligibility.needsSuccessor else { return nil }
        let own = ownSlot
        let canOthersCommit = quorum.isSatisfied { slot in
            slot != own && isResponsive(slot) && !peers[slot].isDiskFull
        }
        return !eligibility.hasIntactState || canOthersCommit ? successors.first : nil
    }
}
