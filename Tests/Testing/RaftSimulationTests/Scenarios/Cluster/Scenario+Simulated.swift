import RaftCore
import RaftProof
import RaftTesting

@testable import RaftSimulation

extension Scenario {
    /// Runs the scenario in a simulation. The seed decides the cluster and the load, and the same seed gives the same
    /// history.
    ///
    /// - Parameter options: a cluster of at least three nodes to use instead of the one from the seed. Spares are
    ///   added if the scenario needs them.
    /// - Throws: `ScenarioFailure` with the scenario's name and the seed.
    @discardableResult
    func simulate(seed: UInt64, options: ClusterOptions? = nil) async throws -> ScenarioReport {
        var options = options ?? .scenario(seed: seed)
        if needsSpares { options.spares = max(options.spares, options.nodes) }
        let cluster = try SimulatedScenarioCluster(seed: seed, options: options)
        return try await run(on: cluster, load: cluster.quietLoad)
    }
}

extension ClusterOptions {
    /// Returns random cluster options for a scenario: three or five nodes, a cluster that is formed or not, a network
    /// that sometimes loses, duplicates or reorders messages, and disks of different speeds. Nothing in it causes an
    /// election by itself.
    static func scenario(seed: UInt64) -> ClusterOptions {
        var random = SeededRandom(seed: seed ^ 0x0D15)
        var options = ClusterOptions()
        options.nodes = random.pick([3, 3, 3, 5])
        options.isFormed = random.chance(700)
        options.loss = random.pick([0, 0, 5])
        options.duplication = random.pick([0, 20])
        options.stragglers = random.pick([0, 20])
        options.networkDelay = 50_000...random.pick([500_000, 2_000_000])
        options.diskDelay = 50_000...random.pick([500_000, 5_000_000])
        options.applyDelay = 10_000...random.pick([50_000, 2_000_000])
        options.appliesInline = random.chance(500)
        // The state is a few kilobytes: one chunk or many.
        options.raft.snapshotChunkBytes = random.pick([128, 1 << 10, 256 << 10])
        return options
    }
}
