import RaftMembership

// The conditions of admission that follow from the state of the engine.
extension Admission.Conditions {
    /// Reads the conditions that an engine knows. The others admit everything.
    @inline(__always)
    init(_ engine: inout RaftEngine) {
        self.init(role: Self.role(of: &engine), term: engine.term)
        isHalted = engine.halt != nil
        if engine.isQuarantined {
            isHalted = true
        }
        forwardsCommands = (role == .follower || role == .transferring) && engine.appliesSoon
        freeCalls = engine.options.inboxCalls - (engine.applySubmitted - engine.appliedIndex)
        guard engine.role == .leader else { return }
        uncommitted = Admission.Quota(
            used: engine.uncommitted.bytes, limit: engine.options.maximumUncommittedBytes - EntryExtensions.timeBytes)
        isLogFull = ClusterSpace.isLogFull(&engine)
        awaitsSuccessor = (isHalted || isLogFull) && engine.awaitsSuccessor
        isQuorumLowOnSpace = engine.snapshots.isStored && ClusterSpace.isQuorumLow(&engine)
    }

    /// Reads the versions in use. That takes time, and only commands of a later version than the first depend on it.
    @inline(never)
    mutating func readVersions(_ engine: inout RaftEngine) {
        guard version == .max, !engine.membership.isEmpty else { return }
        version = engine.settledVersion
        lastingVersion = engine.lastingVersion
    }

    @inline(__always)
    private static func role(of engine: inout RaftEngine) -> Role {
        if engine.hasFailed { return .stopped }
        // The first condition only saves time: the compiler copies the whole engine for the second.
        if engine.configurations.awaitsVoters, engine.rejectsUntilFormed { return .notFormed }
        guard engine.role == .leader else {
            return switch engine.rejection {
            case .removed: .removed
            case .notFormed: .notFormed
            default: .follower
            }
        }
        // The successor must be able to catch up (T1).
        return engine.leaderTransfer?.blocksProposals == true ? .transferring : .leader
    }
}

/// A leader's assessment of the disks of its cluster, from the reports of the members.
package enum ClusterSpace {
    /// Returns whether the leader's own disk is full, or no quorum has space for entries (rule D4).
    @inline(__always)
    static func isLogFull(_ engine: inout RaftEngine) -> Bool {
        if engine.logSpace.isFull { return true }
        let peers = engine.progress
        return peers.contains { $0.isDiskFull } && !engine.quorum.isSatisfied { !peers[$0].isDiskFull }
    }

    /// Returns the members whose disks have no space for entries.
    static func fullDisks(_ engine: RaftEngine) -> [NodeID] {
        let members = engine.progress.filter { $0.departure == nil && $0.isDiskFull }.map(\.member.id)
        return (members + (engine.logSpace.isFull ? [engine.member.id] : [])).sorted()
    }

    /// Returns whether only commands that free space may be proposed (rule D15).
    static func isQuorumLow(_ engine: inout RaftEngine) -> Bool {
        let peers = engine.progress
        guard engine.isLowOnSpace || peers.contains(where: { $0.fitness.isLowOnSpace }) else { return false }
        if isAnyDiskOutgrown(engine) { return true }
        // If a voter with space does not store entries, those that are low on space would have to, until they are full.
        return !engine.quorum.isSatisfied { slot in
            if slot == engine.ownSlot { return !engine.isLowOnSpace }
            return !peers[slot].fitness.isLowOnSpace && engine.isResponsive(slot) && !peers[slot].isDiskFull
        }
    }

    /// Returns whether the state has outgrown the disk of a voter that applies entries. Further growth would halt it.
    package static func isAnyDiskOutgrown(_ engine: RaftEngine) -> Bool {
        engine.progress.enumerated().contains { slot, peer in
            guard engine.membership.isVoter(peer.member) else { return false }
            if peer.member == engine.member { return engine.condition.fitness.hasOutgrownDisk }
            // A voter that deletions do not reach would stop writes for ever. A snapshot does not fit on its disk.
            let receivesEntries =
                engine.isResponsive(slot) && !peer.isDiskFull && peer.matchIndex >= engine.log.base.index
            return peer.fitness.hasOutgrownDisk && receivesEntries && peer.mode != .snapshot && !peer.isHalted
        }
    }
}
