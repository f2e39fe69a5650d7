import Foundation

/// The results of one system with different numbers of clients.
struct PlotSeries: Hashable, Sendable {
    struct Point: Hashable, Sendable {
        var clients: Int
        var operationsPerSecond: Double
        /// The 99th percentile of the latency, in microseconds.
        var p99: Double
    }

    let name: String
    /// One point for each number of clients, in ascending order.
    let points: [Point]

    /// Creates a series. Results with the same number of clients are combined to their medians.
    init(_ name: String, results: [Point]) {
        self.name = name
        points = Dictionary(grouping: results, by: \.clients).sorted { $0.key < $1.key }.map { clients, results in
            Point(
                clients: clients, operationsPerSecond: Spread(results.map(\.operationsPerSecond)).median,
                p99: Spread(results.map(\.p99)).median)
        }
    }

    /// Reads lines of JSON with the fields that `--output json` prints. The name is the field `system` of the first
    /// line, or else the name of the file.
    init(readingFrom path: String) throws(BenchError) {
        struct Line: Decodable {
            var system: String?
            var clients: Int
            var throughput: Double
            var p99: Double

            enum CodingKeys: String, CodingKey {
                case system, clients
                case throughput = "ops_s"
                case p99 = "p99_us"
            }
        }
        let file = URL(fileURLWithPath: path)
        let lines: [Line]
        do {
            lines = try String(contentsOf: file, encoding: .utf8).split(whereSeparator: \.isNewline).map {
                try JSONDecoder().decode(Line.self, from: Data($0.utf8))
            }
        } catch {
            throw BenchError("cannot read lines of JSON with clients, ops_s and p99_us from \(path): \(error)")
        }
        self.init(
            lines.first?.system ?? file.deletingPathExtension().lastPathComponent,
            results: lines.map { Point(clients: $0.clients, operationsPerSecond: $0.throughput, p99: $0.p99) })
    }
}
