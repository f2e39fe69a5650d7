import FileStorage
import RaftCore
import RaftDaemon
import TestHelpers
import Testing

@testable import HTTPService

private let storage: RaftModule =
    .storage(
        "file",
        settings: [
            ConfigurationKey("spareBytes", .bytes(in: 0...1 << 30), default: "1MiB", summary: "Room for purged entries")
        ]
    ) { context in
        .file(at: try context.dataDirectory(), spareBytes: try context.bytes("spareBytes"))
    }

private let port = ConfigurationKey("port", .integer(in: 1...65535), summary: "The TCP port")

private let gateway: RaftModule =
    .gateway("http", settings: [port], machine: Counter.self) { context, counter in
        HTTPServer(port: try context.integer("port"), maximumConnections: context.maximumConnections) {
            await CounterAPI(counter: counter).answer($0)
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
        for example in examples {
            #expect(sources.contains { $0.holds(example) }, "not compiled as it stands:\n\(example)")
        }
    }

    @Test("Embedding shows the code of the examples")
    func embedding() throws {
        var sources = try ["Examples/Counter/Counter", "Tests/HTTPService/CounterAPI", "Tests/HTTPService/HTTPService"]
            .map { try Article("\($0).swift") }
        // `scripts/check-templates.sh` builds the service with this manifest.
        let guide = try Article("Sources/RaftCore/Documentation.docc/Embedding.md")
        let manifest = try #require(guide.examples.first)
        #expect(manifest.hasPrefix("// swift-tools-version"))
        sources.append(Article(text: manifest))
        try check("RaftCore/Documentation.docc/Embedding", has: 6, from: sources)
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
            (PackageTemplate.Kind.gateway, "lines", "RaftDaemon/Documentation.docc/WritingAGateway", 4),
            (PackageTemplate.Kind.sink, "event-file", "RaftTracing/Documentation.docc/WritingATraceSink", 3),
        ])
    func templates(kind: PackageTemplate.Kind, name: String, guide: String, count: Int) throws {
        let template = try PackageTemplate(kind, named: name, package: packageDirectory)
        try check(guide, has: count, from: template.files.map { Article(text: $0.text) })
    }
}
