import ArgumentParser
import RaftPlatform
import RaftProof

/// The command `raft-check suite`, with the seed ranges and model bounds of this project's checks.
struct SuiteCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "suite",
        abstract: "Runs the simulations and model checks of make prove, make sim or make model.",
        discussion: """
            prove runs the fixed seeds, fresh seeds, the mutations, and the model checker with small bounds. sim runs \
            only fresh seeds. model runs the model checker with large bounds, and needs some gigabytes of memory.

            Each step is printed as a command that repeats it. A failure does not stop the other steps.

            Exit codes: 0 all steps passed, 1 a step failed, 64 usage.
            """)

    enum Name: String, CaseIterable, ExpressibleByArgument {
        case prove, sim, model
    }

    @Argument(help: "The suite.")
    var name: Name

    @Option(help: ArgumentHelp("The number of fresh seeds for each workload.", valueName: "n"))
    var count: UInt64 = 50

    @Option(help: ArgumentHelp("The first fresh seed. Default: the time in milliseconds.", valueName: "n"))
    var from: UInt64?

    func validate() throws {
        guard (1...1_000_000_000).contains(count) else {
            throw ValidationError("--count must be between 1 and 1000000000")
        }
        guard from ?? 0 <= .max - count else { throw ValidationError("--from must be at most \(.max - count)") }
    }

    func run() throws {
        // A step that this build cannot run is reported before the others have taken their time.
        let commands = try steps.map { ($0, try RaftCheck.parseAsRoot($0.split(separator: " ").map(String.init))) }
        var failed: [String] = []
        for (step, var command) in commands {
            print("== raft-check \(step)")
            // A crash names no seed, and discards buffered output.
            fflush(nil)
            do {
                try command.run()
            } catch is ExitCode {
                failed.append(step)
            }
        }
        for step in failed { print("FAILED: raft-check \(step)") }
        print("steps: \(commands.count - failed.count) passed, \(failed.count) failed")
        if !failed.isEmpty { throw ExitCode(1) }
    }

    /// The arguments of `raft-check` for each step.
    private var steps: [String] {
        let workloads = Self.fixedSeeds.map(\.key)
        let first = from ?? WallClock.nanoseconds() / 1_000_000
        let fresh = first...first + (count - 1)
        switch name {
        case .prove:
            // The fixed seeds must reach each rare situation. A few fresh ones may miss one by chance.
            var steps = Self.fixedSeeds.map { Self.simulate($0, 1...$1) }
            steps.append(Self.simulate(.mixed, 1...8, isShort: false) + " --no-coverage")
            steps += workloads.map { Self.simulate($0, fresh) + " --no-coverage" }
            return steps + ["mutations"] + Self.smallModels.flatMap(\.steps).map { $0 + " --states 1000000" }
        case .sim:
            return workloads.map { Self.simulate($0, fresh, isShort: $0 != .mixed) }
        case .model:
            return Self.largeModels.flatMap(\.steps)
        }
    }

    // MARK: Seeds

    private static func simulate(
        _ workload: SeedRun.WorkloadKind, _ seeds: ClosedRange<UInt64>, isShort: Bool = true
    ) -> String {
        "simulate --workload \(workload) --seeds \(seeds.lowerBound)..\(seeds.upperBound)" + (isShort ? " --short" : "")
    }

    /// The number of seeds, from 1 on. The presets need none of their own, because `mixed` includes them.
    private static let fixedSeeds: KeyValuePairs<SeedRun.WorkloadKind, UInt64> = [
        .mixed: 2000, .bootstrap: 400, .poison: 120, .divergence: 120, .join: 100, .discovery: 40, .releases: 60,
    ]

    // MARK: Models

    /// Roots that the model checker explores with the same bounds.
    private struct Model {
        let steps: [String]

        init(_ roots: String..., nodes: Int = 3, depth: Int, budget: String) {
            steps = roots.map { "model --nodes \(nodes) --root \($0) --depth \(depth) \(budget)" }
        }
    }

    private static let smallModels = [
        Model("all", nodes: 2, depth: 60, budget: "--terms 2 --entries 1 --crashes 1"),
        Model("all", depth: 30, budget: "--terms 2 --entries 1"),
        Model("remove", "replace", depth: 30, budget: "--terms 1 --entries 0 --changes 1 --crashes 1"),
        Model("led", "deposed", "demoted", depth: 30, budget: "--terms 1 --entries 1 --reads 2 --follower-reads"),
        Model("behind", depth: 40, budget: "--terms 1 --entries 0 --crashes 1"),
        Model("led", depth: 30, budget: "--terms 1 --entries 1 --snapshots 1 --crashes 1"),
    ]

    private static let largeModels = [
        Model("all", nodes: 2, depth: 200, budget: "--terms 3 --entries 2 --crashes 1"),
        Model("all", depth: 40, budget: "--terms 2 --entries 1 --crashes 1 --duplicates 1"),
        Model("all", depth: 40, budget: "--terms 2 --heartbeats 2 --reads 1"),
        Model(
            "led", "deposed", "demoted", depth: 60,
            budget: "--terms 1 --entries 1 --heartbeats 1 --crashes 1 --duplicates 1 --reads 2 --follower-reads"),
        Model(
            "add", "remove", "replace", "learner", depth: 60,
            budget: "--terms 1 --entries 0 --changes 1 --heartbeats 1 --reads 1 --follower-reads"),
        Model("led", depth: 60, budget: "--terms 0 --entries 1 --transfers 1 --reads 2 --follower-reads"),
        Model(
            "add", "remove", "replace", depth: 60,
            budget: "--terms 1 --entries 0 --changes 1 --heartbeats 1 --crashes 1"),
        Model("led", depth: 60, budget: "--terms 1 --entries 1 --transfers 1 --crashes 1"),
        Model("behind", "behindConflict", depth: 60, budget: "--terms 1 --entries 1 --crashes 1 --heartbeats 1"),
        Model("add", "remove", depth: 60, budget: "--terms 0 --entries 0 --changes 1 --snapshots 1"),
        Model("led", depth: 60, budget: "--terms 1 --entries 1 --snapshots 2 --crashes 1"),
        Model("led", nodes: 2, depth: 200, budget: "--terms 2 --entries 2 --snapshots 2 --crashes 1"),
    ]
}
