package import RaftCore
import RaftKeyValue
import RaftMembership
package import RaftSimulation

/// A seed's run with one of the workloads of this package.
package enum SeedRun {
    /// The state machine of a run, and what its clients do.
    package enum WorkloadKind: String, CaseIterable, Sendable {
        /// A few registers. They are cheap, so that many seeds test consensus.
        case registers
        /// The key-value store with transactions, leases, watches and locks.
        case keyvalue
        /// No clients, but operators who wipe founders and restore backups.
        case bootstrap
        /// A node that joins with a large state, over a narrow link and with small disks (rule S13).
        case join
        /// The registers on disks that run low on space (rule D15).
        case space
        /// The registers on disk, with an operator who switches their library (rule C17).
        case library
        /// The registers in a state on disk that becomes corrupt (rule C18).
        case corruption
        /// The registers, with clients that retry with idempotency keys (rule W12).
        case idempotency
        /// Transactions under the write lock, beside the clients of the registers (rule P11).
        case transactions
        /// The registers with the autopilot, wrong discovery results, zones, stops and failed disks (rules M13 to M15).
        case autopilot
        /// No clients, but a cluster that is scaled and replaced next to another one of its name (rule N7).
        case discovery
        /// The registers on volumes restored from snapshots, in every third seed with the autopilot (rule M10).
        case rollback
        /// A command that halts every state machine, and an operator who skips it (rule C22).
        case poison
        /// A state that silently diverges, and is quarantined and repaired amid faults (rule H4).
        case divergence
        /// Careless and correct releases, in place and on new hosts, and their rollbacks (rules H7, T4).
        case releases

        /// The ways in which a run can end, if the workload follows a script instead of a plan of faults; else nil.
        package var outcomes: [String]? {
            switch self {
            case .bootstrap: BootstrapSimulation.Outcome.allCases.map(\.rawValue)
            case .poison: PoisonSimulation.Outcome.allCases.map(\.rawValue)
            case .join: JoinSimulation.Outcome.allCases.map(\.rawValue)
            case .divergence: DivergenceSimulation.Outcome.allCases.map(\.rawValue)
            case .releases: ReleaseSimulation.Outcome.allCases.map(\.rawValue)
            case .discovery:
                [AutopilotPolicy.Rule.add, .swap, .demote, .promote, .remove].map(\.rawValue) + [
                    DiscoverySimulation.rejoined
                ]
            default: nil
            }
        }

        /// The names under which a report counts the changes of the autopilot.
        package static let autopilotRules = AutopilotPolicy.Rule.allCases.map(\.rawValue)

        /// The faults that only this workload has; nil if there are none.
        package var stateFaults: StateFaults? { StateFaults(rawValue: rawValue) }
    }

    /// The part of a seed's plan to run: all of it, or what remains after narrowing down a failure.
    package struct Selection: Hashable, Sendable {
        /// The numbers of the faults to run; nil for all.
        package var faults: Set<Int>?
        /// The time when faults end, in simulated nanoseconds; nil to continue until the requirements are met.
        package var end: UInt64?

        package static let everything = Selection()

        package init(faults: Set<Int>? = nil, end: UInt64? = nil) {
            self.faults = faults
            self.end = end
        }
    }

    /// Returns whether the state machine of a seed keeps its state on disk, unless the caller decides that.
    ///
    /// One seed in four does, among them seeds of every other kind. A mutation runs only where it matters.
    package static func isStored(_ seed: UInt64, with mutation: Mutation?) -> Bool {
        #if TestBuild
        if let mutation { return mutation.needsStoredState }
        #endif
        return (seed &+ seed / 16) % 4 == 0
    }

    /// Runs a seed.
    /// - Parameter isStored: Whether the state machine keeps its state on disk; nil lets the seed decide.
    /// - Throws: `SimulationFailure`.
    package static func run(
        _ seed: UInt64, of kind: WorkloadKind = .registers, requirements: SimulationRequirements = .full,
        isStored: Bool? = nil, mutation: Mutation? = nil, selection: Selection = .everything,
        trace: ((String) -> Void)? = nil
    ) throws(SimulationFailure) -> SimulationReport {
        if kind.outcomes != nil { return try runScript(seed, of: kind, mutation: mutation, trace: trace) }
        let mayBesiege = kind.stateFaults == nil && kind != .autopilot && kind != .rollback
        var plan = SimulationPlan(seed: seed, options: nil, mayBesiege: mayBesiege)
        #if TestBuild
        plan.cluster.raft.mutation = mutation
        #endif
        plan.usesIdempotencyKeys = kind == .idempotency
        if requirements.isShort { plan.rest = nil }
        // In addition to the seeds' own faults. All other seeds stay the same.
        if seed % 4 == 2 { plan.addConfusedNode() }
        // The releases of an upgrade have no commands that take or free space, or that need the write lock.
        if seed % 8 == 0, kind != .space, kind != .transactions { plan.addUpgrade() }
        if let faults = kind.stateFaults {
            plan.add(faults)
        } else if isStored ?? Self.isStored(seed, with: mutation) {
            plan.addDatabases()
        }
        if kind == .autopilot || kind == .rollback && seed.isMultiple(of: 3) { plan.addAutopilot() }
        if kind == .rollback { plan.addRollbacks() }
        plan.addHealthCheck()
        if let faults = selection.faults { plan.faults.removeAll { !faults.contains($0.number) } }
        plan.end = selection.end
        func run<Work: Workload>(_ workload: Work) throws(SimulationFailure) -> SimulationReport {
            let simulation: Simulation<Work>
            do {
                simulation = try Simulation(plan, workload: workload, requirements: requirements, trace: trace)
            } catch {
                throw SimulationFailure(seed: seed, atStart: error)
            }
            return try simulation.run()
        }
        if kind == .keyvalue {
            // The snapshots are about this much larger than those of the registers.
            plan.cluster.raft.snapshotChunkBytes *= 50
            plan.cluster.raft.snapshotRate *= 50
            // The fastest clients would take most of the time, and leases and locks would see no more faults for it.
            plan.thinkTime = plan.thinkTime.lowerBound...max(plan.thinkTime.upperBound, 60_000_000)
            return try run(KeyValueWorkload(KeyValueMachine(segmentBytes: 600)))
        }
        if kind == .transactions { return try run(TransactionWorkload()) }
        let registers = RegisterWorkload(keys: 1 + Int(seed % 5))
        let isTimed = seed % 8 == 5 && kind != .space
        return try isTimed ? run(TimedRegisterWorkload(registers: registers)) : run(registers)
    }

    private static func runScript(
        _ seed: UInt64, of kind: WorkloadKind, mutation: Mutation?, trace: ((String) -> Void)?
    ) throws(SimulationFailure) -> SimulationReport {
        var options = RaftOptions()
        #if TestBuild
        options.mutation = mutation
        #endif
        do {
            if kind == .poison { return try PoisonSimulation(seed: seed, options: options, trace: trace).run() }
            if kind == .join { return try JoinSimulation(seed: seed, options: options, trace: trace).run() }
            if kind == .divergence { return try DivergenceSimulation(seed: seed, options: options, trace: trace).run() }
            if kind == .releases { return try ReleaseSimulation(seed: seed, options: options, trace: trace).run() }
            if kind == .discovery { return try DiscoverySimulation(seed: seed, options: options, trace: trace).run() }
            return try BootstrapSimulation(seed: seed, options: options, trace: trace).run()
        } catch {
            throw error as? SimulationFailure ?? SimulationFailure(seed: seed, atStart: error)
        }
    }
}
