import RaftClient
import RaftCore
import RaftFiles
import RaftMembership
import RaftProcesses
import TestHelpers
import Testing

extension RealProcesses {
    @Suite("Compaction by real processes", .slow)
    struct SnapshotTests {
        @Test("raftctl takes snapshots and compacts logs, on the leader and on a given node")
        func byHand() async throws {
            let cluster = try await ProcessCluster.started()
            let leader = try await cluster.leader()
            let client = try cluster.client()
            for number in 0..<50 { _ = try await client.put("key-\(number)", "value") }
            let taken = try await cluster.raftctl(["snapshot"])
            #expect(taken.code == 0 && taken.output.contains("the log begins after entry 0"), "\(taken.error)")
            let other = leader % 3 + 1
            let written = try await client.put("key-0", "value")
            // A node can remove only entries that it has applied.
            try await cluster.wait(for: other, "has applied it") { $0.appliedIndex >= written }
            let compacted = try await cluster.raftctl(["--no-follow", "compact-log", "--output", "json"], at: [other])
            #expect(compacted.code == 0 && compacted.output.contains("purgedIndex"), "\(compacted.error)")
            let status = try await cluster.wait(for: other)
            #expect(status.purgedIndex > 40 && status.snapshotIndex == status.purgedIndex)
            #expect(try await cluster.wait(for: leader).purgedIndex == 0)
            cluster.kill(other)
            let inspected = try await Ran.program("raftd", ["inspect", cluster.path("\(other)")])
            #expect(inspected.code == 0 && inspected.output.contains("snapshot"), "\(inspected.output)")
            try cluster.start(other)
            try await cluster.wait(for: other, toCatchUpWith: leader)
        }

        @Test("inspect finds corruption in a state on disk, or says that it has not read it")
        func inspectState() async throws {
            let cluster = try await ProcessCluster.started()
            let leader = try await cluster.leader()
            _ = try await cluster.client().put("key", "value")
            #expect(try await cluster.raftctl(["--no-follow", "snapshot"], at: [leader]).code == 0)
            cluster.kill(leader)
            let inspect = ["inspect", "--config", cluster.path("\(leader).yaml")]
            #expect(try await Ran.program("raftd", inspect).output.contains("the state on disk was not read"))
            #expect(try await Ran.program("raftd", inspect + ["--state"]).code == 0)
            try File.remove(cluster.path("\(leader)/keyvalue/segment-1"))
            let corrupt = try await Ran.program("raftd", inspect + ["--state"])
            #expect(corrupt.code == 1 && corrupt.output.contains("segment-1: the file is missing"))
        }
    }
}
