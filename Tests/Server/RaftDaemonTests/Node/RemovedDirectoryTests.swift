import FoundationEssentials
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@Suite("Removing the data directory of a running node", .timeLimit(.minutes(1)))
struct RemovedDirectoryTests {
    @Test(
        "The node stops with that reason, instead of acknowledging writes that would be lost (D1)", .slow,
        arguments: [false, true])
    func removed(isReplaced: Bool) async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try load(
                """
                cluster: test
                node: { id: 1, data: \(directory)/data }
                members: ["1=unix:\(directory)/1.sock"]
                raft: { bootstrapDelay: 0s }
                """)
            let node = try await DaemonNode.start(
                configuration: configuration, registry: try builtins(), tracer: .silent)
            try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            let files = FileManager.default
            try files.moveItem(atPath: "\(directory)/data", toPath: "\(directory)/other")
            if isReplaced { try files.copyItem(atPath: "\(directory)/other", toPath: "\(directory)/data") }
            let status = try await node.raft.wait(
                for: RaftCondition("the node to stop itself") { $0.failure != nil })
            let message = status.failure ?? ""
            #expect(message.contains("\(directory)/data was removed or replaced"), "\(message)")
            await node.shutdown()
        }
    }
}
