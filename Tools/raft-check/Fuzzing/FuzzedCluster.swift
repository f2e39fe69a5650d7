import Foundation
import RaftClient
import RaftCore

/// A cluster of three raftd processes with Unix sockets and a temporary folder.
final class FuzzedCluster: @unchecked Sendable {
    // `@unchecked` is correct here: nothing changes after `init`, and only the ids of the processes are read.

    /// The resources of a process.
    struct Usage {
        /// The memory in bytes, without mapped files.
        var memory = 0
        var descriptors = 0
    }

    static let ids = [1, 2, 3]
    let folder: URL
    private var processes: [Process] = []

    /// Starts the processes.
    ///
    /// - Parameter binaries: The folder of raftd.
    init(binaries: URL) throws {
        let program = binaries.appendingPathComponent("raftd")
        guard FileManager.default.isExecutableFile(atPath: program.path) else {
            throw FuzzFailure("\(program.path) does not exist: build it, or set its directory with --binaries")
        }
        // The name is short, because the path of a socket is limited to 107 bytes.
        folder = FileManager.default.temporaryDirectory.appendingPathComponent(
            "raft-fuzz-" + String(UInt32.random(in: 0 ... .max), radix: 36))
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        do {
            for id in Self.ids { try start(id, program) }
        } catch {
            stop()
            throw error
        }
    }

    private func start(_ id: Int, _ program: URL) throws {
        let members = Self.ids.map { "\"\($0)=unix:\(socket(of: $0, .peer))\"" }.joined(separator: ", ")
        // Long election timeouts prevent elections on a busy machine.
        let configuration = """
            cluster: fuzz
            node: { id: \(id), data: \(folder.path)/\(id) }
            storage: { module: lmdb }
            transport: { module: unix, listen: ["unix:\(socket(of: id, .peer))"] }
            clients: { listen: ["unix:\(socket(of: id, .client))"] }
            metrics: { listen: ["unix:\(socket(of: id, .metrics))"] }
            machine: { module: keyvalue }
            members: [\(members)]
            bootstrap: true
            raft: { election: 1s..2s, diskStall: 20s }
            tracing: { sink: stderr, level: notice }
            """
        let file = folder.appendingPathComponent("\(id).yaml")
        try configuration.write(to: file, atomically: true, encoding: .utf8)
        let log = folder.appendingPathComponent("\(id).log")
        try Data().write(to: log)
        let process = Process()
        process.executableURL = program
        process.arguments = ["run", "--config", file.path]
        process.standardInput = FileHandle.nullDevice
        process.standardOutput = FileHandle.nullDevice
        process.standardError = try FileHandle(forWritingTo: log)
        try process.run()
        processes.append(process)
    }

    func socket(of id: Int, _ attackedProtocol: FuzzedProtocol) -> String {
        "\(folder.path)/\(id).\(attackedProtocol.rawValue).sock"
    }

    /// Returns a client of these nodes, or of all nodes.
    func client(_ ids: [Int] = FuzzedCluster.ids) throws -> RaftClient {
        RaftClient(
            endpoints: try ids.map { try RaftAddress("unix:\(socket(of: $0, .client))") }, timeout: .seconds(5),
            followsLeader: ids.count > 1)
    }

    /// Returns the resources of each node.
    ///
    /// - Throws: `FuzzFailure` if a node has ended.
    func usage() throws -> [Usage] {
        try processes.enumerated().map { number, process in
            let directory = "/proc/\(process.processIdentifier)"
            // A process that has ended has no line for its memory.
            guard let status = try? String(contentsOfFile: "\(directory)/status", encoding: .utf8),
                let line = status.split(separator: "\n").first(where: { $0.hasPrefix("RssAnon:") }),
                let kibibytes = line.split(whereSeparator: \.isWhitespace).dropFirst().first.flatMap({ Int($0) }),
                let descriptors = try? FileManager.default.contentsOfDirectory(atPath: "\(directory)/fd").count
            else { throw FuzzFailure("node \(number + 1) has ended; its last output: \(lastLines(of: number + 1))") }
            return Usage(memory: kibibytes << 10, descriptors: descriptors)
        }
    }

    private func lastLines(of id: Int) -> String {
        let log = (try? String(contentsOf: folder.appendingPathComponent("\(id).log"), encoding: .utf8)) ?? ""
        return log.split(separator: "\n").suffix(5).joined(separator: "\n")
    }

    /// Kills the processes. The folder is not removed.
    func stop() {
        for process in processes where process.isRunning { kill(process.processIdentifier, SIGKILL) }
    }
}
