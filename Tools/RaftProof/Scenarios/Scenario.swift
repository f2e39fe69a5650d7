/// A sequence of faults while clients work, with checks of the result. It is written once and runs on any
/// ``ScenarioCluster``:
///
/// ```swift
/// let report = try await Scenario.loseTheLeader.run(on: cluster, seed: 7)
/// ```
///
/// A scenario starts every member and the clients, causes its faults, repairs everything, and then checks the result:
/// every acknowledged write is there and no rejected one, the clients' results are linearizable, all members hold the
/// same data, and no term had two leaders. In between, the cluster must serve clients within the time limit for one
/// step.
package struct Scenario: Sendable {
    /// The name, as a sentence.
    package let name: String
    /// Whether the scenario cuts links, so that messages must have been lost.
    package let cutsLinks: Bool
    /// Whether the scenario adds nodes that are not members at first. It needs as many spares as members.
    package let needsSpares: Bool
    let harm: @Sendable (ScenarioRun) async throws -> Void

    /// - Parameter harm: the faults. When it returns, every member must run and every link must work.
    package init(
        _ name: String, cutsLinks: Bool = false, needsSpares: Bool = false,
        harm: @escaping @Sendable (ScenarioRun) async throws -> Void
    ) {
        self.name = name
        self.cutsLinks = cutsLinks
        self.needsSpares = needsSpares
        self.harm = harm
    }

    /// Runs the scenario.
    /// - Parameters:
    ///   - cluster: a cluster of at least three members, none of them running, with as many spares if the scenario
    ///     needs them.
    ///   - seed: the random seed of the clients.
    /// - Throws: `ScenarioFailure` with the scenario's name and the seed, or an error of the cluster.
    @discardableResult
    package func run(on cluster: any ScenarioCluster, seed: UInt64) async throws -> ScenarioReport {
        try await run(on: cluster, load: ScenarioLoad(seed: seed))
    }

    /// Runs the scenario with a custom load.
    @discardableResult
    package func run(on cluster: any ScenarioCluster, load: ScenarioLoad) async throws -> ScenarioReport {
        let run = ScenarioRun(cluster: cluster, load: load)
        do {
            guard !needsSpares || cluster.spares.count >= cluster.nodes.count else {
                throw ScenarioFailure(
                    .level, "\(cluster.spares.count) spare nodes are too few for \(cluster.nodes.count) members")
            }
            try await run.begin()
            try await harm(run)
            return try await run.finish()
        } catch let failure as ScenarioFailure {
            throw ScenarioFailure(
                failure.kind, "\(failure.message) (after: \(run.lastStep); scenario: \(name); seed: \(load.seed))")
        }
    }

    /// All scenarios that come with the package.
    package static let all: [Scenario] = [
        .loseTheLeader, .followerCannotReachLeader, .leaderCannotReachFollower, .restartOneAfterTheOther,
        .restartAllAtOnce, .partitionTheLeaderAway, .pauseTheLeader, .partAndPauseTheLeader, .leadershipTransfer,
        .replaceEveryMember, .growAndShrink, .compactUnderLoad, .emptyOneDisk,
    ]
}

extension Scenario: CustomStringConvertible {
    package var description: String { name }
}
