package import RaftMembership

// Configurations take effect when they are appended, and end when they are truncated (§6, rule M2).
extension RaftEngine {
    /// Updates the stored values that depend on the configuration in effect.
    mutating func noteMembership() {
        let membership = membership
        quorum = membership.quorum
        ownSlot = membership.slot(of: member)
        isVoter = membership.isVoter(member)
    }

    /// Returns whether exactly this incarnation of a node belongs to the effective configuration or to the committed
    /// one.
    package func isMember(_ member: Member) -> Bool {
        membership.slot(of: member) != nil || committed.membership.slot(of: member) != nil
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
                configurations.append(LoggedMembership(id: id, membership: payload.membership))
                if let removedBy, id.index > removedBy.index, membership.slot(of: member) != nil {
                    self.removedBy = nil
                }
                effects.append(.trace(.configurationAdopted(id, payload.membership)))
            } catch {
                fail(because: "the configuration in entry \(id) \(error)")
                return
            }
            configurationChanged()
        }
    }

    mutating func configurationChanged() {
        noteMembership()
        alignProgress()
        effects.append(.membershipChanged)
        if let cluster = hard.cluster, formation != nil, !membership.isEmpty { endFormation(cluster) }
        checkOwnCopy()
    }

    mutating func commitConfigurations() {
        let before = committed.id
        let wasRemoved = isRemoved
        forgetSupersededConfigurations()
        guard committed.id != before else { return }
        effects.append(.trace(.configurationCommitted(committed.id, committed.membership)))
        if isRemoved, !wasRemoved { becameRemoved(by: committed.id) }
    }

    /// Removes all configurations before the last committed one.
    mutating func forgetSupersededConfigurations() {
        while configurations.count > 1, configurations[1].id.index <= commitIndex {
            configurations.removeFirst()
            if committed.membership.slot(of: member) != nil { lastNamed = committed.id }
        }
    }
}
