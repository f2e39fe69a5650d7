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
            The kind of run. In mixed, the seed chooses all features. registers leaves out the other state machines. \
            keyvalue, space, library, corruption, idempotency, transactions, autopilot and rollback require one \
            feature. The others follow scripts: bootstrap wipes founders and restores backups, join has a narrow link, \
            discovery scales a cluster next to another one of the same name, poison has an entry skipped, divergence \
            has a state quarantined and repaired, and releases rolls careless upgrades out and back.
            """)
    var workload = SeedRun.WorkloadKind.mixed

    @Option(
        help: ArgumentHelp("Give every run these features.", valueName: "name,…"),
        transform: { try SimulateCommand.parseNames($0) as [Feature] })
    var features: [Feature]?

    @Option(
        help: ArgumentHelp("Inject these kinds of faults more often.", valueName: "name,…"),
        transform: { try SimulateCommand.parseNames($0) as [FaultKind] })
    var often: [FaultKind]?

    @Option(help: ArgumentHelp("The number of seeds that run at the same time.", valueName: "n"))
    var jobs = 2

    @Flag(help: "Run all seeds, however many fail, and do not narrow a failure down.")
    var keepGoing = false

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

    private static func parseNames<Name: CaseIterable>(_ text: String) throws -> [Name] {
        try text.split(separator: ",").map { name in
            if let found = Name.allCases.first(where: { "\($0)" == name }) { return found }
            throw ValidationError("\(name) is unknown; use \(Name.allCases.map { "\($0)" }.joined(separator: ", "))")
        }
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
        guard workload.outcomes == nil || needs == SimulationNeeds() else {
            throw ValidationError("--features and --often need a random workload, but \(workload) follows a script")
        }
        let required = workload.adding(needs).features
        for first in Feature.allCases.filter(required.contains) {
            for second in Feature.allCases.filter(required.contains) {
                guard let reason = first.conflict(with: second) else { continue }
                throw ValidationError("\(first) and \(second) cannot be combined: \(reason)")
            }
        }
        guard (1...64).contains(jobs) else { throw ValidationError("--jobs must be between 1 and 64") }
    }

    func run() throws {
        let holds = seed.map(runOne) ?? seeds.map(runAll) ?? false
        if !holds { throw ExitCode(1) }
    }

    private var requirements: SimulationRequirements { short ? .short : .full }
    private var needs: SimulationNeeds { SimulationNeeds(Set(features ?? []), faults: often ?? []) }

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
        if let failure = first.failure, !trace, !keepGoing, selection == .everything { narrowDown(failure) }
        return first.failure == nil
    }

    private func runOnce(
        _ seed: UInt64, _ selection: SeedRun.Selection
    ) -> (fingerprint: UInt64, failure: SimulationFailure?) {
        do throws(SimulationFailure) {
            let report = try SeedRun.run(
                seed, of: workload, with: needs, requirements: requirements, mutation: mutation, selection: selection,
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
        var pairs = FeaturePairs()
        /// The first seeds in which each exception has applied.
        var excused: [PhaseException: [UInt64]] = [:]
        /// The number of seeds in which each place has steered the run.
        var steered: [Steering: Int] = [:]
        var failures: [SimulationFailure] = []

        mutating func add(_ report: SimulationReport) {
            runs += 1
            time += report.time
            operations += report.completedOperations
            unknown += report.unknownOperations
            faults += report.faults
            leaderChanges += report.leaderChanges
            events += report.events
            coverage.merge(report.coverage)
            pairs.add(report)
            for exception in PhaseException.allCases where report.counts[exception.rawValue] != nil {
                excused[exception] = Array((excused[exception, default: []] + [report.seed]).sorted().prefix(3))
            }
            steered.merge(report.coverage.steering.mapValues { _ in 1 }, uniquingKeysWith: +)
            counts.merge(report.counts, uniquingKeysWith: +)
        }
    }

    /// The situations that are too rare for 2,000 seeds to reach them reliably.
    private static let rare: Set<CoveragePoint> = [.rottenBodySent, .rejectedAfterCrash, .restoredEarlierIncarnation]

    /// Returns whether all properties held and all situations occurred that the seeds should test.
    private func runAll(_ seeds: ClosedRange<UInt64>) -> Bool {
        let totals = Mutex(Totals(seeds: seeds.makeIterator()))
        let start = ContinuousClock.now
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while let seed = totals.withLock({ $0.failures.count < 5 || keepGoing ? $0.seeds.next() : nil }) {
                do throws(SimulationFailure) {
                    let report = try SeedRun.run(
                        seed, of: workload, with: needs, requirements: requirements, mutation: mutation)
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
        if let failure = total.failures.first, !keepGoing { narrowDown(failure) }
        let missing = coverage ? reportCoverage(of: total) : []
        let holds = total.failures.isEmpty && missing.isEmpty
        print("\(total.runs) passed, \(holds ? 0 : max(1, total.failures.count)) failed")
        return holds
    }

    /// Prints how often each situation occurred, and returns those that this many seeds should have reached.
    private func reportCoverage(of total: Totals) -> [String] {
        func count(_ name: String) -> (name: String, count: Int) { (name, total.counts[name, default: 0]) }
        let points =
            workload.outcomes == nil ? CoveragePoint.allCases : [.serviceConfirmed, .lossSurvived, .healthKept]
        var rows = (workload.outcomes ?? []).map(count) + points.map { (name: "\($0)", count: total.coverage[$0]) }
        if workload.outcomes == nil {
            rows += FaultKind.allCases.map { ("fault \($0)", total.coverage.faults[$0, default: 0]) }
            rows += (KeyValueSituation.allCases.map(\.rawValue) + SeedRun.WorkloadKind.autopilotRules).map(count)
        }
        print("coverage:")
        for (name, count) in rows { print("  \(name) \(count)") }
        // A preset or a chosen feature may leave out others.
        let isComplete = workload == .mixed && needs == SimulationNeeds() && total.runs >= 2000
        var missing = rows.filter { row in row.count == 0 && !Self.rare.contains { "\($0)" == row.name } }.map(\.name)
        if workload.outcomes == nil {
            print("runs in which two features took effect together:")
            for line in total.pairs.table { print(line) }
            missing = isComplete ? missing + total.pairs.missing : []
        } else if total.runs < 60 {
            missing = []
        }
        let verdicts = total.coverage[.livenessConfirmed]
        print("phase 2 reached a verdict in \(verdicts) of \(total.runs) seeds")
        for exception in PhaseException.allCases {
            let examples = total.excused[exception].map { ", as in seeds \($0)" } ?? ""
            print("  exception \(exception) \(count(exception.rawValue).count)\(examples)")
        }
        print("faults left out, help given, and checks switched off:")
        for place in Steering.allCases {
            let times = total.coverage.steering[place, default: 0]
            print("  steering \(place) \(times), in \(total.steered[place, default: 0]) seeds")
        }
        if isComplete, 10 * verdicts < 9 * total.runs { missing.append("liveness in 90 % of the seeds") }
        if !missing.isEmpty { print("never occurred, so these seeds prove nothing about: \(missing)") }
        return missing
    }

    // MARK: Failures

    private func printFailure(_ failure: SimulationFailure, _ selection: SeedRun.Selection) {
        print("FAILED \(failure)\nreplay: \(replayCommand(failure.seed, selection))")
        fflush(nil)
    }

    /// Prints the faults that are needed for a failure, and the command that replays only those.
    private func narrowDown(_ failure: SimulationFailure) {
        // Its few faults are not planned in advance.
        guard workload.outcomes == nil else { return }
        var shrinker = FailureShrinker(
            failure, of: workload, with: needs, requirements: requirements, mutation: mutation)
        let smallest = shrinker.shrink()
        print(
            "narrowed down in \(shrinker.runs) runs from \(failure.faults.count) faults within "
                + "\(failure.end / 1_000_000) ms to \(smallest.faults.count) within "
                + "\(smallest.end / 1_000_000) ms: \(smallest)")
        for fault in smallest.faults { print("  \(fault)") }
        print("replay: \(replayCommand(smallest.seed, smallest.selection)) --trace")
    }

    private func replayCommand(_ seed: UInt64, _ selection: SeedRun.Selection) -> String {
        var command = "raft-check simulate --seed \(seed)" + workload.arguments(with: needs)
        if short { command += " --short" }
        if let mutation { command += " --mutation \(mutation)" }
        if let faults = selection.faults {
            command += " --faults " + (faults.isEmpty ? "none" : faults.sorted().map { "\($0)" }.joined(separator: ","))
        }
        if let end = selection.end { command += " --until \(DurationText(end))" }
        return command
    }
}

extension SeedRun.WorkloadKind: ExpressibleByArgument {
    /// Returns the options of `raft-check simulate` that select such runs, each after a space.
    func arguments(with needs: SimulationNeeds) -> String {
        let options: KeyValuePairs = [
            "workload": self == .mixed ? [] : [rawValue], "features": needs.features.map(\.rawValue).sorted(),
            "often": needs.faults.map(\.rawValue),
        ]
        return options.filter { !$0.value.isEmpty }.map { " --\($0.key) \($0.value.joined(separator: ","))" }.joined()
    }
}
