import RaftCore
import RaftTesting

/// A family of faults against a state on disk that only its own runs have, so that all other seeds stay the same.
package enum StateFaults: String, CaseIterable, Sendable {
    /// Commands fill the disks (rule D15). The state machine must be ``RegisterMachine``.
    case space
    /// Results depend on a library, which an operator switches (rule C17).
    case library
    /// The state of one member at a time becomes corrupt (rule C18).
    case corruption

    package var kinds: [FaultKind] {
        switch self {
        case .space: [.lowDiskSpace, .lowMemory, .writeBurst]
        case .library: [.switchLibrary, .wrongLibrary]
        case .corruption: [.corruptState]
        }
    }

    /// The situations that these runs must reach, and no others can.
    package var coveragePoints: [CoveragePoint] {
        switch self {
        case .space:
            [
                .becameLow, .spaceRecovered, .spaceReleased, .rejectedWhileLow, .rejectedByReservation,
                .freedWhileLow, .leaderFreedSpace, .reserveExhausted, .appliedWithLargerBudget, .appliedAfterTrial,
            ]
        case .library:
            [
                .switchBegun, .switchCancelled, .switchEnded, .refusedDuringSwitch, .haltedForLibrary,
                .skippedOtherLibrary,
            ]
        case .corruption:
            [.corruptionAtStart, .corruptionInCommand, .corruptionInRead, .corruptLeader, .corruptionRepaired]
        }
    }

    static func owns(_ kind: FaultKind) -> Bool { allCases.contains { $0.kinds.contains(kind) } }

    package static func owns(_ point: CoveragePoint) -> Bool { allCases.contains { $0.coveragePoints.contains(point) } }
}

extension SimulationPlan {
    /// Lets the state machine keep its state on disk, and adds these faults to the usual ones against it.
    package mutating func add(_ family: StateFaults) {
        addDatabases()
        cluster.stateFaults = family
        if family == .space { cluster.raft.diskReserve = SimulatedSpace.reserve }
        if isOverBudget {
            // A repair needs a member that still has the state.
            faults = faults.map { fault in
                var fault = fault
                if fault.kind.isCorruption { fault.kind = .crash }
                return fault
            }
            isOverBudget = false
        }
        var random = SeededRandom(seed: seed, of: .stateFaults)
        let kinds = family.kinds + (family == .space ? [.writeBurst, .writeBurst, .writeBurst] : [])
        let pause = random.pick([1, 2, 4] as [UInt64]) * Self.second * (family == .library ? 3 : 1)
        scatterFaults(kinds, maximumPause: pause, using: &random)
    }

    /// Adds faults of the given kinds over the whole run, at most `pause` nanoseconds apart.
    mutating func scatterFaults(_ kinds: [FaultKind], maximumPause pause: UInt64, using random: inout SeededRandom) {
        var at = random.next(in: 0...pause)
        while at < Self.longest {
            faults.append(
                PlannedFault(
                    number: faults.count, at: at, kind: random.pick(kinds), node: random.index(below: cluster.servers),
                    other: 0, span: random.next(in: 1_000_000...random.pick([200_000_000, 3 * Self.second])),
                    salt: random.next()))
            at += random.next(in: Self.second / 20...pause)
        }
        faults.sort { ($0.at, $0.number) < ($1.at, $1.number) }
    }
}
