package import RaftCore
import RaftMembership

// Properties of configurations (§6): the ones that exist, the one that a log puts in effect, and its quorums,
// computed independently of the engine.
extension SafetyProperties {
    func recordMembership(_ logged: LoggedMembership) {
        guard !configurations.contains(where: { $0.id == logged.id }) else { return }
        let place = configurations.firstIndex { $0.id.index > logged.id.index } ?? configurations.endIndex
        configurations.insert(logged, at: place)
    }

    /// Records the configurations in a batch of entries.
    func recordConfigurations(in batch: EntryBatch) {
        for position in 0..<batch.count where batch.kind(at: position) == .configuration {
            let payload = batch.withPayload(at: position) { try? MembershipCodec.decode($0) }
            guard let payload else { continue }
            recordMembership(LoggedMembership(id: batch.id(at: position), membership: payload.membership))
        }
    }

    /// Returns the last configuration up to `last` in a log with these terms.
    func configuration(in terms: TermRuns, through last: LogIndex) -> LoggedMembership {
        for logged in configurations.reversed() where logged.id.index <= last {
            // Below its base, a log equals the committed one.
            let isThere =
                logged.id.index < terms.base.index
                ? committedTerms.term(at: logged.id.index) : terms.term(at: logged.id.index)
            if isThere == logged.id.term { return logged }
        }
        return .none
    }

    /// Returns the version of the state machine that the committed configurations put in use at `index` (rule C10).
    func machineVersion(at index: LogIndex) -> Int {
        configuration(in: committedTerms, through: index).membership.machineVersion
    }

    /// Checks that a version is raised by a configuration that changes nothing else, when all members know it, and
    /// that it never falls (rule C10).
    private func checkVersions(of next: Membership, after before: Membership) {
        guard next.versions != before.versions else { return }
        var same = next
        same.versions = before.versions
        if !next.versions.includes(before.versions) || same != before {
            fail("C10", "the versions change from \(before.versions) to \(next.versions) in a wrong way")
        }
        for record in next.members {
            guard let process = node(of: record.member)?.process, process.knownVersion < next.machineVersion else {
                continue
            }
            fail("C10", "version \(next.machineVersion) is activated, but node \(record.member.id) does not know it")
        }
        if next.machineVersion > before.machineVersion {
            world.coverage.add(.versionRaised)
        }
    }

    /// The last committed configuration.
    package var committedConfiguration: LoggedMembership { configuration(in: committedTerms, through: lastCommitted) }

    /// Returns whether a committed configuration skips this entry.
    func isSkipped(_ index: LogIndex) -> Bool { committedConfiguration.membership.audit.skips.decided.contains(index) }

    /// The committed configuration, and those that a leader may still commit.
    var configurationsInEffect: [Membership] {
        ([committedConfiguration] + configurations.filter { $0.id.index > lastCommitted }).map(\.membership)
    }

    func isQuorum(of membership: Membership, _ agrees: (Member) -> Bool) -> Bool {
        func isMajority(_ half: [NodeID]) -> Bool {
            let count = half.count { id in
                membership.members.contains { $0.member.id == id && agrees($0.member) }
            }
            return 2 * count > half.count
        }
        guard !membership.isEmpty, isMajority(membership.voters) else { return false }
        return membership.outgoingVoters.map(isMajority) ?? true
    }

    func node(of member: Member) -> SimulatedNode? {
        let index = member.id.simulatedIndex
        return nodes.indices.contains(index) ? nodes[index] : nil
    }

    /// Checks that the configuration in effect is the one in the log, from the append until it is cut (rule M2), and
    /// that a leader appends one configuration at a time, after it has committed an entry of its term (rule M1).
    func checkConfiguration(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        guard engine.effective.id != seen.configuration || engine.log.last != seen.last else { return }
        if engine.effective.id != seen.configuration { node.configuredAt = world.now }
        // A founder that lost its first entry before any disk had it forms the cluster again, with the same log id
        // but the members' present incarnations.
        if lastCommitted == .zero, seen.last == .zero, nodes.allSatisfy({ $0.disk.image.last == .zero }) {
            configurations.removeAll()
        }
        if engine.effective.id != seen.configuration, engine.effective.id != .zero,
            let entry = engine.log.cachedEntries(from: engine.effective.id.index, maxCount: 1)
        {
            recordConfigurations(in: entry)
        }
        let expected = configuration(in: engine.log.terms, through: engine.log.last.index)
        // A node that has lost its snapshot knows its peers from an earlier configuration.
        if engine.effective != expected, engine.log.corruption == nil {
            fail(
                "M2",
                "node \(node.id) uses configuration \(engine.effective.id), but its log has \(expected.id)")
        }
        guard engine.role == .leader, seen.role == .leader, engine.effective.id.index > seen.last.index,
            engine.effective.id.term == engine.term
        else { return }
        let before = configuration(in: engine.log.terms, through: seen.last.index)
        if before.id.index > engine.commitIndex {
            fail("M1", "leader \(node.id) appends a configuration while that of \(before.id) is not committed")
        }
        if engine.log.terms.term(at: engine.commitIndex) != engine.term {
            fail("M1", "leader \(node.id) changes the configuration before it has committed an entry of its term")
        }
        checkVersions(of: engine.membership, after: before.membership)
        checkPromotions(engine, after: before.membership)
        // A member that is added again starts afresh, without the transfer that it got while it was departing.
        offers = offers.filter { before.membership.slot(of: $0.key) != nil }
        world.coverage.add(engine.membership.isJoint ? .jointEntered : .configurationAppended)
        if before.membership.isJoint { world.coverage.add(.jointLeft) }
    }

    /// Checks that a leader outside its committed configuration leads no longer than necessary (rule M4), and that a
    /// leader tells removed members that they were removed (rule M6).
    func checkLeaving(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        guard engine.commitIndex != seen.commitIndex || node.outsideSince != nil else { return }
        let committed = configuration(in: engine.log.terms, through: engine.commitIndex).membership
        let isOutside =
            engine.role == .leader && !committed.isEmpty && !committed.isJoint && !engine.membership.isJoint
            && !committed.voters.contains(engine.member.id) && !engine.membership.voters.contains(engine.member.id)
        guard isOutside else {
            node.outsideSince = nil
            return
        }
        let since = max(node.outsideSince ?? world.now, node.disturbedAt)
        if node.outsideSince == nil { world.coverage.add(.leaderLeft) }
        node.outsideSince = since
        let timeout =
            6 * engineOptions.electionTimeout.upperBound + 4 * engineOptions.heartbeatInterval
        if world.now - since > timeout {
            fail("M4", "node \(node.id) still leads, though a committed configuration leaves it out")
        }
    }

    /// Checks that the leader that appended a configuration still sends to removed members when it is committed.
    func checkRemovalNotice(_ engine: RaftEngine, since seen: Observation) {
        guard engine.role == .leader, engine.commitIndex != seen.commitIndex else { return }
        let now = configuration(in: engine.log.terms, through: engine.commitIndex)
        let before = configuration(in: engine.log.terms, through: seen.commitIndex)
        guard now.id != before.id, now.id.term == engine.term else { return }
        for record in before.membership.members
        where now.membership.slot(of: record.member) == nil && record.member != engine.member {
            world.coverage.add(.memberLeft)
            let isToldOf = engine.progress.contains { $0.member == record.member }
            // An earlier incarnation no longer runs, so it cannot be told.
            let other = node(of: record.member)?.process?.driver?.engine
            let knows = other.map { $0.isRemoved || $0.member != record.member } ?? true
            if !isToldOf, !knows { fail("M6", "\(engine.member) does not tell \(record.member) that it was removed") }
        }
    }

    /// Checks that a node that considers itself removed was left out by a committed configuration after the one that
    /// named it (rule M6), and starts no campaign from then on (rule V12). Its messages prove less: an earlier
    /// request may leave at the moment when it learns of its removal.
    func checkRemoval(_ engine: RaftEngine, since seen: Observation, on node: SimulatedNode) {
        let campaigns = engine.role == .preCandidate || engine.role == .candidate
        if seen.isRemoved, engine.isRemoved, campaigns, engine.role != seen.role {
            fail("V12", "\(node.id) campaigns in term \(engine.term), though it knows that it was removed")
        }
        guard engine.isRemoved != seen.isRemoved else { return }
        node.seen.isRemoved = engine.isRemoved
        guard engine.isRemoved else { return }
        world.coverage.add(.becameRemoved)
        let named = configurations.last { logged in
            logged.id.index <= engine.log.last.index && logged.membership.slot(of: engine.member) != nil
                && (logged.id.index < engine.log.base.index
                    ? committedTerms : engine.log.terms).term(at: logged.id.index) == logged.id.term
        }
        let isLeftOut = configurations.contains { logged in
            logged.id.index > named?.id.index ?? .zero && logged.membership.slot(of: engine.member) == nil
                && committedTerms.term(at: logged.id.index) == logged.id.term
        }
        if !isLeftOut { fail("M6", "node \(node.id) considers itself removed, but no committed configuration says so") }
    }
}
