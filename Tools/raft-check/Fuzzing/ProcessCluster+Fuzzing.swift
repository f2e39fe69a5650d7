import Foundation
import RaftProcesses

extension ProcessCluster {
    /// The resources of a process.
    struct Usage {
        /// The memory in bytes, without mapped files.
        var memory = 0
        /// The open descriptors, without the one that each segment of the store needs.
        var descriptors = 0
    }

    /// Starts the nodes with a socket for each protocol.
    func startForFuzzing() throws {
        // Long election timeouts prevent elections on a busy host.
        set(["raft.election": "1s..2s", "raft.diskStall": "20s", "tracing.sink": "stderr", "tracing.level": "notice"])
        for id in ids { set(["metrics.listen": address("\(id).metrics")], of: [id]) }
        try startAll()
    }

    /// Returns the path of the socket at which a node speaks a protocol.
    func socket(of id: Int, _ attackedProtocol: FuzzedProtocol) -> String {
        path(attackedProtocol == .peer ? "\(id).sock" : "\(id).\(attackedProtocol.rawValue).sock")
    }

    /// Returns the resources of each node. Throws if a node has exited.
    func usage() throws -> [Usage] {
        try ids.map { id in
            let process = try process(id).id
            let memory = ChildProcess.memory("RssAnon", of: process)
            let descriptors = try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(process)/fd").count {
                let path = try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/\(process)/fd/\($0)")
                return path?.contains("/segment-") != true || path?.hasSuffix("(deleted)") == true
            }
            try requireRunning(id)
            return Usage(memory: memory ?? 0, descriptors: descriptors ?? 0)
        }
    }
}
