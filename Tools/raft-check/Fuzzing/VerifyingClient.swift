import RaftClient
import RaftKeyValue

/// A client that writes and reads during the attack, and checks that no acknowledged write is lost.
struct VerifyingClient {
    struct Report {
        /// The last number that was written to each key.
        var written: [Int?] = Array(repeating: nil, count: 500)
        var writes = 0
        var longestWait = Duration.zero
    }

    /// The maximum time until a write or a read succeeds. It allows for several elections on a busy host.
    private static let timeout = Duration.seconds(20)

    let client: RaftClient

    /// Writes numbers until `end`, and reads each one after the write.
    ///
    /// - Parameter report: The report of an earlier run, which this one continues.
    func run(until end: ContinuousClock.Instant, after report: Report = Report()) async throws -> Report {
        var report = report
        while ContinuousClock.now < end {
            report.writes += 1
            let key = report.writes % report.written.count
            let start = ContinuousClock.now
            try await write(report.writes, to: key)
            report.longestWait = max(report.longestWait, start.duration(to: .now))
            report.written[key] = report.writes
            try await check(key, against: report)
            try await Task.sleep(for: .milliseconds(5))
        }
        return report
    }

    /// Throws if an acknowledged write is lost.
    func checkAll(_ report: Report) async throws {
        for key in report.written.indices { try await check(key, against: report) }
    }

    private func write(_ number: Int, to key: Int) async throws {
        let command = try KeyValueCommand.put(key: Self.name(key), value: Array("\(number)".utf8)).encoded()
        _ = try await retry("write") { try await client.propose(command) }
    }

    private func check(_ key: Int, against report: Report) async throws {
        let query = try KeyValueQuery.get(key: Self.name(key)).encoded()
        let bytes = try await retry("read") { try await client.query(query) }
        let expected = report.written[key].map { Array("\($0)".utf8) }
        guard try bytes.withUnsafeBytes({ try KeyValueAnswer(decoding: $0) }).value == expected else {
            throw FuzzFailure("an acknowledged write is lost: key honest-\(key) is not \(report.written[key] ?? 0)")
        }
    }

    /// Repeats a call until it succeeds. Throws if it does not succeed within the timeout.
    private func retry(_ name: String, _ call: () async throws -> [UInt8]) async throws -> [UInt8] {
        let end = ContinuousClock.now + Self.timeout
        while true {
            do {
                return try await call()
            } catch {
                guard ContinuousClock.now < end else {
                    throw FuzzFailure("a \(name) of the verifying client failed for \(Self.timeout): \(error)")
                }
                // This also throws if the task was cancelled.
                try await Task.sleep(for: .milliseconds(10))
            }
        }
    }

    private static func name(_ key: Int) -> [UInt8] { Array("honest-\(key)".utf8) }
}
