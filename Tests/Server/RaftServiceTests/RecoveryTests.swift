import Glibc
import RaftService
import TestHelpers
import Testing

@Suite("A new cluster from an embedded node", .timeLimit(.minutes(1)))
struct RecoveryTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func recovery(of id: NodeID) -> RaftRecovery {
        RaftRecovery(Tally(), as: id, storage: .lmdb(at: "\(directory.path)/\(id)"))
    }

    @Test("One survivor goes on with its data once its cluster is confirmed, and others join it (Q1)", .slow)
    func lostQuorum() async throws {
        let nodes = try await Embedded.cluster(in: directory)
        #expect(try await nodes[1].raft.propose(7) == 7)
        let status = await nodes[1].raft.status()
        let old = "\(try #require(status.cluster))"
        let recovery = recovery(of: status.node)
        #expect(#expect(throws: StorageError.self) { try recovery.recover(confirming: old) }?.code == .locked)
        for node in nodes { await node.raft.shutdown() }
        for node in nodes { _ = await node.running.task.result }

        let preview = #expect(throws: RaftError.self) { try recovery.recover(confirming: nil) }
        #expect(preview?.message.contains("entry \(status.lastIndex) of term") == true)
        #expect(preview?.message.hasSuffix(old) == true)
        let new = try recovery.recover(confirming: old)
        #expect(throws: RaftError.self) { try recovery.recover(confirming: old) }

        // The program names the first members as always.
        let survivor = try await Embedded(status.node, of: [1, 2, 3], in: directory)
        #expect(try await survivor.raft.wait(for: .role(.leader)).cluster == new)
        #expect(try await survivor.raft.propose(1) == 8)

        // Another node joins without its data and its mark, although it too names the first members.
        let id = await nodes[2].raft.status().node
        for name in ["\(id)", "\(id).mark"] {
            #expect(rename("\(directory.path)/\(name)", "\(directory.path)/old-\(name)") == 0)
        }
        let other = try await Embedded(id, of: [1, 2, 3], in: directory)
        try await survivor.raft.change([.add(id, addresses: [directory.socket("\(id)")])])
        #expect(try await other.raft.query("total") == 8)
        for node in [survivor, other] { await node.raft.shutdown() }
    }

    @Test(
        "A backup begins a new cluster of the same state machine, in place of lost data only if that is accepted (Q1)")
    func backup() async throws {
        let node = try await Embedded(1, of: [1], in: directory)
        try await node.raft.wait(for: .role(.leader))
        #expect(try await node.raft.propose(4) == 4)
        let file = directory.path + "/backup"
        try await raftctl("backup", file, at: node)
        try await node.running.stop()
        #expect(rename(directory.path + "/1", directory.path + "/lost") == 0)

        var recovery = recovery(of: 1)
        recovery.addresses = ["tcp:0.0.0.0:7000"]
        #expect(#expect(throws: RaftError.self) { try recovery.restore(from: file) }?.code == .configuration)
        recovery.addresses = [directory.socket("1")]
        let amnesia = #expect(throws: StorageError.self) { try recovery.restore(from: file) }
        #expect(amnesia?.message.hasSuffix("accept the risk .amnesia") == true)
        recovery.acceptedRisks = [.amnesia]
        var other = RaftRecovery(StoredList(), as: 1, storage: .lmdb(at: "\(directory.path)/1"))
        other.addresses = recovery.addresses
        other.acceptedRisks = recovery.acceptedRisks
        #expect(#expect(throws: StorageError.self) { try other.restore(from: file) }?.code == .foreign)
        try recovery.restore(from: file)

        let restored = try await Embedded(1, of: [1], in: directory)
        try await restored.raft.wait(for: .role(.leader))
        #expect(try await restored.raft.query("total") == 4)
        try await restored.running.stop()
    }
}
