package import RaftSimulation

/// The number of runs in which each pair of features has taken effect together.
package struct FeaturePairs: Sendable {
    private var counts: [Set<Feature>: Int] = [:]

    package init() {}

    package mutating func add(_ report: SimulationReport) {
        let effective = report.features.filter(report.showsEffect)
        for pair in Set(effective.flatMap { first in effective.map { Set([first, $0]) } }) {
            counts[pair, default: 0] += 1
        }
    }

    /// The pairs that can be combined, but have never taken effect together.
    package var missing: [String] {
        Self.pairs.filter { $0.conflict(with: $1) == nil && counts[[$0, $1]] == nil }.map { "\($0) with \($1)" }
    }

    /// A triangular table, whose diagonal counts each feature alone, and the reasons for its gaps.
    package var table: [String] {
        func column(_ text: String) -> String { String(repeating: " ", count: max(1, 5 - text.count)) + text }
        let features = Feature.allCases
        let header = String(repeating: " ", count: 20) + features.indices.map { column("\($0 + 1)") }.joined()
        let rows = features.enumerated().map { row, feature in
            let name = "\(column("\(row + 1)")) \(feature)"
            let cells = features[...row].map {
                column(feature.conflict(with: $0) == nil ? "\(counts[[feature, $0], default: 0])" : "-")
            }
            return name + String(repeating: " ", count: max(0, 20 - name.count)) + cells.joined()
        }
        let reasons = Self.pairs.compactMap { first, second in
            first.conflict(with: second).map { "  never \(first) with \(second): \($0)" }
        }
        return [header] + rows + reasons
    }

    private static var pairs: [(Feature, Feature)] {
        Feature.allCases.enumerated().flatMap { row, feature in Feature.allCases[..<row].map { ($0, feature) } }
    }
}

extension SimulationReport {
    /// Returns whether a feature has changed what the nodes did, and was not only chosen.
    fileprivate func showsEffect(of feature: Feature) -> Bool {
        func has(_ points: CoveragePoint...) -> Bool { points.contains { coverage[$0] > 0 } }
        func has(_ kinds: FaultKind...) -> Bool { kinds.contains { coverage.faults[$0] != nil } }
        return switch feature {
        case .membership: has(.changeDone)
        case .priorities: has(.preferredLeader)
        case .autopilot: has(.autopilotActed)
        case .dataLoss: has(.newIncarnation)
        case .restores: has(.restoreDetected, .restoreUndetected)
        case .sharedStorage: has(.slowDisks, .pausedDisks, .fullDisks)
        case .confusedNode: has(.confusedNode)
        case .stored: has(.batchUndone, .commitsLost, .stateCopied)
        case .space: has(.becameLow, .rejectedByReservation)
        case .heavyCommands: has(.appliedAfterTrial, .appliedWithLargerBudget)
        case .library: has(.switchBegun, .haltedForLibrary)
        case .corruption: has(.corruptionRepaired)
        case .divergence: has(.quarantineBegun, .splitUndecided)
        case .rollouts: has(.rollOut) && has(.probationEnded)
        case .upgrade: has(.versionRaised)
        case .idempotency: has(.keyRetried)
        case .timers: has(.timerSet)
        case .transactions: counts[TransactionWorkload.Situation.committedWithLock.rawValue] != nil
        case .keyvalue: counts[KeyValueSituation.watchEvents.rawValue] != nil
        case .leaseStress: has(.leaseRead)
        case .repairStress: has(.rotRepaired)
        case .claims: has(.serviceConfirmed, .lossSurvived, .twoLossesSurvived)
        }
    }
}
