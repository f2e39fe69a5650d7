import ArgumentParser
import Dispatch
import Foundation
import RaftCore
import RaftProof
import RaftSimulation
import Synchronization

/// The command `raft-check mutations`.
struct MutationsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mutations",
        abstract: "Breaks each rule on purpose, and shows which checks detect it. Needs `make raft-check`.",
        discussion: """
            Prints a line for each rule: its id, the name of the mutation, and what the simulator, the model checker \
            or a test detected. A line starts with SURVIVES if one of them did not detect the mutation, or also fails \
            without it.

            To replay a failure in the simulator, use: raft-check simulate --seed N --short --mutation NAME, with \
            the options that the line names.

            The simulator first tries the seed that has detected the mutation before. A change of the simulator or the \
            node gives the seeds other runs, and the search then takes longer. `make seeds` records new ones.

            Exit codes: 0 all mutations were detected, 1 a mutation survived, 64 usage.
            """)

    @Argument(help: ArgumentHelp("The mutations to run; by default all.", valueName: "name"), transform: Mutation.parse)
    var chosen: [Mutation] = []

    @Option(help: ArgumentHelp("The number of mutations that run at the same time.", valueName: "n"))
    var jobs = 2

    @Option(help: ArgumentHelp("The file with the seeds to try first.", valueName: "path"))
    var knownSeeds = "scripts/known-seeds.txt"

    @Flag(help: "Write the seeds that were found to that file.")
    var record = false

    func validate() throws {
        guard (1...64).contains(jobs) else { throw ValidationError("--jobs must be between 1 and 64") }
        try Mutation.requireSwitches()
    }

    #if TestBuild
    func run() throws {
        let all = chosen.isEmpty ? Mutation.allCases : chosen
        let mutations = Mutex(all.makeIterator())
        let survivors = Mutex(0)
        let seeds = Mutex(readSeeds())
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while let mutation = mutations.withLock({ $0.next() }) {
                let verdict = MutationCatalogue.judge(mutation, knownSeed: seeds.withLock { $0[mutation] })
                seeds.withLock { $0[mutation] = verdict.simulator?.seed }
                let hasSurvived = survives(mutation, verdict)
                if hasSurvived { survivors.withLock { $0 += 1 } }
                print((hasSurvived ? "SURVIVES  " : "") + line(mutation, verdict))
                fflush(nil)
            }
        }
        let failed = survivors.withLock { $0 }
        print("\(all.count - failed) passed, \(failed) failed")
        if record { try write(seeds.withLock { $0 }) }
        if failed > 0 { throw ExitCode(1) }
    }

    /// Returns the known seeds. They only save time, so a missing file or an unknown name is no error.
    private func readSeeds() -> [Mutation: UInt64] {
        var seeds: [Mutation: UInt64] = [:]
        for line in ((try? String(contentsOfFile: knownSeeds, encoding: .utf8)) ?? "").split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 2, let mutation = Mutation(rawValue: String(words[0])) else { continue }
            seeds[mutation] = UInt64(words[1])
        }
        return seeds
    }

    private func write(_ seeds: [Mutation: UInt64]) throws {
        let lines = seeds.filter { $0.value > 1 }.map { "\($0.key) \($0.value)\n" }.sorted()
        let header = "# A seed that detects each mutation, unless seed 1 does. `make seeds` writes this file.\n"
        try (header + lines.joined()).write(toFile: knownSeeds, atomically: true, encoding: .utf8)
    }

    /// Returns whether a check did not detect the mutation, or also fails without it.
    private func survives(_ mutation: Mutation, _ verdict: MutationVerdict) -> Bool {
        !verdict.isCaught
            || verdict.simulator == nil && MutationCatalogue.simulated.contains(mutation)
            || verdict.model == nil && MutationCatalogue.modelled[mutation] != nil
            || verdict.simulator?.isBlind ?? false || verdict.model?.isBlind ?? false
    }

    private func line(_ mutation: Mutation, _ verdict: MutationVerdict) -> String {
        var findings: [String] = []
        if let found = verdict.simulator {
            let headline = found.property.prefix { $0 != "\n" }
            let options = mutation.workload.arguments(with: mutation.needs)
            findings.append("simulator, seed \(found.seed)\(options)\(remark(found.isBlind)): \(headline)")
        }
        if let found = verdict.model {
            findings.append(
                "model, \(found.root), \(found.states) states, \(found.depth) events\(remark(found.isBlind)): "
                    + found.property)
        }
        if let suite = verdict.suite { findings.append("test, \(suite)") }
        return pad(mutation.rule, 5) + pad(mutation.rawValue, 30)
            + (findings.isEmpty ? "not detected" : findings.joined(separator: "; "))
    }

    private func remark(_ isBlind: Bool) -> String { isBlind ? " (also fails without the mutation)" : "" }

    private func pad(_ text: String, _ width: Int) -> String {
        text + String(repeating: " ", count: max(0, width - text.count))
    }
    #endif
}

extension Mutation {
    /// Parses the value of the option `--mutation`.
    static func parse(_ name: String) throws -> Mutation {
        #if TestBuild
        try requireSwitches()
        guard let mutation = Mutation(rawValue: name) else {
            throw ValidationError("use one of \(allCases.map(\.rawValue).joined(separator: ", "))")
        }
        return mutation
        #else
        throw NoSwitches()
        #endif
    }

    /// Throws if this build cannot break rules.
    static func requireSwitches() throws {
        #if TestBuild
        if hasSwitches { return }
        #endif
        throw NoSwitches()
    }
}

private struct NoSwitches: Error, CustomStringConvertible {
    let description = "mutations need the copy of the sources that has the switches: build it with `make raft-check`"
}
