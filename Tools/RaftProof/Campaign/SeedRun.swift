package import RaftCore
import RaftKeyValue
import RaftMembership
package import RaftSimulation
import RaftTesting

/// A seed's run with one of the workloads of this package.
package enum SeedRun {
    /// A preset of features for random runs, or a script.
    package enum WorkloadKind: String, CaseIterable, Sendable {
        /// Any features.
        case mixed
        /// The registers as the state machine. They are cheap, so that many seeds test consensus.
        case registers
        /// The feature of this name, beside others.
        case keyvalue, space, library, corruption, idempotency, transactions, autopilot
        /// Restored volumes, beside other features (rule M10).
        case rollback
        /// No clients, but operators who wipe founders and restore backups.
        case bootstrap
        /// A node that joins with a large state, over a narrow link and with small disks (rule S13).
        case join
        /// No clients, but a cluster that is scaled and replaced next to another one of its name (rule N7).
        case discovery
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

        /// Returns `needs` with the features of this preset.
        package func adding(_ needs: SimulationNeeds) -> SimulationNeeds {
            var needs = needs
            if let feature = self == .rollback ? .restores : Feature(rawValue: rawValue) {
                needs.features.insert(feature)
            }
            if self == .registers { needs.excluded = [.keyvalue, .transactions] }
            return needs
        }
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

    /// Runs a seed.
    /// - Parameter needs: The features and faults that a random run must have, beside those of its preset.
    /// - Throws: `SimulationFailure`.
    package static func run(
        _ seed: UInt64, of kind: WorkloadKind = .mixed, with needs: SimulationNeeds = SimulationNeeds(),
        requirements: SimulationRequirements = .full, mutation: Mutation? = nil, selection: Selection = .everything,
        trace: ((String) -> Void)? = nil
    ) throws(SimulationFailure) -> SimulationReport {
        if kind.outcomes != nil { return try runScript(seed, of: kind, mutation: mutation, trace: trace) }
        var plan = SimulationPlan(seed: seed, needs: kind.adding(needs))
        let features = plan.cluster.features
        #if TestBuild
        plan.cluster.raft.mutation = mutation
        #endif
        var requirements = requirements
        if requirements.isShort {
            plan.rest = nil
            requirements.events = 25_000
            requirements.longest = 60_000_000_000
        }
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
        if features.contains(.keyvalue) {
            // The snapshots are about this much larger than those of the registers.
            plan.cluster.raft.snapshotChunkBytes *= 50
            plan.cluster.raft.snapshotRate *= 50
            // The fastest clients would take most of the time, and leases and locks would see no more faults for it.
            plan.thinkTime = plan.thinkTime.lowerBound...max(plan.thinkTime.upperBound, 60_000_000)
            return try run(KeyValueWorkload(KeyValueMachine(segmentBytes: 600)))
        }
        if features.contains(.transactions) { return try run(TransactionWorkload()) }
        var random = SeededRandom(seed: seed)
        let registers = RegisterWorkload(keys: 1 + random.index(below: 5))
        if features.contains(.timers) { return try run(TimedRegisterWorkload(registers: registers)) }
        return try random.chance(500) ? run(EncodedRegisterWorkload(registers: registers)) : run(registers)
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
