import FileStorage
import NIOHTTP1
import RaftCore
import RaftDaemon
import TestHelpers
import Testing

@testable import HTTPService

private let storage: RaftModule =
    .storage(
        "file",
        settings: [
            SettingKey("spareBytes", .bytes(in: 0...1 << 30), default: "1MiB", summary: "Room for purged entries")
        ]
    ) { context in
        .file(at: try context.dataDirectory(), spareBytes: try context.bytes("spareBytes"))
    }

private let port = SettingKey("port", .integer(in: 1...65535), summary: "The TCP port")

private let gateway: RaftModule =
    .gatewayService("http", settings: [port], machine: Counter.self) { context, counter in
        HTTPServer(port: try context.integer("port"), maximumConnections: context.maximumConnections) {
            guard context.gatewayIsOpen else { return Response(status: .serviceUnavailable, text: "ask another node") }
            return await CounterAPI(counter: counter).answer($0)
        }
    }

/// Every Swift example of a guide must be a part of code that is compiled.
@Suite("The guides")
struct GuideTests {
    /// Checks that each example of a guide stands in one of the sources.
    /// - Parameter count: The number of examples that the guide has.
    private func check(_ guide: String, has count: Int, from sources: [Article]) throws {
        let examples = try Article("Sources/\(guide).md").examples
        #expect(examples.count == count)
        // `scripts/check-templates.sh` checks whole manifests.
        for example in examples where !example.hasPrefix("// swift-tools-version") {
            #expect(sources.contains { $0.holds(example) }, "not compiled as it stands:\n\(example)")
        }
    }

    /// The files of the example Seats. `make check-servers` builds them.
    private func seats() throws -> [Article] {
        try ["Hall", "Reporter", "Seats", "SeatsController"].map { try Article("Examples/Servers/Seats/\($0).swift") }
    }

    @Test("Embedding shows the code of the examples")
    func embedding() throws {
        let others = try ["Counter/main", "Servers/Package", "Servers/SeatsTests/SeatsTests"].map {
            try Article("Examples/\($0).swift")
        }
        try check("RaftCore/Documentation.docc/Embedding", has: 11, from: try seats() + others)
    }

    @Test("Seats has at most 12 lines about the cluster, and imports one module of this package")
    func linesOfSeats() throws {
        let lines = try seats().flatMap { $0.text.split(separator: "\n") }
        #expect((1...12).contains(lines.count { $0.hasSuffix("  // cluster") }))
        #expect(Set(lines.filter { $0.hasPrefix("import Raft") }) == ["import RaftService"])
    }

    @Test("State in a database shows the code of Jobs, which has at most 30 lines about the cluster")
    func jobs() throws {
        let jobs = try ["JobQueue", "Jobs", "JobsController"].map { try Article("Examples/Servers/Jobs/\($0).swift") }
        let others = try ["Package", "JobsTests/JobsTests"].map { try Article("Examples/Servers/\($0).swift") }
        try check("../Plugins/SQLite/GRDB/Documentation.docc/StateInADatabase", has: 13, from: jobs + others)
        #expect(
            (1...30).contains(jobs.flatMap { $0.text.split(separator: "\n") }.count { $0.hasSuffix("  // cluster") }))
    }

    @Test("Three hosts and the guide to the client show the code of tests")
    func hostsAndClients() throws {
        let sources = try ["ThreeHosts", "ClientGuideTests"].map { try Article("Tests/ExamplesTests/\($0).swift") }
        try check("RaftCore/Documentation.docc/ThreeHosts", has: 2, from: sources)
        try check("RaftClient/Documentation.docc/UsingAClient", has: 3, from: sources)
    }

    @Test("A daemon of your own shows the code of the examples and of this test")
    func daemons() throws {
        let sources = ["Examples/CounterDaemon/CounterDaemon.swift", "Tests/ExamplesTests/GuideTests.swift"]
        try check("RaftDaemon/Documentation.docc/Daemons", has: 3, from: sources.map { try Article($0) })
        // The modules fit together.
        _ = try ModuleRegistry(modules: [.machine("counter") { _ in Counter() }, storage, gateway])
    }

    @Test(
        "Writing a gateway and Writing a trace sink show what the command new writes",
        arguments: [
            (PackageTemplate.Kind.gateway, "lines", "RaftDaemon/Documentation.docc/WritingAGateway", 5),
            (PackageTemplate.Kind.sink, "event-file", "RaftTracing/Documentation.docc/WritingATraceSink", 3),
        ])
    func templates(kind: PackageTemplate.Kind, name: String, guide: String, count: Int) throws {
        let template = try PackageTemplate(kind, named: name, package: packageDirectory)
        try check(guide, has: count, from: template.files.map { Article(text: $0.text) })
    }
}
