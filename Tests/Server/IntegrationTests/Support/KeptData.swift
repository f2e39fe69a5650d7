import Foundation
import RaftCore
import RaftProcesses
import TestHelpers
import Testing

/// A copy of the files that `scripts/keep-formats.py` has written for a release, and a node for them.
struct KeptData {
    /// The files from which a node can get its state.
    enum Source: String, CaseIterable { case directory, backup, archive }

    static let folder = packageDirectory + "/Tests/Server/IntegrationTests/Kept"
    static let releases = ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()

    let cluster: ProcessCluster
    private let module: String
    private let program: String

    /// Unpacks the files of one source.
    /// - Parameter name: A name in the script's table `KEPT`.
    init(_ name: String, _ source: Source = .directory, of release: String = "0.1.0") async throws {
        module = ["storage-sqlite": "keyvalue", "sql-limits": "sql", "sql-counters": "sql"][name] ?? name
        program = ["second": "StockDaemon", "raffle": "KeptDaemon", "ledger": "KeptDaemon"][name] ?? "raftd"
        let storage = name == "storage-sqlite" ? "sqlite" : "lmdb"
        cluster = try ProcessCluster.make(size: 1, program: program, storages: [storage])
        cluster.set(["machine.module": module, "bootstrap": "false"])
        let tar = try ChildProcess(
            ["/bin/tar", "-xzf", "\(Self.folder)/\(release)/\(name).tar.gz", "-C", cluster.directory]
                + (source == .directory ? ["1", "1.mark"] : [source.rawValue]))
        let code = try await tar.waitForExit()
        try #require(code == 0)
    }

    /// Runs a command of the daemon with the node's settings.
    func run(_ command: String, _ file: String? = nil) async throws -> Ran {
        let settings = ["--config", cluster.path("1.yaml"), "--set", "machine.module=\(module)"]
        return try await Ran.program(program, [command] + settings + (file.map { [cluster.path($0)] } ?? []))
    }

    /// Starts the node, and waits until it has applied its log or has halted.
    @discardableResult
    func start(from source: Source = .directory) async throws -> RaftStatus {
        if source != .directory {
            let restored = try await run("restore", source.rawValue)
            try #require(restored.code == 0, "\(restored.error)")
        }
        try cluster.start(1)
        return try await cluster.wait(for: 1, "has applied its log") {
            $0.halt != nil || $0.role == .leader && $0.appliedIndex == $0.lastIndex
        }
    }

    /// Returns all that `raftctl` prints.
    func ask(_ arguments: String...) async throws -> String {
        let ran = try await cluster.raftctl(arguments)
        return (ran.output + ran.error).trimmingCharacters(in: .newlines)
    }

    // MARK: Files

    private func names() throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: cluster.directory).sorted()
    }

    /// Returns the last file whose path contains `part`.
    func file(_ part: String) throws -> String {
        let name = try names().last { $0.contains(part) }
        return try #require(name, "no file has \(part) in its path")
    }

    /// Returns the first 256 KiB of a file. The log's files have only zeros after them.
    func read(_ name: String) throws -> Data {
        let file = try FileHandle(forReadingFrom: URL(filePath: cluster.path(name)))
        defer { try? file.close() }
        return try file.read(upToCount: 256 << 10) ?? Data()
    }

    func change(_ name: String, _ body: (inout Data) throws -> Void) throws {
        var bytes = try read(name)
        try body(&bytes)
        let file = try FileHandle(forWritingTo: URL(filePath: cluster.path(name)))
        try file.write(contentsOf: bytes)
        try file.close()
    }

    /// Returns the contents of all files but the locks, which have the id of a process.
    func files() throws -> [String: Data] {
        var files: [String: Data] = [:]
        for name in try names() where !name.hasSuffix("LOCK") { files[name] = try? read(name) }
        return files
    }
}
