import RaftMembership

// The condition of this node and of its peers, as the one value on which decisions about them rest (rule H8).
extension RaftEngine {
    var eligibility: Eligibility { Eligibility(faults, condition.fitness) }

    /// Returns the eligibility of a member, which may be this leader. A peer that has not reported has no faults.
    func eligibility(of slot: Int) -> Eligibility {
        slot == ownSlot ? eligibility : Eligibility(faults(of: slot), peers[slot].fitness)
    }

    /// The faults that this node reports in its replies to heartbeats.
    var faults: MemberFaults {
        var faults = MemberFaults()
        if health.logSpace.isFull { faults.insert(.fullDisk) }
        if health.halt != nil { faults.insert(.halted) }
        if isStateCorrupt { faults.insert(.corruptState) }
        if configurations.isQuarantined { faults.insert(.quarantined) }
        if isDiskStalled() { faults.insert(.stalledDisk) }
        if log.corruption != nil { faults.insert(.corruptLog) }
        return faults
    }

    /// Returns the faults in a peer's last report, corrected by what this leader learns earlier than the peer's next.
    func faults(of slot: Int) -> MemberFaults {
        var faults = (peers[slot].reportedFaults ?? []).subtracting(.fullDisk)
        if peers[slot].isDiskFull { faults.insert(.fullDisk) }
        if membership.audit.isQuarantined(peers[slot].member.id) { faults.insert(.quarantined) }
        if peers[slot].isSuspect { faults.insert(.lostData) }
        return faults
    }

    /// Records the faults, the fitness and the disk space that a peer reports in its reply to a heartbeat.
    mutating func recordCondition(of slot: Int, from reply: HeartbeatReply) {
        updateDiskState(of: slot, isDiskFull: reply.isDiskFull)
        peers[slot].reportedFaults = reply.faults
        peers[slot].request = reply.request
        peers[slot].fitness = reply.fitness
        peers[slot].space = reply.space
    }

    /// Returns whether a peer has replied to a heartbeat of this leader, so that its condition and settings are known.
    func hasReported(_ slot: Int) -> Bool { peers[slot].reportedFaults != nil }
}
