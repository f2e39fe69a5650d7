import RaftCore
import TestHelpers
import Testing

@testable import RaftSimulation

/// Tests a healthy cluster that gets messages from a node with wrong information about itself and others.
@Suite("A confused node")
struct ConfusedNodeTests {
    private static let second: UInt64 = 1_000_000_000

    /// Returns a simulation in which the confused node runs from the first second until the cluster has shown at the
    /// end that it works.
    private func simulation(
        seed: UInt64, isFormed: Bool = true, seconds: UInt64, trace: ((String) -> Void)? = nil
    ) throws -> Simulation<RegisterWorkload> {
        var options = ClusterOptions()
        options.isFormed = isFormed
        var plan = SimulationPlan(seed: seed, options: options)
        plan.clients = 4
        plan.leaseReaders = 0
        plan.thinkTime = 10_000_000...200_000_000
        plan.rest = nil
        plan.end = seconds * Self.second
        plan.faults = [
            PlannedFault(
                number: 0, at: Self.second, kind: .confusedNode, node: 0, other: 0,
                span: seconds * Self.second, salt: 0)
        ]
        return try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short, trace: trace)
    }

    @Test(
        "Its messages have no lasting effect, and the cluster works while it is connected (N6, V15)", .slow,
        arguments: [true, false], 1...(isProving ? 3 : 1) as ClosedRange<UInt64>)
    func goesOn(isFormed: Bool, seed: UInt64) throws {
        let simulation = try simulation(seed: seed, isFormed: isFormed, seconds: 15)
        _ = try simulation.run()
        // A simulation starts at the time of one second.
        let end = Instant(nanoseconds: 16 * Self.second)
        let commits = simulation.core.properties.committedAt.filter { $0 < end } + [end]
        let pauses = zip(commits, commits.dropFirst()).map { $1 - $0 }
        #expect(commits.count > 50)
        #expect(pauses.allSatisfy { $0 < 5 * Self.second }, "\(pauses.max() ?? 0) ns without a commit")
    }

    @Test("It sends every kind of wrong message, and the same ones in each run of a seed", .slow)
    func words() throws {
        var said: Set<Substring> = []
        func run() throws -> UInt64 {
            let simulation = try simulation(seed: 1, seconds: 20) { line in
                if line.contains("a confused node") { said.insert(line.split(separator: " ").last ?? "") }
            }
            return try simulation.run().fingerprint
        }
        let first = try run()
        let second = try run()
        #expect(first == second)
        #expect(said == Set(ConfusedNode.Word.allCases.map { Substring($0.rawValue) }))
    }
}
