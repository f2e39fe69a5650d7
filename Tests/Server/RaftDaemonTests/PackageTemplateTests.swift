import FoundationEssentials
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMemory
import RaftTracing
import RaftdModules
import TestHelpers
import Testing

/// Tests the files that are written. `scripts/check-templates.sh` tests that the packages build and pass their tests.
@Suite("The command new")
struct PackageTemplateTests {
    @Test("It writes a package of each kind, and overwrites nothing", arguments: PackageTemplate.Kind.allCases)
    func files(_ kind: PackageTemplate.Kind) async throws {
        try await withTemporaryDirectory { directory in
            let template = try PackageTemplate(kind, named: "word-counter", package: packageDirectory)
            try template.write(to: directory + "/word-counter")
            for file in template.files {
                let path = "\(directory)/word-counter/\(file.path)"
                #expect(try Data(contentsOf: URL(filePath: path)) == Data(file.text.utf8))
            }
            let names = template.files.map(\.path)
            for name in ["Package.swift", "README.md", ".ci/run", ".github/workflows/ci.yml"] {
                #expect(names.contains(name))
            }
            #expect(FileManager.default.isExecutableFile(atPath: "\(directory)/word-counter/.ci/run"))

            // One existing file is enough to refuse all.
            for file in template.files.dropLast() {
                try FileManager.default.removeItem(atPath: "\(directory)/word-counter/\(file.path)")
            }
            let error = #expect(throws: DaemonError.self) { try template.write(to: directory + "/word-counter") }
            #expect(error?.kind == .failed && error?.description.contains("ci.yml exists") == true)
            #expect(!FileManager.default.fileExists(atPath: "\(directory)/word-counter/Package.swift"))
        }
    }

    @Test("Quotes and backslashes in the folder or the URL of swift-raft are escaped in the manifest")
    func escapedDependency() async throws {
        func manifest(_ package: String) throws -> String {
            let template = try PackageTemplate(.storage, named: "word-counter", package: package)
            return try #require(template.files.first { $0.path == "Package.swift" }).text
        }
        let name = #"a"b\(c)"#
        let escaped = #"a\"b\\(c)"#
        #expect(try manifest("https://example.com/\(name)").contains("url: \"https://example.com/\(escaped)\","))
        try await withTemporaryDirectory { directory in
            try FileManager.default.createDirectory(atPath: "\(directory)/\(name)", withIntermediateDirectories: false)
            try Data().write(to: URL(filePath: "\(directory)/\(name)/Package.swift"))
            let text = try manifest("\(directory)/\(name)")
            #expect(text.contains("path: \"\(directory)/\(escaped)\","))
            #expect(text.contains("package: \"\(escaped)\""))
            #expect(!text.contains(name))
        }
    }

    @Test("It writes a configuration that the new daemon accepts", arguments: PackageTemplate.Kind.allCases)
    func configuration(_ kind: PackageTemplate.Kind) throws {
        let template = try PackageTemplate(kind, named: "word-counter", package: packageDirectory)
        let yaml = try #require(template.files.first { $0.path == "node.yaml" }).text
        let other: RaftModule =
            switch kind {
            case .machine, .storedMachine: .machine("word-counter") { _ in Register() }
            case .storage: .storage("word-counter") { _ in .memory }
            case .transport: .transport("word-counter") { _ in .memory("1", on: MemoryNetwork()) }
            case .sink:
                .sink("word-counter", settings: [SettingKey("file", .path, summary: "A file")]) { _ in
                    MemorySink()
                }
            case .gateway:
                .gateway("word-counter", machine: KeyValueMachine.self) { _, _ in
                    preconditionFailure("nothing is started")
                }
            }
        let registry = try ModuleRegistry(modules: RaftModule.raftd + [other])
        let configuration = try load(yaml, registry: registry)
        #expect(configuration.bootstrap)
        #expect(
            configuration.machineModule == ([.machine, .storedMachine].contains(kind) ? "word-counter" : "keyvalue"))

        // The daemon rejects a variable with its prefix that is not a setting.
        let dropIn = try #require(template.files.first { $0.path == "word-counter.conf" }).text
        let variables = dropIn.split(separator: "\n").map { $0.split(separator: "=").map(String.init) }
            .filter { $0.first == "Environment" }.map { ($0[1], $0[2]) }
        #expect(variables.count == (kind == .sink ? 2 : 0))
        _ = try load(yaml, environment: Dictionary(uniqueKeysWithValues: variables), registry: registry)
    }

    @Test("The daemon is raftd with one more module", arguments: PackageTemplate.Kind.allCases)
    func daemon(_ kind: PackageTemplate.Kind) throws {
        let template = try PackageTemplate(kind, named: "word-counter", package: packageDirectory)
        let daemon = try #require(template.files.first { $0.path.hasSuffix("Daemon.swift") }).text
        #expect(daemon.contains(#"static let name = "raftd""#))
        #expect(daemon.contains("static let modules = RaftModule.raftd + ["))
    }

    @Test("A stored state machine gets the sources and the conformance test that this package runs")
    func storedMachine() throws {
        func text(_ path: String) throws -> String {
            String(decoding: try Data(contentsOf: URL(filePath: "\(packageDirectory)/\(path)")), as: UTF8.self)
        }
        let files = try PackageTemplate(.storedMachine, named: "chat", package: packageDirectory).files
        let folder = "Sources/RaftDaemon/Templates/MessageLog"
        // Only the imports differ, and the trait `slow`, which is ours.
        let test = try text("Tests/Examples/MessageLogTests/ConformanceTests.swift")
            .replacing("import MessageLog\n", with: "")
            .replacing("import TestHelpers\nimport Testing\n", with: "import Testing\nimport ChatPlugin\n")
            .replacing(", .slow)", with: ")")
        var expected = ["Tests/ChatPluginTests/MessageLogTests.swift": test]
        for name in try FileManager.default.contentsOfDirectory(atPath: "\(packageDirectory)/\(folder)") {
            expected["Sources/ChatPlugin/\(name)"] = try text("\(folder)/\(name)")
        }
        #expect(Dictionary(uniqueKeysWithValues: files.filter { $0.path.contains("/ChatPlugin") }) == expected)
    }

    @Test("The manifest enables the traits of the running program, and no others")
    func traits() {
        var expected: Set<String> = []
        #if Journald
        expected.insert("Journald")
        #endif
        #if TLS
        expected.insert("TLS")
        #endif
        #if Etcd
        expected.insert("Etcd")
        #endif
        #if SQLite
        expected.insert("SQLite")
        #endif
        #expect(Set(PackageTemplate.traits) == expected)
    }

    @Test(
        "A program in a build folder of a checkout finds that checkout",
        arguments: [".build/x86_64-unknown-linux-gnu/debug", ".build-test/debug", ".build/static/release"])
    func checkout(folder: String) {
        #expect(PackageTemplate.checkout(ofProgram: "\(packageDirectory)/\(folder)/raftd") == packageDirectory)
    }

    @Test("An installed program, and the daemon of another package, have no checkout")
    func noCheckout() {
        #expect(PackageTemplate.checkout(ofProgram: "/usr/bin/raftd") == nil)
        #expect(PackageTemplate.checkout(ofProgram: "\(packageDirectory)/mine/.build/debug/mine-daemon") == nil)
    }

    @Test("It rejects the name of a module of raftd, unless that is of another kind")
    func takenName() throws {
        let error = #expect(throws: DaemonError.self) {
            try PackageTemplate(.gateway, named: "etcd", package: packageDirectory, beside: RaftModule.raftd)
        }
        #expect(error?.description == "there already is a gateway module etcd: choose another name")
        _ = try PackageTemplate(.sink, named: "etcd", package: packageDirectory, beside: RaftModule.raftd)
    }

    @Test(
        "It rejects a name with which the package would not compile, or its daemon not start",
        arguments: [
            (PackageTemplate.Kind.machine, "state"), (.storage, "log"), (.sink, "trace"), (.sink, "auto"),
            (.sink, "level"),
        ])
    func reservedName(kind: PackageTemplate.Kind, name: String) {
        let error = #expect(throws: DaemonError.self) {
            try PackageTemplate(kind, named: name, package: packageDirectory)
        }
        #expect(error?.description.hasPrefix("“\(name)” is reserved") == true)
    }

    @Test(
        "It refuses invalid names, and a folder without a package, with a one-line error",
        arguments: [
            ("", "url"), ("Counter", "url"), ("word counter", "url"), ("word--counter", "url"), ("-a", "url"),
            ("7", "url"), ("../a", "url"), ("raft", "url"), ("swift-raft", "url"), ("counter", "/nowhere"),
            ("abcdefghijklmnopqrstuvwxy", "url"),
        ])
    func refusals(name: String, package: String) {
        let package = package == "url" ? PackageTemplate.address : package
        let error = #expect(throws: DaemonError.self) {
            try PackageTemplate(.machine, named: name, package: package)
        }
        #expect(error?.kind == .usage && error?.description.contains("\n") == false)
    }

    @Test(
        "The guides depend on the same versions of swift-raft as a new package",
        arguments: [
            "README.md", "Sources/RaftCore/Documentation.docc/Embedding.md", "Documentation.docc/AcrossHosts.md",
        ])
    func requirement(guide: String) throws {
        let text = String(decoding: try Data(contentsOf: URL(filePath: "\(packageDirectory)/\(guide)")), as: UTF8.self)
        #expect(text.contains(".package(url: \"\(PackageTemplate.address)\", \(PackageTemplate.requirement)"))
    }

    @Test("The manifest names swift-raft by its URL or its folder")
    func dependency() throws {
        func manifest(_ package: String) throws -> String {
            try #require(PackageTemplate(.machine, named: "counter", package: package).files.first).text
        }
        let traits = "traits: \(PackageTemplate.traits)"
        let remote = try manifest("https://example.org/forks/Swift-Raft.git")
        #expect(
            remote.contains(
                ".package(url: \"https://example.org/forks/Swift-Raft.git\", \(PackageTemplate.requirement), \(traits))"
            ))
        #expect(remote.contains("package: \"swift-raft\""))
        #expect(try manifest(packageDirectory).contains(".package(path: \"\(packageDirectory)\", \(traits))"))
    }
}
