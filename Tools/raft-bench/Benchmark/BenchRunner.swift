import RaftPlatform
import RaftProcesses

/// The runner of single benchmarks.
struct BenchRunner: Sendable {
    /// The directory for the nodes' files, or nil for a temporary one.
    var data: String?
    /// The directory of raftd, or nil for the directory of this program.
    var binaries: String?
    /// Whether to measure the limit of this host first.
    var measuresLimit = true

    /// Runs a benchmark once.
    func run(_ parameters: BenchParameters) async throws -> BenchResult {
        try parameters.validate()
        let directory = try WorkDirectory.make(within: data, isUsed: parameters.storage == .lmdb)
        defer { directory.remove() }
        let limit = measuresLimit ? try await Limit.measure(parameters, in: directory) : .unmeasured
        let measurement: Measurement
        switch parameters.level {
        case .inprocess:
            let tracing = try NodeTracing(parameters.tracing)
            defer { tracing.close() }
            let cluster = try await InProcessCluster.start(parameters, tracing: tracing, in: directory)
            do {
                let load = InProcessLoad(parameters: parameters, node: try await cluster.leader())
                measurement = try await load.run(in: directory)
                await cluster.shutdown()
            } catch {
                await cluster.shutdown()
                throw error
            }
        case .processes:
            measurement = try await ProcessLevel(parameters: parameters, binaries: binaries).run(in: directory)
        }
        return BenchResult(parameters: parameters, measurement: measurement, limit: limit)
    }

    /// Runs a benchmark several times.
    func run(_ parameters: BenchParameters, times: Int) async throws -> [BenchResult] {
        var results: [BenchResult] = []
        for _ in 0..<times { results.append(try await run(parameters)) }
        return results
    }

    /// Starts a cluster and repeats a scenario on it.
    func run(_ scenario: Scenario) async throws -> RepeatedResult {
        try scenario.validate()
        let directory = try WorkDirectory.make(within: data, isUsed: true)
        defer { directory.remove() }
        let values = try await ProcessCluster.running(
            scenario.cluster, binaries: binaries, settings: scenario.settings, in: directory
        ) { try await ScenarioRun(scenario: scenario, cluster: $0).measure() }
        return RepeatedResult(workload: scenario.workload, values: Spread(values), unit: scenario.unit)
    }
}
