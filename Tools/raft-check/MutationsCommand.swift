import ArgumentParser
import Dispatch
import RaftCore
import RaftProof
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
            --workload if the line names one.

            Exit codes: 0 all mutations were detected, 1 a mutation survived, 64 usage.
            """)

    @Argument(help: ArgumentHelp("The mutations to run; by default all.", valueName: "name"), transform: Mutation.parse)
    var chosen: [Mutation] = []

    @Option(help: ArgumentHelp("The number of mutations that run at the same time.", valueName: "n"))
    var jobs = 2

    func validate() throws {
        guard (1...64).contains(jobs) else { throw ValidationError("--jobs must be between 1 and 64") }
        try Mutation.requireSwitches()
    }

    #if TestBuild
    func run() throws {
        let all = chosen.isEmpty ? Mutation.allCases : chosen
        let mutations = Mutex(all.makeIterator())
        let survivors = Mutex(0)
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in
            while let mutation = mutations.withLock({ $0.next() }) {
                let verdict = MutationCatalogue.judge(mutation)
                let hasSurvived = survives(mutation, verdict)
                if hasSurvived { survivors.withLock { $0 += 1 } }
                print((hasSurvived ? "SURVIVES  " : "") + line(mutation, verdict))
            }
        }
        let failed = survivors.withLock { $0 }
        print("\(all.count - failed) passed, \(failed) failed")
        if failed > 0 { throw ExitCode(1) }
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
            let workload = mutation.workload == .registers ? "" : " of workload \(mutation.workload)"
            findings.append("simulator, seed \(found.seed)\(workload)\(remark(found.isBlind)): \(headline)")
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
