import Foundation
import RaftProcesses
import TestHelpers
import Testing

@Suite("The README", .timeLimit(.minutes(2)))
struct ReadmeTests {
    private let embedding = "Sources/RaftCore/Documentation.docc/Embedding.md"
    private let withoutSettings = "Sources/RaftService/Documentation.docc/WithoutSettings.md"

    private func text(of path: String) throws -> String {
        try String(contentsOfFile: packageDirectory + "/" + path, encoding: .utf8)
    }

    /// Returns the variables that the README exports for its counter, each as `NAME=VALUE`.
    private func variables() throws -> [String] {
        let line = try #require(try text(of: "README.md").firstMatch(of: #/\nexport (COUNTER_.*)/#))
        return line.1.split(separator: " ").map { String($0) }
    }

    /// Runs an example twice in one new folder, and returns all that it has printed.
    private func runTwice(_ program: String, with variables: [String] = []) async throws -> String {
        let directory = try TemporaryDirectory()
        let output = directory.path + "/output"
        let errors = directory.path + "/errors"
        for _ in 1...2 {
            let process = try ChildProcess(
                ["env", "-C", directory.path] + variables + [programPath(program)], output: output, errors: errors)
            defer { process.kill() }
            #expect(try await process.waitForExit() == 0, "\(contents(of: errors))")
        }
        return withExtendedLifetime(directory) { contents(of: output) }
    }

    @Test("Its examples are compiled, and have at most 20 lines", arguments: ["Counter", "Notes"])
    func example(name: String) throws {
        var example = try text(of: "Examples/\(name)/main.swift")
        if let part = example.firstMatch(of: #/(?s)^#if \w+\n(.*?)#else/#) { example = String(part.1) }
        let pages = name == "Counter" ? ["README.md", embedding] : [withoutSettings]
        for page in pages {
            #expect(try text(of: page).contains("```swift\n\(example)```"), "\(page)")
        }
        #expect(example.split(separator: "\n").count <= 20)
    }

    @Test("The counter prints what it says, and keeps its state", .slow)
    func counter() async throws {
        let first = "proposed 5: total 5, read back 5"
        #expect(try text(of: "README.md").contains("It prints `\(first)`"))
        #expect(try text(of: embedding).contains("prints `\(first)`"))
        let output = try await runTwice("CounterExample", with: variables())
        #expect(output == "\(first)\nproposed 5: total 10, read back 10\n")
    }

    @Test("A mistyped setting ends the counter with one line, and the exit code of raftd")
    func mistypedSetting() async throws {
        let ran = try await Ran.program("CounterExample", [], environment: ["COUNTER_NODE_DATTA": "counter/1"])
        #expect(ran.code == 64)
        #expect(ran.complains(of: "CounterExample: ", "did you mean COUNTER_NODE_DATA?"), "\(ran.error)")
    }

    #if SQLite
    @Test("The example with SQLite prints what it says, and keeps its state")
    func notes() async throws {
        let first = #"["hello"]"#
        let second = #"["hello", "hello"]"#
        #expect(try text(of: withoutSettings).contains("SQLite NotesExample` prints `\(first)`"))
        #expect(try await runTwice("NotesExample") == "\(first)\n\(second)\n")
    }
    #endif

    @Test("The settings for one node in the tutorial are accepted by the program")
    func node() async throws {
        let guide = try text(of: "Documentation.docc/FirstCluster.md")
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
