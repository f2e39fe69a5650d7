import RaftTesting

/// A part of the node, or a family of faults, that a run may include. Each is chosen independently of the others.
package enum Feature: String, CaseIterable, Sendable {
    /// An operator adds, promotes, demotes and removes members.
    case membership
    /// Leadership moves by itself, in the middle of the faults (rule T3).
    case priorities
    /// The autopilot runs, with wrong discovery results, zones and graceful stops (rules M13 to M15).
    case autopilot
    /// Data is wiped, or replaced by an older copy, in a way that the cluster can detect (rule M10).
    case dataLoss
    /// Volumes are restored from snapshots, one or all at once, whether or not a peer can detect it (rule M10).
    case restores
    /// All disks are slow, paused or full together, as on shared storage (rules D4, D5, V18).
    case sharedStorage
    /// A node with wrong information connects (rule N6).
    case confusedNode
    /// The state machine keeps its state on disk (rules C13 to C15, S11).
    case stored
    /// Commands fill the disks (rule D15).
    case space
    /// Commands exceed their budget, and their trials crash the leader (rule C21).
    case heavyCommands
    /// Results depend on a library, which an operator switches (rule C17).
    case library
    /// The state of one member at a time becomes corrupt (rule C18).
    case corruption
    /// The state of one node silently diverges (rule H4).
    case divergence
    /// New executables are rolled out, wholly or in part, and rolled back (rules H7, T4).
    case rollouts
    /// A rolling upgrade raises the version of the state machine (rules C9, C10).
    case upgrade
    /// Clients retry with idempotency keys, on any member, instead of in sessions (rule W12).
    case idempotency
    /// Commands set timers (rules K3, K4).
    case timers
    /// Transactions hold the write lock (rule P11).
    case transactions
    /// The state machine is the key-value store, with its leases, watches and locks.
    case keyvalue
    /// A fast cluster with maximum clock errors loses its leader again and again (rules R4 to R6).
    case leaseStress
    /// The logs of a fast cluster rot again and again, also during their repair (rule D3).
    case repairStress
    /// The lasting faults of phase 2 stay for the health limit, and the claims about health are tested (rules H1, H2).
    case claims

    /// The features that work with any state machine and storage, and change no option.
    static let universal: Set<Feature> = [.membership, .dataLoss, .sharedStorage, .rollouts, .claims]

    /// The probability in thousandths. It is low, because a run with every fault commits nothing.
    private var probability: UInt64 {
        switch self {
        case .membership: 600
        case .dataLoss, .claims: 330
        case .rollouts, .divergence, .sharedStorage: 180
        case .restores, .corruption, .priorities: 140
        case .heavyCommands, .space, .stored: 90
        default: 120
        }
    }

    /// This feature with those that it needs.
    private var withPrerequisites: Set<Feature> {
        switch self {
        case .heavyCommands: [self, .space, .stored]
        case .space, .library, .corruption: [self, .stored]
        default: [self]
        }
    }

    /// Returns the reason why no run has both features; nil if they can be combined.
    package func conflict(with other: Feature) -> String? {
        let both = withPrerequisites.union(other.withPrerequisites)
        if both.isSuperset(of: [.leaseStress, .repairStress]) {
            return "each sets the timeouts and the rate of faults"
        }
        guard both.contains(.keyvalue), !both.isDisjoint(with: [.space, .timers, .transactions]) else { return nil }
        return "a run has one state machine, and the other feature needs commands of the registers"
    }

    /// Returns the features of a run.
    static func choose(for needs: SimulationNeeds, using random: inout SeededRandom) -> Set<Feature> {
        var chosen = Set(needs.features.flatMap(\.withPrerequisites))
        for feature in allCases where random.chance(feature.probability) && !needs.excluded.contains(feature) {
            if chosen.allSatisfy({ $0.conflict(with: feature) == nil }) {
                chosen.formUnion(feature.withPrerequisites)
            }
        }
        return chosen
    }
}

/// The features and faults that a run must have. Its seed adds others.
package struct SimulationNeeds: Hashable, Sendable {
    package var features: Set<Feature>
    /// The faults that strike more often than usual, and that phase 2 adds if it can.
    package var faults: [FaultKind]
    /// The features that the seed must not add.
    package var excluded: Set<Feature> = []

    package init(_ features: Set<Feature> = [], faults: [FaultKind] = []) {
        self.features = features
        self.faults = faults
    }
}
