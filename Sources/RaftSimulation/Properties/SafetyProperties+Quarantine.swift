package import RaftCore
import RaftMembership

/// The states that have diverged in a run in which one node is made to (rule H4).
struct DivergenceOracle {
    /// The node that is made to diverge; nil until it first does.
    private(set) var victim: Int?
    /// The number of times that it was made to diverge.
    private(set) var count = 0
    /// Whether the first fault no longer tells which state is right, because an operator has chosen one, or catch-up
    /// snapshots have replaced all correct ones.
    var isSettled = false
    /// Whether the committed audit showed a split or a quarantine at the last time that a member had a correct state.
    var wasAlarmInTime = false
    /// Whether a repair has replaced the last correct state.
    var wasLastCorrectStateRepaired = false
    /// The last committed entry when `wasAlarmInTime` was last decided.
    var reviewedAt = LogIndex.zero
    /// The entry after which the victim diverges next, and whether a replay of that entry diverges again.
    private var due: (after: LogIndex, repeats: Bool)?
    private var repeating: Set<LogIndex> = []
    /// The entries after which the state of each node was wrong, when it last applied them.
    private var wrong: [Int: Set<LogIndex>] = [:]
    /// The nodes whose states were wrong after their latest entries.
    private(set) var flawed: Set<Int> = []

    mutating func diverge(_ node: SimulatedNode, after index: LogIndex, repeats: Bool) {
        victim = victim ?? node.index
        due = (index, repeats)
        count += 1
    }

    /// Returns whether the state of a node is wrong after the entry at `index`.
    mutating func advance(_ node: SimulatedNode, to index: LogIndex, _ wasFlawed: Bool) -> Bool {
        guard let victim else { return false }
        var isFlawed = wasFlawed || node.index == victim && repeating.contains(index)
        if node.index == victim, let (after, repeats) = due, index > after {
            due = nil
            isFlawed = true
            if repeats { repeating.insert(index) }
        }
        if isFlawed {
            wrong[node.index, default: []].insert(index)
            flawed.insert(node.index)
        } else {
            wrong[node.index]?.remove(index)
            flawed.remove(node.index)
        }
        return isFlawed
    }

    func wasWrong(_ id: NodeID, at index: LogIndex) -> Bool { wrong[id.simulatedIndex]?.contains(index) == true }
}

// The audit harms no correct state, and nothing comes from a state after a verdict has reached its node (rule H4).
extension SafetyProperties {
    /// Whether snapshots of one entry may differ.
    var mayDiverge: Bool { options.hasDivergence || divergence.victim != nil }

    /// Checks an audit that a leader has decided on without an operator.
    func checkAudit(_ audit: StateAudit, after membership: Membership, of leader: NodeID) {
        let before = membership.audit
        guard mayDiverge || audit.verdicts.isEmpty && !audit.isUndecided else {
            return fail("H4", "no state has diverged, but leader \(leader) decides on \(audit)")
        }
        checkReleases(in: audit, after: membership, of: leader)
        let wrong = membership.voters.count { divergence.wasWrong($0, at: audit.unanimousAt) }
        if audit.unanimousAt != before.unanimousAt, wrong > 0, !divergence.isSettled {
            if wrong < membership.voters.count { fail("H4", "leader \(leader) takes diverged states for equal") }
            divergence.isSettled = true
        }
        guard divergence.victim != nil, !world.steers(.settledDivergence, if: divergence.isSettled) else { return }
        let quarantined = membership.voters.filter(audit.isQuarantined)
        if 2 * quarantined.count > membership.voters.count, !quarantined.allSatisfy(before.isQuarantined) {
            fail("H4", "one node has diverged, but leader \(leader) quarantines the majority \(quarantined)")
        }
        for verdict in audit.verdicts where verdict.phase == .repairing && before[verdict.node]?.phase != .repairing {
            guard let source = verdict.sources.first(where: { divergence.wasWrong($0, at: audit.decidedAt) }) else {
                continue
            }
            fail("H4", "leader \(leader) has node \(verdict.node) repaired with the wrong state of node \(source)")
        }
    }

    /// Checks that a state which leaves quarantine is right, unless a wrong one outside quarantine has confirmed it.
    private func checkReleases(in audit: StateAudit, after membership: Membership, of leader: NodeID) {
        let before = membership.audit
        let wrong = membership.members.map(\.member.id).filter { divergence.wasWrong($0, at: audit.decidedAt) }
        guard let node = wrong.first(where: { before.isQuarantined($0) && !audit.isQuarantined($0) }) else { return }
        // A member with another library is released for its repair alone, and may have diverged again since.
        let isTrusted = options.has(.library) && before[node]?.phase == .repairing
        let isConfirmed = !wrong.allSatisfy(before.isQuarantined)
        guard !world.steers(.settledDivergence, if: isTrusted || isConfirmed) else { return }
        fail("H4", "leader \(leader) ends the quarantine of node \(node), whose state is wrong at \(audit.decidedAt)")
    }

    // MARK: The last correct state

    /// The members whose data is intact, and whose states have not diverged.
    var correctMembers: [SimulatedNode] {
        let intact = committedConfiguration.membership.members.map(\.member).filter(isIntact).compactMap(node(of:))
        return intact.filter {
            $0.disk.image.last.index > .zero && !divergence.flawed.contains($0.index)
                && $0.disk.database.committed.corruption == nil
        }
    }

    /// Returns the voters with correct states that an operator can keep: a leader can bring them up to date without a
    /// snapshot, and none has replaced them since the finding, unless that holds for all voters.
    func correctVoters(under leader: SimulatedNode) -> [SimulatedNode] {
        let base = leader.disk.image.base
        let membership = committedConfiguration.membership
        let copies = membership.voters.map { nodes[$0.simulatedIndex].disk.image.snapshot?.copiedAt ?? .zero }
        return correctMembers.filter { node in
            let image = node.disk.image
            let disputed = membership.audit.finding(against: node.id) ?? .zero
            let isReplaced = image.snapshot?.copiedAt ?? .zero >= disputed && copies.contains { $0 < disputed }
            return membership.isVoter(node.id) && !isReplaced
                && (image.base.index >= base.index || image.term(at: base.index) == base.term)
        }
    }

    /// Returns whether the alarm has come in time, but faults have left no correct state that an operator could keep.
    func needsRestore(under leader: SimulatedNode) -> Bool {
        divergence.wasAlarmInTime && !divergence.wasLastCorrectStateRepaired && correctVoters(under: leader).isEmpty
    }

    /// Records whether an alarm stands, for as long as a correct state exists.
    func reviewAlarm() {
        guard divergence.victim != nil, divergence.reviewedAt != lastCommitted else { return }
        divergence.reviewedAt = lastCommitted
        guard !correctMembers.isEmpty else { return }
        let membership = committedConfiguration.membership
        divergence.wasAlarmInTime = membership.members.contains {
            membership.audit.finding(against: $0.member.id) != nil
        }
    }

    /// Checks that a disputed state was set aside, now that a snapshot replaces it.
    /// - Parameters:
    ///   - copiedAt: The position of the previous snapshot that the node has installed.
    ///   - setAsideFor: The last finding for which its process has set the state aside.
    func checkReplacement(_ engine: RaftEngine, on node: SimulatedNode, copiedAt: LogIndex, setAsideFor: LogIndex) {
        let isRepair = engine.halt?.cause == .divergence && node.hasVerdict(engine)
        if isRepair, divergence.victim != nil, correctMembers.map(\.index) == [node.index] {
            divergence.wasLastCorrectStateRepaired = true
        }
        let isReadable = node.seen.last.index > .zero && node.process?.hasFoundCorruption == false
        guard let finding = engine.membership.audit.finding(against: node.id), finding > copiedAt, isReadable,
            isRepair || engine.halt == nil, setAsideFor <= copiedAt
        else { return }
        fail("H10", "the state of node \(node.id) is disputed since entry \(finding), but is replaced without a copy")
    }

    // MARK: Steps

    /// Checks that a leader sends no snapshot to a voter while a split is undecided, if the transfers to other voters
    /// give it a quorum.
    func checkUndecidedTransfers(_ engine: RaftEngine, on node: SimulatedNode) {
        guard engine.transfers.count > 1, engine.membership.audit.isUndecided else { return }
        let receivers = engine.progress.enumerated().filter { slot, peer in
            engine.transfers.contains { $0.member == peer.member } && engine.isResponsive(slot)
                && peer.reportedFaults?.isEmpty == true && !peer.isDiskFull && !peer.fitness.isStopping
        }.map(\.element.member)
        for envelope in engine.effects.messages where engine.membership.isVoter(envelope.to) {
            guard case .installSnapshot(let request) = envelope.message, !request.bytes.isEmpty,
                !engine.progress.contains(where: { $0.member == envelope.to && $0.asksForSnapshot }),
                isQuorum(of: engine.membership, { $0 == engine.member || $0 != envelope.to && receivers.contains($0) })
            else { continue }
            fail("H4", "leader \(node.id) replaces the state of node \(envelope.to.id), which no quorum needs")
        }
    }

    /// Checks that a node sends no part of its state while the last configuration in its log quarantines it.
    func checkQuarantine(_ engine: RaftEngine, on node: SimulatedNode) {
        guard engine.transfers.contains(where: { $0.snapshot.size > 0 }), node.hasVerdict(engine) else { return }
        for case .installSnapshot(let request) in engine.effects.messages.map(\.message)
        where request.snapshot.size > 0 && node.seen.configuration == engine.effective.id {
            fail("H4", "node \(node.id) is quarantined, but sends snapshot \(request.snapshot.id)")
        }
    }

    /// Checks that a node which returns the output of a command is not quarantined.
    func checkOutput(at index: LogIndex, on process: SimulatedProcess) {
        guard let engine = process.driver?.engine, process.node.hasVerdict(engine) else { return }
        fail("H4", "node \(process.node.id) is quarantined, but returns the output of entry \(index)")
    }
}

extension SimulatedNode {
    /// Returns whether the configuration of this node's engine quarantines it, whatever the engine concludes from that.
    package func hasVerdict(_ engine: RaftEngine) -> Bool { engine.membership.audit.isQuarantined(id) }
}
