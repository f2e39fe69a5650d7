import Foundation
import RaftProcesses

/// The program that measures etcd's Raft library, from `scripts/measure-etcd-raft.go`.
struct PeerProgram: Sendable {
    let path: String

    /// Runs the program once, with commands of 16 bytes.
    func run(callers: Int, threads: Int, duration: Double) async throws -> StandardTable.Sample {
        let directory = try WorkDirectory.make(isUsed: false)
        defer { directory.remove() }
        let file = directory.path + "/output"
        let process = try ChildProcess(
            [path, "-clients", "\(callers)", "-duration", "\(duration)s"], environment: ["GOMAXPROCS": "\(threads)"],
            output: file, errors: file)
        defer { process.kill() }
        // Waiting for the exit polls, which would take CPU time from the peer.
        try await Schedule(seconds: duration).waitForPlannedEnd()
        let code = try await process.waitForExit()
        let output = try Data(contentsOf: URL(filePath: file))
        guard code == 0, let sample = try? JSONDecoder().decode(StandardTable.Sample.self, from: output) else {
            throw BenchError("\(path) exited with \(code) and no result: \(String(decoding: output, as: UTF8.self))")
        }
        return sample
    }
}
