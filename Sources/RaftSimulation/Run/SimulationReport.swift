/// The statistics of a run.
public struct SimulationReport: Sendable {
    public var seed: UInt64
    /// The simulated time in nanoseconds.
    package var time: UInt64
    /// The number of operations whose outcome the client learned.
    public var completedOperations: Int
    /// The number of operations that may or may not have taken effect.
    public var unknownOperations: Int
    public var faults: Int
    public var leaderChanges: Int
    /// The number of committed entries.
    package var entries: Int
    /// The number of simulator events.
    package var events: Int
    /// A hash of all events. Equal for identical runs.
    public var fingerprint: UInt64
    /// The number of occurrences of each situation that the workload counts, and of each exception that has excused
    /// a phase: see <doc:Simulating>.
    public var counts: [String: Int]
    package var coverage: Coverage
    package var features: Set<Feature> = []
}

/// A property that did not hold in a run.
public struct SimulationFailure: Error, Sendable, CustomStringConvertible {
    public var seed: UInt64
    /// The rule's id, or the paper's name of the property.
    public var property: String
    /// A description of the violation.
    public var what: String
    /// The time of the failure, in simulated nanoseconds from the start.
    package var at: UInt64
    /// The faults that had started by then.
    public var faults: [PlannedFault]
    /// The time when fault injection stopped, in simulated nanoseconds, rounded up to a millisecond. The same plan with
    /// this `end` fails too.
    public var end: UInt64
    /// A hash of all events. Equal for identical runs.
    public var fingerprint: UInt64

    public var description: String { "seed \(seed), \(at / 1_000_000) ms: \(property): \(what)" }
}

extension SimulationFailure {
    /// Creates the failure of a run that could not start.
    package init(seed: UInt64, atStart error: any Error) {
        self.init(seed: seed, property: "start", what: "\(error)", at: 0, faults: [], end: 0, fingerprint: 0)
    }
}

extension SimulationReport {
    /// Creates the report of a run that follows a script, and has no clients.
    package init(scripted core: ClusterCore, counts: [String: Int] = [:], faults: Int = 0) {
        self.init(
            seed: core.seed, time: core.elapsed, completedOperations: 0, unknownOperations: 0, faults: faults,
            leaderChanges: 0, entries: 0, events: core.world.eventCount, fingerprint: core.world.trace.fingerprint,
            counts: counts.merging(core.counts, uniquingKeysWith: +), coverage: core.world.coverage)
    }
}

extension SimulationFailure {
    /// Creates the failure of a run that follows a script.
    /// - Parameter rule: The property that is broken, unless the error names one.
    package init(scripted core: ClusterCore, _ error: any Error, rule: String) {
        let violation = error as? Violation
        self.init(
            seed: core.seed, property: violation?.property ?? rule, what: violation?.what ?? "\(error)",
            at: core.elapsed, faults: [], end: 0, fingerprint: core.world.trace.fingerprint)
    }
}
