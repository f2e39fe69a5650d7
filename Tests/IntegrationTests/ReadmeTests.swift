import Foundation
import Testing

@Suite("The README")
struct ReadmeTests {
    private static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    @Test("Its example is compiled, and has at most 20 lines")
    func example() throws {
        let readme = try String(contentsOf: Self.root.appendingPathComponent("README.md"), encoding: .utf8)
        let example = try String(
            contentsOf: Self.root.appendingPathComponent("Examples/Counter/Counter.swift"), encoding: .utf8)
        #expect(readme.contains("```swift\n\(example)```"))
        #expect(example.split(separator: "\n").count <= 20)
    }

    @Test("The settings for one node in the tutorial are accepted by the program")
    func node() async throws {
        let guide = try String(
            contentsOf: Self.root.appendingPathComponent("Sources/RaftDaemon/Documentation.docc/FirstCluster.md"),
            encoding: .utf8)
        let start = try #require(guide.range(of: "<<'YAML'\n")).upperBound
        let end = try #require(guide.range(of: "\nYAML\n")).lowerBound
        let file = FileManager.default.temporaryDirectory.appendingPathComponent(
            "guide-\(UInt32.random(in: 0 ... .max)).yaml")
        try guide[start..<end].write(to: file, atomically: true, encoding: .utf8)
        defer { try? FileManager.default.removeItem(at: file) }
        let ran = try await Ran.program("raftd", ["check", "--config", file.path])
        #expect(ran.code == 0, "\(ran.error)")
    }
}
