package import RaftMembership

/// The cluster configurations that a node tracks (§6), and the node's own standing in them.
package struct Configurations: Hashable, Sendable {
    /// The last committed configuration (`.none` if there is none) and all later ones in the log, oldest first.
    package private(set) var all: [LoggedMembership] = [.none]
    /// The quorum of the configuration in effect.
    private(set) var quorum = Membership().quorum
    /// This node's slot in the configuration in effect; nil when it is not in it.
    private(set) var ownSlot: Int?
    /// Whether this node votes in the configuration in effect.
    private(set) var isVoter = false
    /// Whether the configuration in effect has `awaitedVoters`. It is cached, because each write asks.
    private(set) var awaitsVoters = false
    /// Whether the configuration in effect quarantines this node (rule H4). It is cached for the same reason.
    private(set) var isQuarantined = false
    /// The last committed configuration that has this node as a member.
    private(set) var lastNamed = LogID.zero
    /// The index of the first committed configuration known to have this node as a member; nil if there is none.
    private(set) var firstNamed: LogIndex?
    /// The committed configuration that leaves this node out, as a peer has reported it; nil if none has (rule M6).
    private(set) var removedBy: LogID?

    init(_ recovered: RecoveredLog, of own: Member) {
        // The snapshot has the configuration even after its log entry was purged (rule S4).
        if let logged = recovered.snapshot?.configuration, logged.id.index <= recovered.terms.base.index {
            all.append(logged)
        }
        all += recovered.configurations
        activate(for: own)
    }

    /// The configuration in effect: the last one in the log, committed or not (rule M2).
    var effective: LoggedMembership { all[all.count - 1] }
    /// The last configuration known to be committed.
    var committed: LoggedMembership { all[0] }
    /// Whether the configuration in effect is known to be committed.
    package var isSettled: Bool { all.count == 1 }

    /// Returns the last configuration that has exactly this incarnation of a node as a member.
    func last(naming member: Member) -> LoggedMembership? { all.last { $0.membership.slot(of: member) != nil } }

    /// Returns whether this node was removed from the cluster: a committed configuration, later than the last one that
    /// named this node, leaves it out. If the log no longer has the entry that named it, the configuration's record of
    /// former members shows that there was one (rule M7).
    func hasRemoved(_ own: Member) -> Bool {
        if removedBy != nil { return true }
        guard committed.id > lastNamed, !all.contains(where: { $0.membership.slot(of: own) != nil }) else {
            return false
        }
        return lastNamed != .zero || committed.membership.highestIncarnations.contains(own)
    }

    mutating func append(_ logged: LoggedMembership, for own: Member) {
        assert(logged.id.index > effective.id.index, "configurations follow the log (M2)")
        all.append(logged)
        activate(for: own)
        if let removedBy, logged.id.index > removedBy.index, ownSlot != nil {
            self.removedBy = nil
        }
    }

    /// Removes the uncommitted configurations whose entries are after `index`.
    mutating func truncate(after index: LogIndex, for own: Member) {
        let lowest = max(index, committed.id.index)
        all.removeAll { $0.id.index > lowest }
        activate(for: own)
    }

    /// Removes all configurations before the last committed one.
    mutating func commit(upTo index: LogIndex, for own: Member) {
        while all.count > 1, all[1].id.index <= index {
            all.removeFirst()
            guard committed.membership.slot(of: own) != nil else { continue }
            lastNamed = committed.id
            firstNamed = firstNamed ?? committed.id.index
        }
    }

    /// Keeps only the configuration of an installed snapshot. It is committed, and later than any other committed one
    /// (rule S4).
    mutating func reset(to snapshot: Snapshot, for own: Member) {
        if committed.membership.slot(of: own) != nil {
            lastNamed = committed.id
        }
        all = [snapshot.configuration]
        activate(for: own)
        guard ownSlot != nil else { return }
        removedBy = nil
        firstNamed = firstNamed ?? committed.id.index
    }

    mutating func recordRemoval(by configuration: LogID) { removedBy = configuration }

    private mutating func activate(for own: Member) {
        let membership = effective.membership
        quorum = membership.quorum
        ownSlot = membership.slot(of: own)
        isVoter = membership.isVoter(own)
        awaitsVoters = membership.awaitedVoters != nil
        isQuarantined = membership.audit.isQuarantined(own.id)
    }
}

// Configurations take effect when they are appended, and are reverted when they are truncated (§6, rule M2).
extension RaftEngine {
    package var effective: LoggedMembership { configurations.effective }
    package var committed: LoggedMembership { configurations.committed }
    /// The members and voters of the configuration in effect.
    package var membership: Membership { effective.membership }
    package var isRemoved: Bool { configurations.hasRemoved(member) }
    package var quorum: Quorum { configurations.quorum }
    var ownSlot: Int? { configurations.ownSlot }
    var isVoter: Bool { configurations.isVoter }

    /// The other members of the effective configuration.
    var others: [Member] {
        membership.members.lazy.map(\.member).filter { $0 != member }
    }

    /// Returns whether exactly this incarnation of a node belongs to the effective configuration or to the committed
    /// one.
    package func isMember(_ member: Member) -> Bool {
        membership.slot(of: member) != nil || committed.membership.slot(of: member) != nil
    }

    /// Appends a configuration to this leader's log.
    mutating func append(_ next: Membership) {
        guard let cluster = hard.cluster else { return }
        var recorded = next
        recorded.audit.recordRemoval(from: membership, to: next)
        append(entry(of: recorded, in: cluster))
    }

    /// Returns a configuration as the next entry of the log.
    mutating func entry(of membership: Membership, in cluster: ClusterID) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: log.last.index.next, time: stamp())
        let payload = MembershipCodec.encode(ConfigurationPayload(cluster: cluster, membership: membership))
        builder.append(.configuration, term: term, extensions: newRandomKey(for: membership), payload: payload)
        return builder.finish()
    }

    /// Puts the configurations in `batch` into effect. A configuration is in effect as soon as its entry is appended
    /// (rule M2).
    mutating func adoptConfigurations(in batch: EntryBatch) {
        if batch.isPlain { return }
        for position in 0..<batch.count where batch.kind(at: position) == .configuration {
            let id = batch.id(at: position)
            do {
                let payload = try batch.withPayload(at: position) { try MembershipCodec.decode($0) }
                guard payload.cluster == hard.cluster else {
                    fail(because: "entry \(id) belongs to cluster \(payload.cluster)")
                    return
                }
                configurations.append(LoggedMembership(id: id, membership: payload.membership), for: member)
                effects.append(.trace(.configurationAdopted(id, payload.membership)))
            } catch {
                fail(because: "the configuration in entry \(id) \(error)")
                return
            }
            configurationChanged()
        }
    }

    mutating func configurationChanged() {
        alignProgress()
        cancelSnapshotTransfersIfQuarantined()
        effects.append(.membershipChanged)
        if let cluster = hard.cluster, formation != nil, !membership.isEmpty {
            completeFormation(cluster)
        }
    }

    /// Moves the progress of each member to its slot in the effective configuration. Removed members follow after the
    /// members, so that the leader can tell them of their removal.
    mutating func alignProgress() {
        guard role == .leader else { return }
        let known = progress
        var aligned: [Progress] = []
        for record in membership.members {
            let former = known.first { $0.member == record.member }
            guard var peer = former, peer.departure == nil else {
                // `matchIndex` starts at 0, whatever the peer has (rule P1). The peer has a full timeout to answer.
                // That also holds for a member that is added again, whose attempts must keep rising (rule P3).
                let attempt = former.map { $0.attempt &+ 1 } ?? leadership.highestDepartedAttempt
                var peer = Progress(member: record.member, nextIndex: log.last.index.next, attempt: attempt)
                peer.times.lastHeard = now
                aligned.append(peer)
                leadership.transfers.removeAll { $0.member == record.member }
                continue
            }
            // If it becomes a learner again, it must catch up again.
            if membership.isVoter(record.member.id) {
                peer.catchUp = CatchUp()
            }
            aligned.append(peer)
        }
        // A removed node whose id now belongs to another incarnation does not exist any more.
        for var peer in known where membership.slot(of: peer.member.id) == nil && peer.member != member {
            if peer.departure == nil {
                let record = configurations.last(naming: peer.member)?.membership.members.first {
                    $0.member == peer.member
                }
                peer.departure = Departure(configuration: effective.id.index, addresses: record?.addresses ?? [])
                peer.times.departBy = now + departureTimeout
            }
            aligned.append(peer)
        }
        leadership.progress = aligned
        cancelOrphanedSnapshotTransfers()
        for slot in membership.members.indices where membership.members[slot].promoteWhenCaughtUp {
            _ = beginCatchUp(slot)
        }
    }

    mutating func commitConfigurations() {
        let before = committed.id
        let wasRemoved = isRemoved
        configurations.commit(upTo: commitIndex, for: member)
        guard committed.id != before else { return }
        effects.append(.trace(.configurationCommitted(committed.id, committed.membership)))
        if isRemoved, !wasRemoved {
            becameRemoved(by: committed.id)
        }
    }
}
