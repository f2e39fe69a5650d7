import RaftTracing

/// A series of benchmarks. Prints each result at once, as a row of a table in Markdown or as JSON.
struct BenchTable: Sendable {
    var printer: Printer

    /// Runs loads and recoveries of a cluster as operators run it. Each is the median of several runs.
    ///
    /// It takes minutes, and some gigabytes of memory and disk for the last recovery.
    func runDurable(duration: Double, runs: Int) async throws {
        var load = Self.durable(clients: 1, duration: duration)
        load.tracing.sink = .raftd
        let scenarios = [
            Scenario(.failover, of: load, repetitions: 10 * runs),
            Scenario(.restart, of: load, repetitions: runs, keys: 100_000, entries: 1_000_000),
            Scenario(.catchUp, of: load, repetitions: runs, keys: 16_384),
        ]
        showHead()
        var highest = (writes: 0.0, clients: 1)
        for readRatio in [0.0, 1] {
            for clients in [1, 64, 1024] {
                load.readRatio = readRatio
                load.clients = clients
                let throughput = try await showRow(load, runs: runs)
                if readRatio == 0, throughput > highest.writes { highest = (throughput, clients) }
            }
        }
        load.readRatio = 0
        load.clients = highest.clients
        load.rate = max(1, highest.writes / 2)
        try await showRow(load, runs: runs)
        if printer.format == .text { print() }
        for scenario in scenarios {
            let result = try await BenchRunner().run(scenario)
            try printer.show(result.text, result.json)
        }
    }

    /// Runs writes with each storage, and then with each other transport, for the guide that compares them.
    /// - Parameter certificates: The directory of the certificates for the rows with TLS; nil to leave those out.
    func runModules(duration: Double, runs: Int, certificates: String?) async throws {
        var loads: [BenchParameters] = []
        func add(clients: [Int], _ change: (inout BenchParameters) -> Void) {
            for count in clients {
                var load = Self.durable(clients: count, duration: duration)
                load.tracing.sink = .raftd
                change(&load)
                loads.append(load)
            }
        }
        for storage in [StorageKind.lmdb, .sqlite, .memory] { add(clients: [1, 64, 1024]) { $0.storage = storage } }
        add(clients: [1, 64]) { $0.transport = .tcp }
        add(clients: certificates == nil ? [] : [1, 64]) {
            $0.transport = .tcp
            $0.certificates = certificates
        }
        add(clients: [1, 64]) { $0.transport = .websocket }
        for load in loads { try load.validate() }
        printer.showHead(["storage", "transport", "clients", "writes/s", "p50 µs", "p99 µs", "CPU µs", "errors"])
        for load in loads {
            let result = Self.median(of: try await repeated(runs) { try await BenchRunner().run(load) })
            let measurement = result.measurement
            let numbers = [
                Double(load.clients), measurement.operationsPerSecond, result.latencies[0], result.latencies[1],
                measurement.processorMicroseconds, Double(measurement.errors),
            ]
            let cells = [load.storage.rawValue, load.transportName] + numbers.map(\.grouped)
            try printer.show(Self.markdown(cells), result.json)
        }
    }

    /// Returns the parameters of writes to three processes of raftd on Unix sockets, with storage on disk.
    static func durable(clients: Int, duration: Double) -> BenchParameters {
        BenchParameters(
            level: .processes, storage: .lmdb, transport: .unix, clients: clients, size: 256, duration: duration)
    }

    private func showHead() {
        let columns = [
            "level", "storage", "transport", "tracing", "bytes", "reads", "clients", "ops/s", "p50 µs", "p99 µs",
            "p99.9 µs", "errors",
        ]
        printer.showHead(columns)
    }

    /// Runs a benchmark, prints the run with the median throughput, and returns this throughput.
    @discardableResult
    private func showRow(_ parameters: BenchParameters, runs: Int) async throws -> Double {
        let result = Self.median(of: try await repeated(runs) { try await BenchRunner().run(parameters) })
        try printer.show(Self.row(result), result.json)
        return result.measurement.operationsPerSecond
    }

    /// Returns the run with the median throughput, but with the errors of all runs. There must be at least one run.
    static func median(of runs: [BenchResult]) -> BenchResult {
        let sorted = runs.sorted { $0.measurement.operationsPerSecond < $1.measurement.operationsPerSecond }
        var result = sorted[runs.count / 2]
        result.measurement.errors = runs.reduce(0) { $0 + $1.measurement.errors }
        result.measurement.firstError = runs.compactMap(\.measurement.firstError).first
        return result
    }

    static func row(_ result: BenchResult) -> String {
        let parameters = result.parameters
        let measurement = result.measurement
        var cells = [
            parameters.level.rawValue, parameters.storage.rawValue, parameters.transportName, "\(parameters.tracing)",
            "\(parameters.size)", parameters.readRatio.percent, "\(parameters.clients)",
            measurement.operationsPerSecond.grouped + (parameters.rate.map { " of \($0.grouped)" } ?? ""),
        ]
        cells += result.latencies.dropLast().map(\.grouped)
        cells.append("\(measurement.errors)")
        return markdown(cells)
    }

    static func markdown(_ cells: [String]) -> String { "| " + cells.joined(separator: " | ") + " |" }
}
