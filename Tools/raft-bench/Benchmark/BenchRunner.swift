/// The runner of single benchmarks.
struct BenchRunner: Sendable {
    /// Runs a benchmark once.
    func run(_ parameters: BenchParameters) async throws -> BenchResult {
        try parameters.validate()
        let measurement =
            switch parameters.level {
            case .inprocess: try await runInProcess(parameters)
            case .processes: try await LoadedCluster.running(parameters) { try await $0.measure() }
            }
        return BenchResult(parameters: parameters, measurement: measurement)
    }

    private func runInProcess(_ parameters: BenchParameters) async throws -> Measurement {
        if parameters.isServed { return try await ServedLoad(parameters: parameters).run() }
        if parameters.isCodable { return try await InProcessLoad<CodableMachine>.measure(parameters) }
        return try await InProcessLoad<CountingMachine>.measure(parameters)
    }

    /// Starts a cluster and repeats a scenario on it.
    func run(_ scenario: Scenario) async throws -> ScenarioResult {
        try scenario.validate()
        let spares = scenario.kind == .catchUp ? scenario.repetitions : 0
        let values = try await LoadedCluster.running(scenario.cluster, settings: scenario.settings, spares: spares) {
            try await ScenarioRun(scenario: scenario, loaded: $0).measure()
        }
        return ScenarioResult(scenario, values: values)
    }
}
