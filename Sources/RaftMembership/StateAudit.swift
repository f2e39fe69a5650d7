/// The recorded results of comparing the members' states (rule H4).
///
/// It is part of the configuration. So it outlives compaction, and a node knows it before it applies any entry.
package struct StateAudit: Hashable, Codable, Sendable {
    /// The finding that the state of one node was wrong.
    package struct Verdict: Hashable, Codable, Sendable {
        package enum Phase: UInt8, Codable, Sendable {
            /// The node is quarantined, and its state must not be repaired automatically.
            case held
            /// The node is quarantined until it has installed a snapshot and passed a comparison.
            case repairing
            /// The node has passed a comparison. The verdict remains as a warning.
            case released
        }

        /// The node in any incarnation, because a new one may keep the database of the former.
        package var node: NodeID
        /// The entry at which the state was found wrong.
        package var foundAt: LogIndex
        package var phase = Phase.held
        /// The entry that the snapshot of the repair must cover.
        package var repairFrom = LogIndex.zero
        /// The members that may send that snapshot.
        package var sources: [NodeID] = []
        /// The time at which the last repair of this node began, in milliseconds since 1970; zero if there was none.
        package var repairTime: UInt64 = 0
        /// The executable that is blamed for the state, or zero for an unknown one that the node has run before. Nil if
        /// the state has diverged under the established release (rule H7).
        package var blamedRelease: UInt32?

        package init(on node: NodeID, foundAt: LogIndex) {
            self.node = node
            self.foundAt = foundAt
        }

        package mutating func beginRepair(from sources: [NodeID], at index: LogIndex, time: UInt64) {
            phase = .repairing
            self.sources = sources
            repairFrom = index
            repairTime = time
        }
    }

    /// The verdicts, sorted by node. Each node occurs once. A removed member stays, because it may be added again.
    package private(set) var verdicts: [Verdict] = []
    /// Whether states have diverged, and none has a majority.
    package var isUndecided = false {
        didSet { hasSplitReferences = isUndecided ? hasSplitReferences : nil }
    }
    /// True if voters of the established release have diverged from each other in that split; else nil (rule H7).
    package var hasSplitReferences: Bool?
    /// The entry of the last comparison or operator's decision that has changed this record. Earlier digests are void.
    package var decidedAt = LogIndex.zero
    /// An entry at which all states were equal. A snapshot up to there is no longer in doubt.
    package var unanimousAt = LogIndex.zero
    /// The entries that no state may have run (rule C22).
    package var skips = EntrySkips()
    /// The checksum of the executable whose states count as right; nil in the first seconds of a cluster (rule H7).
    package var establishedRelease: UInt32?

    package init() {}

    package subscript(node: NodeID) -> Verdict? { verdicts.first { $0.node == node } }

    package func isQuarantined(_ node: NodeID) -> Bool { self[node].map { $0.phase != .released } ?? false }

    /// Returns the entry of the finding for which a node must set its state aside; nil if that state is not disputed.
    ///
    /// Without a majority any state may be the only right one, and a member that falls behind may lose its own.
    package func finding(against node: NodeID) -> LogIndex? {
        isQuarantined(node) ? self[node]?.foundAt : isUndecided ? decidedAt : nil
    }

    /// Returns whether an executable is known not to be the established release.
    package func isOtherRelease(_ executable: UInt32?) -> Bool {
        establishedRelease != nil && executable != nil && executable != establishedRelease
    }

    /// Returns whether a node, which may have been removed since, is quarantined for the state of this other release.
    package func blames(_ executable: UInt32?) -> Bool {
        isOtherRelease(executable) && verdicts.contains { $0.phase == .held && $0.blamedRelease == executable }
    }

    package mutating func removeVerdict(on node: NodeID) { verdicts.removeAll { $0.node == node } }

    /// Adds a verdict, in place of an earlier one on the same node.
    package mutating func record(_ verdict: Verdict) {
        removeVerdict(on: verdict.node)
        verdicts.insert(verdict, at: verdicts.firstIndex { $0.node > verdict.node } ?? verdicts.count)
    }

    /// Removes the verdicts on nodes that are not members.
    package mutating func removeFormerMembers(of membership: Membership) {
        verdicts.removeAll { membership.slot(of: $0.node) == nil }
    }

    /// Records a node that leaves while a split is undecided, because it may take the only right state with it.
    package mutating func recordRemoval(from previous: Membership, to next: Membership) {
        guard isUndecided, verdicts.count < Membership.maximumMembers,
            let node = previous.members.map(\.member.id).first(where: { next.slot(of: $0) == nil && self[$0] == nil })
        else { return }
        var verdict = Verdict(on: node, foundAt: decidedAt)
        verdict.phase = .released
        record(verdict)
    }

    // MARK: Decisions of an operator

    /// Removes the warnings, and lifts the limits on repairs. No member leaves its quarantine.
    package mutating func clear(in membership: Membership) {
        removeFormerMembers(of: membership)
        verdicts.removeAll { $0.phase == .released }
        for position in verdicts.indices where verdicts[position].phase == .held {
            verdicts[position].repairTime = 0
        }
        clearBlamedReleases()
    }

    /// Lets the nodes of a blamed release be repaired, and pass a comparison again.
    private mutating func clearBlamedReleases() {
        for position in verdicts.indices where verdicts[position].blamedRelease != nil {
            verdicts[position].blamedRelease = 0
        }
    }

    /// Overrules the quarantine of a node, so that it can lead. No state counts as right until one is kept.
    package mutating func overrule(_ node: NodeID, at index: LogIndex) {
        guard isQuarantined(node) else { return }
        removeVerdict(on: node)
        isUndecided = true
        decidedAt = index
    }

    /// Declares the state of one node right, and has the quarantined members repaired from it (rule H9).
    ///
    /// If that node was quarantined too, or no state has a majority, nothing speaks for the other members, and all are
    /// repaired. That includes those with an equal state: a restart would replay their logs, perhaps to another result.
    package mutating func keep(_ node: NodeID, of membership: Membership, at index: LogIndex, time: UInt64) {
        overrule(node, at: index)
        for other in membership.members where other.member.id != node {
            guard isUndecided || isQuarantined(other.member.id) else { continue }
            var verdict = Verdict(on: other.member.id, foundAt: index)
            verdict.beginRepair(from: [node], at: index, time: time)
            record(verdict)
        }
        clearBlamedReleases()
        isUndecided = false
        decidedAt = index
    }

    /// Returns whether nothing is left to record in order to keep the state of a node.
    package func keeps(_ node: NodeID, of membership: Membership) -> Bool {
        !isUndecided && !isQuarantined(node)
            && verdicts.allSatisfy { verdict in
                verdict.phase == .released || membership.slot(of: verdict.node) == nil
                    || verdict.phase == .repairing && verdict.sources.contains(node)
            }
    }
}

/// An audit on the heap, which keeps a configuration small: each write to storage has space for one.
enum BoxedAudit: Hashable, Codable, Sendable {
    indirect case value(StateAudit)

    var audit: StateAudit {
        switch self {
        case .value(let audit): audit
        }
    }

    init(from decoder: any Decoder) throws { self = .value(try StateAudit(from: decoder)) }

    func encode(to encoder: any Encoder) throws { try audit.encode(to: encoder) }
}
