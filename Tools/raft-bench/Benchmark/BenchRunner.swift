import RaftPlatform
import RaftProcesses

/// The runner of single benchmarks.
struct BenchRunner: Sendable {
    /// Whether to measure the limit of this host first.
    var measuresLimit = true

    /// Runs a benchmark once.
    func run(_ parameters: BenchParameters) async throws -> BenchResult {
        try parameters.validate()
        let directory = try WorkDirectory.make(isUsed: parameters.storage == .lmdb)
        defer { directory.remove() }
        let limit = measuresLimit ? try await Limit.measure(parameters, in: directory) : nil
        let measurement: Measurement
        switch parameters.level {
        case .inprocess:
            let cluster = try await InProcessCluster.start(parameters, in: directory)
            do {
                let load = InProcessLoad(parameters: parameters, node: try await cluster.leader())
                measurement = try await load.run(in: directory)
                await cluster.shutdown()
            } catch {
                await cluster.shutdown()
                throw error
            }
        case .processes:
            measurement = try await ProcessLevel(parameters: parameters).run(in: directory)
        }
        return BenchResult(parameters: parameters, measurement: measurement, limit: limit)
    }

    /// Starts a cluster and repeats a scenario on it.
    func run(_ scenario: Scenario) async throws -> ScenarioResult {
        try scenario.validate()
        let directory = try WorkDirectory.make(isUsed: true)
        defer { directory.remove() }
        let values = try await ProcessCluster.running(
            scenario.cluster, settings: scenario.settings, in: directory
        ) { try await ScenarioRun(scenario: scenario, cluster: $0).measure() }
        return ScenarioResult(scenario, values: values)
    }
}
