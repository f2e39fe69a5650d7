import RaftCore
import RaftProof
import RaftSimulation
import Testing

/// Tests `raft-check simulate` and `mutations`, with the release build in the variable `RAFT_CHECK`.
@Suite("The commands of the simulator", .enabled(if: ReleaseProgram.path != nil))
struct SimulatorProcessTests {
    @Test("A seed gives the same run in debug and release builds", arguments: [3, 11] as [UInt64])
    func sameInRelease(seed: UInt64) throws {
        let here = try SeedRun.run(seed, requirements: .short)
        let there = try ReleaseProgram.run("simulate --seed \(seed) --short")
        #expect(there.status == 0)
        #expect(there.output.contains("fingerprint \(String(here.fingerprint, radix: 16))"), "\(there.output)")
    }

    #if TestBuild
    /// Arguments with a seed that fails with this mutation.
    private static let failing: String = {
        let seed = MutationCatalogue.simulate(.forgetAbandonedProposals, seeds: 1...40)?.seed ?? 0
        return "simulate --seed \(seed) --short --mutation forgetAbandonedProposals"
    }()

    @Test("The first replay command reproduces a failure, and the last one does so with fewer faults")
    func replayCommands() throws {
        let (status, output) = try ReleaseProgram.run(Self.failing)
        #expect(status == 1)
        let lines = output.split(separator: "\n")
        let prefix = "replay: raft-check "
        let commands = lines.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
        #expect(commands.first == Self.failing, "\(output)")
        let last = try #require(commands.last)
        #expect(
            last.contains(" --faults ") && last.contains(" --until ") && last.hasSuffix(" --trace"), "\(output)")

        let narrowed = try #require(lines.first { $0.hasPrefix("narrowed down ") })
        let failure = try #require(narrowed.firstRange(of: " ms: ").map { narrowed[$0.upperBound...] })
        let again = try ReleaseProgram.run(String(last.dropLast(" --trace".count)))
        #expect(again.status == 1 && again.output.contains("FAILED \(failure)"), "\(last)\n\(again.output)")
    }

    @Test("A failing seed exits with 1 even if its two runs are the same")
    func failingTwice() throws {
        let (status, output) = try ReleaseProgram.run("\(Self.failing) --replay")
        #expect(status == 1 && output.contains("the two runs are the same"), "\(output)")
    }
    #endif

    @Test(
        "Wrong options are refused with exit code 64 and the correct usage",
        arguments: [
            ("simulate", "--seed N"), ("simulate --seed 1 --seeds 1..2", "--seed N"),
            ("simulate --seeds 1..2 --faults 1", "need --seed N"), ("simulate --seeds 1..2 --replay", "need --seed N"),
            ("simulate --seed 1 --faults 1,x", "such as 3,7"), ("simulate --seeds 5..1", "such as 1..100"),
            ("simulate --seed 1 --mutation nonsense", "mutation"), ("simulate --seed 1 --jobs 0", "between 1 and 64"),
            ("mutations --jobs 0", "between 1 and 64"),
        ])
    func wrongOptions(arguments: String, answer: String) throws {
        let (status, output) = try ReleaseProgram.run(arguments)
        #expect(status == 64 && output.contains(answer), "\(output)")
    }
}
