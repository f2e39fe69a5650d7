import ArgumentParser

/// The rates of an embedded node with default settings, beside that of etcd's Raft library.
struct StandardTable: Sendable {
    /// A group of lines that can be measured alone.
    enum Row: String, CaseIterable, ExpressibleByArgument, Sendable {
        case memory, pipeline, codable, durable, read, follower, client
    }

    /// The library and the load that one line measures.
    enum Subject: Hashable, Sendable {
        case own(BenchParameters)
        case peer(callers: Int, threads: Int)
    }

    /// A line of the table.
    struct Line: Sendable {
        let row: Row
        let workload: String
        let subject: Subject
        /// The number of callers of the peer with whose best rate it is compared; nil for no comparison.
        var peerCallers: Int?
    }

    /// The figures of one run.
    struct Sample: Decodable, Sendable {
        var rate: Double
        var medianMicroseconds: Double
        var p99Microseconds: Double
        var processorMicroseconds: Double
        /// The number of failed operations; nil for the peer, which exits at an error.
        var errors: Int?

        enum CodingKeys: String, CodingKey {
            case rate = "ops_s"
            case medianMicroseconds = "p50_us"
            case p99Microseconds = "p99_us"
            case processorMicroseconds = "cpu_us"
            case errors
        }
    }

    static let columns = ["workload", "callers", "calls/s", "× etcd/raft", "latency in µs", "CPU time in µs"]
    private static let peerThreads = [1, 2]

    let runs: Int
    let duration: Double
    /// The peer; nil to leave out its lines and the ratios.
    let peer: PeerProgram?

    func run(_ rows: [Row], printer: Printer) async throws {
        let lines = lines(of: rows)
        let samples = try await measure(lines, with: sample)
        printer.showHead(Self.columns)
        for line in lines {
            let (cells, json) = Self.summary(of: line, samples: samples)
            try printer.show(BenchTable.markdown(cells), json)
        }
    }

    /// Returns the lines of these rows, and then those of the peer with which they are compared.
    func lines(of rows: [Row]) -> [Line] {
        let own = rows.flatMap(lines(of:))
        guard peer != nil else { return own }
        return own
            + Set(own.compactMap(\.peerCallers)).sorted().flatMap { callers in
                Self.peerThreads.map { threads in
                    let workload = "etcd/raft in memory, \(threads == 1 ? "1 thread" : "\(threads) threads")"
                    return Line(row: .memory, workload: workload, subject: .peer(callers: callers, threads: threads))
                }
            }
    }

    private func lines(of row: Row) -> [Line] {
        func each(_ counts: [Int], _ workload: String, of load: BenchParameters, isCompared: Bool = false) -> [Line] {
            counts.map { callers in
                var load = load
                load.clients = callers
                load.duration = duration
                let peerCallers = isCompared ? load.window ?? callers : nil
                return Line(row: row, workload: workload, subject: .own(load), peerCallers: peerCallers)
            }
        }
        func bySize(_ workload: String, _ load: BenchParameters) -> [Line] {
            var large = load
            large.size = 16 << 10
            return each([1, 1024], workload, of: load) + each([1, 1024], "\(workload), 16 KiB", of: large)
        }
        return switch row {
        case .memory: each([1, 64, 1024], "in memory", of: BenchParameters(), isCompared: true)
        case .pipeline:
            each([1], "in memory, 1,024 submitted", of: BenchParameters(window: 1024), isCompared: true)
        case .codable:
            each([64], "in memory, a `Codable` enum", of: BenchParameters(isCodable: true), isCompared: true)
        case .durable:
            each([1, 64, 1024], "LMDB and Unix sockets", of: BenchParameters(storage: .lmdb, transport: .unix))
        case .read: each([1, 1024], "`read`", of: BenchParameters(readRatio: 1))
        case .follower: bySize("at a follower", BenchParameters(target: .follower))
        case .client:
            bySize("`RaftClient` and Unix sockets", BenchParameters(transport: .unix, target: .client))
                + each(
                    [1], "`RaftClient` and Unix sockets, 1,024 submitted",
                    of: BenchParameters(transport: .unix, window: 1024, target: .client))
        }
    }

    /// Runs the lines in turn, so that a slow phase of the host affects all of them.
    func measure(
        _ lines: [Line], with sample: (Subject) async throws -> Sample
    ) async rethrows -> [Subject: [Sample]] {
        var samples: [Subject: [Sample]] = [:]
        for _ in 0..<runs {
            for line in lines { samples[line.subject, default: []].append(try await sample(line.subject)) }
        }
        return samples
    }

    private func sample(_ subject: Subject) async throws -> Sample {
        switch subject {
        case .own(let load):
            let result = try await BenchRunner().run(load)
            return Sample(
                rate: result.measurement.operationsPerSecond, medianMicroseconds: result.latencies[0],
                p99Microseconds: result.latencies[1], processorMicroseconds: result.measurement.processorMicroseconds,
                errors: result.measurement.errors)
        case .peer(let callers, let threads):
            guard let peer else { preconditionFailure("only a table with a peer has such lines") }
            return try await peer.run(callers: callers, threads: threads, duration: duration)
        }
    }

    /// Returns the medians of a line, with the largest deviation of a run's rate, and the errors of all runs.
    static func summary(of line: Line, samples: [Subject: [Sample]]) -> (cells: [String], json: JSONResult) {
        let runs = samples[line.subject] ?? []
        let callers =
            switch line.subject {
            case .own(let load): load.clients
            case .peer(let callers, _): callers
            }
        let rate = runs.median(\.rate)
        let deviation = rate > 0 ? runs.map { abs($0.rate - rate) / rate }.max() ?? 0 : 0
        let best = line.peerCallers.flatMap { callers in
            peerThreads.compactMap { samples[.peer(callers: callers, threads: $0)]?.median(\.rate) }.max()
        }
        let ratio = best.map { (rate / $0 * 100).rounded() / 100 }
        let errors = runs.reduce(0) { $0 + ($1.errors ?? 0) }
        let median = runs.median(\.medianMicroseconds)
        let p99 = runs.median(\.p99Microseconds)
        let processor = runs.median(\.processorMicroseconds)
        func time(_ value: Double) -> String { value < 100 ? value.tenths : value.grouped }
        let cells = [
            line.workload, Double(callers).grouped,
            "\(rate.grouped) ±\((deviation * 100).grouped) %" + (errors > 0 ? ", and \(errors) errors" : ""),
            ratio.map { "\($0)" } ?? "", "\(time(median)) / \(time(p99))", time(processor),
        ]
        let json = JSONResult(
            texts: ["row": line.row.rawValue, "workload": line.workload],
            numbers: [
                "clients": Double(callers), "ops_s": rate, "deviation": deviation, "ratio": ratio, "p50_us": median,
                "p99_us": p99, "cpu_us": processor, "errors": Double(errors),
            ])
        return (cells, json)
    }
}
