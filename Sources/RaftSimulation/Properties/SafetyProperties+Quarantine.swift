import RaftCore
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
    func hasVerdict(_ engine: RaftEngine) -> Bool { engine.membership.audit.isQuarantined(id) }
}
