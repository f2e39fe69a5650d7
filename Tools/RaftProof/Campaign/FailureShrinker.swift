package import RaftCore
package import RaftSimulation

/// Narrows down a failing seed: it removes faults and ends them earlier, as long as the same property fails.
///
/// It applies ddmin by Zeller and Hildebrandt to the list of faults. Every remaining fault is necessary, unless the
/// maximum number of runs was reached. Every link, process, disk and client has its own random source, so removing a
/// fault does not change the random choices of the rest.
package struct FailureShrinker {
    private let workload: SeedRun.WorkloadKind
    private let requirements: SimulationRequirements
    private let needs: SimulationNeeds
    private let mutation: Mutation?
    private let property: String
    private let maximumRuns: Int
    /// The smallest failure so far.
    private var failure: SimulationFailure
    package private(set) var runs = 0

    private static let millisecond: UInt64 = 1_000_000

    package init(
        _ failure: SimulationFailure, of workload: SeedRun.WorkloadKind = .mixed,
        with needs: SimulationNeeds = SimulationNeeds(), requirements: SimulationRequirements,
        mutation: Mutation? = nil, maximumRuns: Int = 400
    ) {
        self.failure = failure
        self.workload = workload
        self.requirements = requirements
        self.needs = needs
        self.mutation = mutation
        self.maximumRuns = maximumRuns
        property = failure.property
    }

    /// Returns the smallest failure of the same property that was found. Its `selection` of the seed's plan
    /// reproduces it.
    package mutating func shrink() -> SimulationFailure {
        shrinkFaults()
        shrinkEnd()
        // With an earlier end, some faults may not be needed any more.
        shrinkFaults()
        return failure
    }

    private var numbers: [Int] { failure.faults.map(\.number) }

    /// Runs ddmin: tries ever smaller parts alone, then without them.
    private mutating func shrinkFaults() {
        guard !numbers.isEmpty, !fails([], end: failure.end) else { return }
        var parts = 2
        while numbers.count > 1, runs < maximumRuns {
            let all = numbers
            let size = (all.count + parts - 1) / parts
            let ranges = stride(from: 0, to: all.count, by: size).map { $0..<min($0 + size, all.count) }
            let end = failure.end
            if ranges.contains(where: { fails(Array(all[$0]), end: end) }) {
                parts = 2
            } else if ranges.count > 2,
                ranges.contains(where: { fails(Array(all[..<$0.lowerBound] + all[$0.upperBound...]), end: end) })
            {
                parts = max(parts - 1, 2)
            } else {
                if size == 1 { return }
                parts = min(2 * parts, all.count)
            }
        }
    }

    /// Ends the faults earlier if possible, but not before the last fault, which is needed.
    private mutating func shrinkEnd() {
        let least = failure.faults.map(\.at).max() ?? 0
        var step = failure.end > least ? (failure.end - least) / 2 : 0
        while step > 100 * Self.millisecond, runs < maximumRuns {
            step = step / Self.millisecond * Self.millisecond
            if failure.end > least + step, fails(numbers, end: failure.end - step) { continue }
            step /= 2
        }
    }

    /// Returns whether the same property fails with only these faults and this end.
    private mutating func fails(_ numbers: [Int], end: UInt64) -> Bool {
        guard runs < maximumRuns else { return false }
        runs += 1
        do {
            _ = try SeedRun.run(
                failure.seed, of: workload, with: needs, requirements: requirements, mutation: mutation,
                selection: SeedRun.Selection(faults: Set(numbers), end: end))
            return false
        } catch {
            guard error.property == property else { return false }
            failure = error
            return true
        }
    }
}

extension SimulationFailure {
    /// The part of the seed's plan that reproduces this failure.
    package var selection: SeedRun.Selection { SeedRun.Selection(faults: Set(faults.map(\.number)), end: end) }
}
