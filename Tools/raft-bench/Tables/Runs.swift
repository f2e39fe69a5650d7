/// Returns the results of several runs, one after another.
func repeated<Value>(_ count: Int, _ run: () async throws -> Value) async rethrows -> [Value] {
    var values: [Value] = []
    for _ in 0..<count { values.append(try await run()) }
    return values
}

extension Array {
    /// Returns the median of a number of the elements. There must be at least one.
    func median(_ number: (Element) -> Double) -> Double {
        let sorted = map(number).sorted()
        return (sorted[(count - 1) / 2] + sorted[count / 2]) / 2
    }
}

extension [Double] {
    /// The median. There must be at least one number.
    var median: Double { median { $0 } }

    /// The lowest and the highest number, as details of a row.
    var range: [(String, Double)] { [("lowest", self.min() ?? .nan), ("highest", self.max() ?? .nan)] }
}

extension [BenchResult] {
    /// The medians of the runs and the sum of their errors, as details of a row.
    var details: [(String, Double)] {
        [
            ("ops_s", median(\.measurement.operationsPerSecond)), ("p50_ms", median { $0.latencies[0] / 1000 }),
            ("p99_ms", median(\.measurement.p99Milliseconds)),
            ("cpu_us", median(\.measurement.processorMicroseconds)), ("disk_bytes", median { $0.diskBytes ?? .nan }),
            ("leader_mb", median { Double($0.measurement.usage.residentBytes ?? 0) / 1e6 }),
            ("steal", median { $0.measurement.usage.steal ?? 0 }),
            ("errors", Double(reduce(0) { $0 + $1.measurement.errors })),
        ]
    }
}
