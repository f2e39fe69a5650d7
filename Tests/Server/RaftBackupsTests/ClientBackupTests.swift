import ArgumentParser
import FoundationEssentials
import Glibc
import NIOPosix
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import TestHelpers
import Testing

@testable import RaftBackups
@testable import ClientTestHelpers
@testable import RaftClient
@testable import raftctl

@Suite("A client makes a backup of a node", .timeLimit(.minutes(1)))
struct ClientBackupTests {
    private func withServer(
        _ limits: ClientLimits = ClientLimits(), _ body: (RaftClient, String) async throws -> Void
    ) async throws {
        let server = ClientServer(
            service: FakeService(echo: true), eventLoop: MultiThreadedEventLoopGroup.singleton.next(), tracer: .silent,
            limits: limits)
        let bound = try await server.start(listening: [try FakeNode.freeAddress()])
        let client = RaftClient(endpoints: bound, timeout: .seconds(10))
        let directory = try TemporaryDirectory()
        let path = directory.path + "/backup"
        try await body(client, path)
        await client.close()
        await server.shutdown()
    }

    @Test("The file has the node's snapshot, which is requested a few chunks at a time (Q1)")
    func whole() async throws {
        try await withServer { client, path in
            let (header, size) = try await client.backup(to: try BackupFileWriter(to: path), taken: 5)
            #expect(header.snapshot == Samples.backup.snapshot && header.machine == "keyvalue" && header.taken == 5)
            let reader = try BackupFileReader(path)
            try reader.verify()
            #expect(reader.header == header && reader.fileBytes == size)
            #expect(try reader.read(at: 0, count: 600_000) == Samples.backupBody)
        }
    }

    @Test("A client's backup writes the same file as that of a node (Q1)")
    func publicBackup() async throws {
        try await withServer { client, path in
            var bytes = Data()
            let backup = try await client.backup()
            try await backup.write { bytes += $0 }
            try bytes.write(to: URL(filePath: path))
            let reader = try BackupFileReader(path)
            try reader.verify()
            #expect(reader.header.snapshot == Samples.backup.snapshot && reader.fileBytes == backup.fileSize)
        }
    }

    @Test(
        "All chunks are requested from the node that took the snapshot, even if it does not lead (Q1)",
        arguments: [false, true])
    func oneNode(stale: Bool) async throws {
        let leader = try await FakeNode.start { request, _ in
            if case .propose = request.kind { .ok() } else { .error(.snapshotFailed) }
        }
        let hint = LeaderHint(id: 2, clientAddresses: ["\(leader.address)"])
        let node = try await FakeNode.start { request, _ in
            switch request.kind {
            case .propose: .error(.notLeader, leader: hint)
            case .call: .answer(.reply(Samples.backup))
            case .backupChunk(_, let offset, let count):
                .answer(ClientResponse(.bytes(Array(Samples.backupBody[Int(offset)...].prefix(Int(count))))))
            default: .silence
            }
        }
        let client = RaftClient(endpoints: [node.address], timeout: .seconds(10))
        // After this write, the client knows the leader.
        if stale { _ = try await client.propose([1]) }
        let offer = try await client.beginBackup(stale: stale)
        if !stale { _ = try await client.propose([1]) }
        #expect(
            try await client.backupChunk(of: offer.id, at: 5, count: 10) == Array(Samples.backupBody[5..<15]))
        await client.close()
    }

    @Test("A chunk is requested again if the node ends the connection, as it does for a new certificate (Q1)")
    func reconnection() async throws {
        let node = try await FakeNode.start { _, earlier in
            [.answer(.reply(Samples.backup)), .goodbye, .answer(ClientResponse(.bytes([7])))][earlier]
        }
        let client = RaftClient(endpoints: [node.address], timeout: .seconds(10))
        let offer = try await client.beginBackup(stale: false)
        #expect(try await client.backupChunk(of: offer.id, at: 0, count: 1) == [7])
        await client.close()
    }

    @Test("If the node stops during the backup, raftctl starts again with another node (Q1)", arguments: [true, false])
    func goneAway(hasOffered: Bool) async throws {
        let first = try await FakeNode.start { request, number in
            guard hasOffered else { return number == 0 ? .hangUp : .goodbye }
            return if case .call = request.kind { .answer(.reply(Samples.backup)) } else { .goodbye }
        }
        let second = try await FakeNode.start { request, _ in
            switch request.kind {
            case .call: .answer(.reply(Samples.backup))
            case .backupChunk(_, let offset, let count):
                .answer(ClientResponse(.bytes(Array(Samples.backupBody[Int(offset)...].prefix(Int(count))))))
            default: .silence
            }
        }
        let directory = try TemporaryDirectory()
        let path = directory.path + "/backup"
        let command = try #require(
            try Raftctl.parseAsRoot(
                ["backup", path, "--endpoint", "\(first.address)", "--endpoint", "\(second.address)"]) as? BackupCommand
        )
        try await command.run()
        try BackupFileReader(path).verify()
    }

    @Test("A chunk that is refused as overloaded is requested again (Q1)")
    func overloaded() async throws {
        var limits = ClientLimits()
        limits.maximumUnreadBytes = 1
        try await withServer(limits) { client, path in
            _ = try await client.backup(to: try BackupFileWriter(to: path), taken: 5)
            try BackupFileReader(path).verify()
        }
    }

    @Test("If no snapshot can be taken, no file is left behind (Q1)")
    func refused() async throws {
        try await withServer { client, path in
            let error = await #expect(throws: RaftError.self) {
                try await client.backup(to: try BackupFileWriter(to: path), stale: true, taken: 5)
            }
            #expect(error?.code == .snapshotFailed)
            #expect(access(path, F_OK) != 0 && access("\(path).\(getpid()).partial", F_OK) != 0)
        }
    }
}
