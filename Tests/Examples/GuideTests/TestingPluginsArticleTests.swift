import FileStorage
import RaftCore
import RaftCrashRecorder
import RaftTesting
import TestHelpers
import Testing

/// The guide "Testing a plugin".
@Suite("The article about testing plugins")
struct TestingPluginsArticleTests {
    private struct Counter: StateMachine, Codable {
        private(set) var total = 0
        mutating func apply(_ amount: Int, at entry: EntryPosition) -> Int {
            total += amount
            return total
        }
    }

    @Test("The counter conforms")
    func conforms() async throws {
        try await StateMachineConformance(
            make: { Counter() }, command: { random in Int.random(in: -9...9, using: &random) }, state: { $0.total }
        ).check().requireConformance()
    }

    private func checkStorage() async -> ConformanceReport {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        let report = await StorageConformance(options: options) { directory in
            try StorageProvider.file(at: directory).open(StorageContext(node: 1, clusterName: "test"))
        }.check()
        return report
    }

    /// The state machine of the report on the page.
    private struct Careless: StateMachine, Codable {
        private(set) var total = 0
        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            total += 1
            guard amount >= 0 else { throw CommandRefused("the amount \(amount) is negative") }
            return total
        }
    }

    @Test("A report looks like the one on the page", .slow)
    func report() async throws {
        let report = await StateMachineConformance(
            make: { Careless() }, command: { _ in -3 }, state: { $0.total }
        ).check()
        let lines = "\(report)".split(separator: "\n")
        let article = try Article("Sources/RaftTesting/Documentation.docc/TestingPlugins.md")
        let shown = article.text.split(separator: "```").first { $0.contains("BROKEN") }?.split(separator: "\n") ?? []
        #expect(shown.count > 8)
        for line in shown where !line.contains("…") { #expect(lines.contains(line), "the report has no line \(line)") }
    }
}
