import ArgumentParser
import Dispatch
import RaftClient
import RaftCore
import RaftPlatform
import RaftProof
import RaftSimulation
import Synchronization

/// The command `raft-check simulate`.
struct SimulateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: "Runs simulated clusters with faults, and checks all properties.",
        discussion: """
            The consensus engine is the one that raftd uses. Time, network, disks and clients are simulated, so that a \
            seed always gives the same run.

            For a failure the command prints the property, the seed and the command that replays it. It then looks for \
            the smallest set of faults that causes the first failure. The command also fails if many seeds together \
            never reach a situation that they should test.

            Exit codes: 0 all properties hold, 1 a property does not hold, 64 usage.
            """)

    @Option(help: ArgumentHelp("Run one seed.", valueName: "n"))
    var seed: UInt64?

    @Option(
        help: ArgumentHelp("Run all seeds from a to b.", valueName: "a..b"), transform: SimulateCommand.parseSeeds)
    var seeds: ClosedRange<UInt64>?

    @Option(
        help: """
            The state machine and its clients. keyvalue has transactions, leases, watches and locks. bootstrap wipes \
            founders and restores backups. space, library and corruption keep the state on disk, and add low disk \
            space, switches of its library, or corruption. idempotency has clients that retry with keys, and \
            transactions has holders of the write lock. autopilot turns the autopilot on. discovery scales a cluster \
            next to another one of the same name. rollback restores volumes. poison has an entry skipped. divergence \
            has a state quarantined and repaired. releases rolls upgrades out and back.
            """)
    var workload = SeedRun.WorkloadKind.registers

    @Flag(inversion: .prefixedNo, help: "Keep the state on disk in every seed, or in none. Default: in one of four.")
    var stored: Bool?

    @Option(help: ArgumentHelp("The number of seeds that run at the same time.", valueName: "n"))
    var jobs = 2

    @Flag(help: "Run the seed twice, and fail if the two runs differ.")
    var replay = false

    @Flag(help: "Print each event in one line.")
    var trace = false

    @Flag(help: "Make each run about ten times shorter.")
    var short = false

    @Flag(inversion: .prefixedNo, help: "Count the situations that --seeds reach, and fail if one is missing.")
    var coverage = true

    @Option(
        help: ArgumentHelp("Inject only these faults of the seed, by their numbers.", valueName: "n,n,…|none"),
        transform: SimulateCommand.parseFaults)
    var faults: Set<Int>?

    @Option(
        help: ArgumentHelp("End all faults at this simulated time, such as 2s, or in milliseconds.", valueName: "time"),
        transform: { try DurationText(option: $0, defaultUnit: "ms").nanoseconds })
    var until: UInt64?

    @Option(
        help: ArgumentHelp("Break this rule on purpose. Needs `make raft-check`.", valueName: "name"),
        transform: Mutation.parse)
    var mutation: Mutation?

    private static func parseSeeds(_ text: String) throws -> ClosedRange<UInt64> {
        let parts = text.split(separator: ".", omittingEmptySubsequences: true)
        guard parts.count == 2, let first = UInt64(parts[0]), let last = UInt64(parts[1]), first <= last else {
            throw ValidationError("write the first and the last seed, such as 1..100")
        }
        return first...last
    }

    private static func parseFaults(_ text: String) throws -> Set<Int> {
        let parts = text == "none" ? [] : text.split(separator: ",", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { Int($0) }
        guard numbers.count == parts.count else {
            throw ValidationError("write numbers separated by commas, such as 3,7, or none")
        }
        return Set(numbers)
    }

    func validate() throws {
        guard (seed == nil) != (seeds == nil) else {
            throw ValidationError("use either --seed N or --seeds A..B")
        }
        guard seed != nil || !replay && !trace && faults == nil && until == nil else {
            throw ValidationError("--replay, --trace, --faults and --until need --seed N")
        }
        guard (1...64).contains(jobs) else { throw ValidationError("--jobs must be between 1 and 64") }
    }

    func run() throws {
        let holds = seed.map(runOne) ?? seeds.map(runAll) ?? false
        if !holds { throw ExitCode(1) }
    }

    private var requirements: SimulationRequirements { short ? .short : .full }

    // MARK: One seed

    /// Returns whether all properties held and, with `--replay`, whether a second run was the same.
    private func runOne(_ seed: UInt64) -> Bool {
        let selection = SeedRun.Selection(faults: faults, end: until)
        let first = runOnce(seed, selection)
        if replay {
            let isSame = runOnce(seed, selection).fingerprint == first.fingerprint
            print(isSame ? "the two runs are the same" : "the two runs differ")
            return isSame && first.failure == nil
        }
        // A run with a trace or with chosen faults has been narrowed down already.
        if let failure = first.failure, !trace, selection == .everything { narrowDown(failure) }
        return first.failure == nil
    }

    private func runOnce(
        _ seed: UInt64, _ selection: SeedRun.Selection
    ) -> (fingerprint: UInt64, failure: SimulationFailure?) {
        do throws(SimulationFailure) {
            let report = try SeedRun.run(
                seed, of: workload, requirements: requirements, isStored: stored, mutation: mutation,
                selection: selection,
                trace: trace ? { print($0) } : nil)
            print(
                "seed \(seed): \(report.time / 1_000_000_000) s, \(report.completedOperations) operations completed "
                    + "and \(report.unknownOperations) unknown, \(report.faults) faults, "
                    + "\(report.leaderChanges) changes of leader, \(report.events) events, "
                    + "fingerprint \(String(report.fingerprint, radix: 16))"
            )
            return (report.fingerprint, nil)
        } catch {
            printFailure(error, selection)
            return (error.fingerprint, error)
        }
    }

    // MARK: Many seeds

    /// The totals of all runs.
    private struct Totals {
        var seeds: IndexingIterator<ClosedRange<UInt64>>
        var runs = 0
        var time: UInt64 = 0
        var operations = 0
        var unknown = 0
        var faults = 0
        var leaderChanges = 0
        var events = 0
        var coverage = Coverage()
        var counts: [String: Int] = [:]
        var failures: [SimulationFailure] = []

        /// Returns the next seed to run, or nil when all were run or enough have failed.
        mutating func nextSeed() -> UInt64? { failures.count < 5 ? seeds.next() : nil }

        mutating func add(_ report: SimulationReport) {
            runs += 1
            time += report.time
            operations += report.completedOperations
            unknown += report.unknownOperations
            faults += report.faults
            leaderChanges += report.leaderChanges
            events += report.events
            coverage.merge(report.coverage)
            counts.merge(report.counts, uniquingKeysWith: +)
        }
    }

    /// The number of seeds after which a situation must have occurred, if it is so rare that 200 are not enough.
    private static let seedsToReach: [CoveragePoint: Int] = [
        .tooFewLeft: 2000, .enoughLeft: 2000, .stoppedByCorruption: 2000, .rottenBodySent: 10_000,
        .stateAheadOfLog: 2000, .claimsDuringTransfer: 800, .claimsOvertaken: .max, .twoLossesSurvived: 800,
        .lossSurvivedWhileDegraded: 800, .heldHungStateMachine: 800,
    ]

    /// Returns whether all properties held and all situations occurred that the seeds should test.
    private func runAll(_ seeds: ClosedRange<UInt64>) -> Bool {
        let totals = Mutex(Totals(seeds: seeds.makeIterator()))
        let start = ContinuousClock.now
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while let seed = totals.withLock({ $0.nextSeed() }) {
                do throws(SimulationFailure) {
                    let report = try SeedRun.run(
                        seed, of: workload, requirements: requirements, isStored: stored, mutation: mutation)
                    totals.withLock { $0.add(report) }
                } catch {
                    totals.withLock { $0.failures.append(error) }
                    printFailure(error, .everything)
                }
            }
        }
        let seconds = start.duration(to: .now) / .seconds(1)
        let total = totals.withLock { $0 }
        print(
            "\(total.runs) seeds, \(total.time / 3_600_000_000_000) simulated hours, \(total.operations) operations "
                + "completed and \(total.unknown) unknown, \(total.faults) faults, \(total.leaderChanges) changes of "
                + "leader, \(total.events) events, in \(Int(seconds)) s "
                + "(\(Int(Double(total.runs) / seconds * 3600)) seeds/h)")
        if let failure = total.failures.first { narrowDown(failure) }
        let missing = coverage ? reportCoverage(of: total) : []
        let holds = total.failures.isEmpty && missing.isEmpty
        print("\(total.runs) passed, \(holds ? 0 : max(1, total.failures.count)) failed")
        return holds
    }

    /// Prints how often each situation occurred, and returns those that this many seeds should have reached.
    private func reportCoverage(of total: Totals) -> [String] {
        print("coverage:")
        let stateFaults = workload.stateFaults
        let points = stateFaults?.coveragePoints ?? CoveragePoint.allCases.filter { !StateFaults.owns($0) }
        let kinds = stateFaults?.kinds ?? FaultKind.allCases.filter { !$0.needsOwnWorkload }
        let usual = stateFaults == nil ? 200 : 60
        var rows =
            points.map { ("\($0)", total.coverage[$0], Self.seedsToReach[$0, default: usual]) }
            + kinds.map { ("fault \($0)", total.coverage.faults[$0, default: 0], usual) }
        if workload == .keyvalue {
            // The rare situations of consensus are left to the registers, which reach them in less time.
            rows = rows.map { ($0.0, $0.1, .max) }
            rows += KeyValueSituation.allCases.map { ($0.rawValue, total.counts[$0.rawValue, default: 0], 100) }
        }
        if workload == .autopilot {
            rows = SeedRun.WorkloadKind.autopilotRules.map {
                ($0, total.counts[$0, default: 0], $0 == "spread" ? 100 : 20)
            }
        }
        if workload == .rollback {
            rows = RollbackSituation.allCases.map { ($0.rawValue, total.counts[$0.rawValue, default: 0], 100) }
        }
        if let outcomes = workload.outcomes { rows = outcomes.map { ($0, total.counts[$0, default: 0], 100) } }
        // Every workload tests the claims about health.
        for point in [.serviceConfirmed, .lossSurvived, .healthKept] as [CoveragePoint] {
            rows.removeAll { $0.0 == "\(point)" }
            rows.append(("\(point)", total.coverage[point], point == .lossSurvived ? 100 : 30))
        }
        // Some situations need a state on disk, and others one in memory.
        if stored != nil { rows = rows.map { ($0.0, $0.1, .max) } }
        var missing: [String] = []
        for (name, count, seeds) in rows {
            print("  \(name) \(count)")
            if count == 0, total.runs >= seeds { missing.append(name) }
        }
        if !missing.isEmpty { print("never occurred, so these seeds prove nothing about: \(missing)") }
        return missing
    }

    // MARK: Failures

    private func printFailure(_ failure: SimulationFailure, _ selection: SeedRun.Selection) {
        print("FAILED \(failure)\nreplay: \(replayCommand(failure.seed, selection))")
    }

    /// Prints the faults that are needed for a failure, and the command that replays only those.
    private func narrowDown(_ failure: SimulationFailure) {
        // Its few faults are not planned in advance.
        guard workload.outcomes == nil else { return }
        var shrinker = FailureShrinker(
            failure, of: workload, requirements: requirements, isStored: stored, mutation: mutation)
        let smallest = shrinker.shrink()
        print(
            "narrowed down in \(shrinker.runs) runs from \(failure.faults.count) faults within "
                + "\(failure.end / 1_000_000) ms to \(smallest.faults.count) within "
                + "\(smallest.end / 1_000_000) ms: \(smallest)")
        for fault in smallest.faults { print("  \(fault)") }
        print("replay: \(replayCommand(smallest.seed, smallest.selection)) --trace")
    }

    private func replayCommand(_ seed: UInt64, _ selection: SeedRun.Selection) -> String {
        var command = "raft-check simulate --seed \(seed)"
        if workload != .registers { command += " --workload \(workload)" }
        if let stored { command += stored ? " --stored" : " --no-stored" }
        if short { command += " --short" }
        if let mutation { command += " --mutation \(mutation)" }
        if let faults = selection.faults {
            command += " --faults " + (faults.isEmpty ? "none" : faults.sorted().map { "\($0)" }.joined(separator: ","))
        }
        if let end = selection.end { command += " --until \(DurationText(end))" }
        return command
    }
}

extension SeedRun.WorkloadKind: ExpressibleByArgument {}
