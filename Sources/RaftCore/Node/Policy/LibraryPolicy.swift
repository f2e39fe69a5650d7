import RaftMembership

/// Decides on the entries of a library switch that no caller proposes (rule C17).
///
/// The applier decides which library applies each entry. A leader records the first library and the fingerprint of
/// each, and completes a switch when a voter runs with the next one.
struct LibraryPolicy {
    /// The library of this node; nil unless its state machine names one, and keeps its state on disk.
    let own: String?
    private let fingerprint: UInt64?
    /// The state at the last applied entry.
    var use: LibraryUse?
    /// The entry that began the last switch which this node has completed, with the term in which it has done so.
    private var completed = LogID.zero
    /// The term in which this node has last appended its fingerprint, with the last change that it knew then.
    private var fingerprinted: LogID?

    init(own: String?, fingerprint: UInt64? = nil, use: LibraryUse?) {
        self.own = own
        self.fingerprint = fingerprint
        self.use = use
    }

    /// The change that a new leader appends before any command; nil if the cluster is known to have a library.
    var firstChange: LibraryChange? { use == nil ? own.map { .first($0) } : nil }

    /// Writes what the engine must know of the switch into the condition of this node.
    func report(in condition: inout NodeCondition) {
        condition.request = nil
        condition.versionObstacle = nil
        condition.hasLibrary = own != nil
        guard let own else { return }
        guard let use else {
            // A node that has lost its state does not know whether its log has a switch.
            condition.versionObstacle = "the leader does not know the cluster's library yet: retry"
            return
        }
        if use.next == own {
            condition.request = .endSwitch(use.since)
        }
        // A migration is work of the library in use, which the members may not have now.
        if use.next != nil || use.used != own {
            condition.versionObstacle = "the cluster is changing its library: complete or cancel that switch first"
        }
    }

    /// Returns the first entry of the switch that this leader should complete now; nil if there is none.
    func switchToComplete(_ engine: inout RaftEngine) -> LogIndex? {
        guard let use, use.next != nil, LogID(term: engine.term, index: use.since) != completed else { return nil }
        // The members with the previous library halt at that entry, so one that can lead must run with the next now.
        let isVoterReady = engine.progress.enumerated().contains { slot, peer in
            guard engine.membership.voters.contains(peer.member.id) else { return false }
            if peer.member == engine.member { return use.next == own }
            return peer.request == .endSwitch(use.since) && engine.isResponsive(slot)
        }
        return isVoterReady ? use.since : nil
    }

    mutating func recordCompletion(of begin: LogIndex, in term: Term) {
        completed = LogID(term: term, index: begin)
        fingerprinted = nil
    }

    /// Returns the change that records the fingerprint of this leader; nil if none is due.
    ///
    /// The leader may not have applied the entry that puts its library in use, and commands should not wait for that.
    /// So it appends the change unless it knows that it is needless: the entry has no effect on another library.
    func fingerprintChange(_ engine: inout RaftEngine) -> LibraryChange? {
        guard let own, let fingerprint, use?.used != own || use?.fingerprint == nil,
            engine.membership.versions.hasLibraryFingerprints, fingerprinted != position(in: engine.term)
        else { return nil }
        return .fingerprint(fingerprint, of: own)
    }

    mutating func recordFingerprint(in term: Term) { fingerprinted = position(in: term) }

    private func position(in term: Term) -> LogID { LogID(term: term, index: use?.since ?? .zero) }
}
