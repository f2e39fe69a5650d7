/// The runner of single benchmarks.
struct BenchRunner: Sendable {
    /// Runs a benchmark once.
    func run(_ parameters: BenchParameters) async throws -> BenchResult {
        try parameters.validate()
        return switch parameters.level {
        case .inprocess: BenchResult(parameters: parameters, measurement: try await runInProcess(parameters))
        case .processes: try await LoadedCluster.filled(parameters) { try await $0.measure() }
        }
    }

    private func runInProcess(_ parameters: BenchParameters) async throws -> Measurement {
        if parameters.isServed { return try await ServedLoad(parameters: parameters).run() }
        if parameters.isCodable { return try await InProcessLoad<CodableMachine>.measure(parameters) }
        return try await InProcessLoad<CountingMachine>.measure(parameters)
    }

    /// Starts a cluster and repeats a scenario on it.
    func run(_ scenario: Scenario) async throws -> ScenarioResult {
        ScenarioResult(scenario, values: try await measure(scenario))
    }

    /// Starts a cluster, repeats a scenario on it, and returns the value of each repetition.
    func measure(_ scenario: Scenario) async throws -> [Double] {
        try scenario.validate()
        let spares = scenario.kind == .catchUp ? scenario.repetitions : 0
        return try await LoadedCluster.empty(scenario.cluster, settings: scenario.settings, spares: spares) {
            try await ScenarioRun(scenario: scenario, loaded: $0).measure()
        }
    }
}
