import RaftCore
import RaftKeyValue
import RaftMembership
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftBackups
@testable import RaftClient
@testable import RaftDaemon
@testable import RaftService

@Suite("A node gives backups", .timeLimit(.minutes(1)))
struct NodeBackupTests {
    /// Runs `body` with a cluster of one node that has some keys, and with a client.
    /// - Parameter isFormed: If false, the node has neither a cluster nor keys.
    private func withNode(
        isFormed: Bool = true, _ body: (DaemonNode, RaftClient, String) async throws -> Void
    ) async throws {
        let temporary = try TemporaryDirectory()
        let directory = temporary.path
        let registry = try ModuleRegistry(modules: [.machine("keyvalue") { _ in KeyValueMachine() }])
        let configuration = try NodeSettings(
            yaml: """
                cluster: test
                node: { id: 1, data: \(directory)/data }
                clients: { listen: ["unix:\(directory)/c"] }
                members: ["1=unix:\(directory)/s"]
                raft: { bootstrapDelay: 0s, logRetained: 0, healthLimit: 24h }  # no pulse between two backups
                """, path: "node.yaml", registry: registry)
        let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
        if isFormed { try await node.raft.bootstrap([1: "unix:\(directory)/s"]) }
        let client = RaftClient(endpoints: [try RaftAddress("unix:\(directory)/c")], timeout: .seconds(20))
        if isFormed { try await put(client, 0) }
        try await body(node, client, directory)
        await client.close()
        await node.shutdown()
    }

    private func put(_ client: RaftClient, _ number: UInt8) async throws {
        _ = try await client.propose(try KeyValueCommand.put(key: [number, 1], value: [number]).encoded())
    }

    private func code(_ body: () async throws(RaftError) -> some Sendable) async -> RaftError.Code? {
        do {
            _ = try await body()
            return nil
        } catch {
            return error.code
        }
    }

    @Test("A node that has never caught up gives no stale backup (R8)")
    func notCaughtUp() async throws {
        try await withNode(isFormed: false) { _, _, directory in
            let address = try RaftAddress("unix:\(directory)/c")
            let client = RaftClient(endpoints: [address], timeout: .seconds(20), followsLeader: false)
            let error = await #expect(throws: RaftError.self) { try await client.beginBackup(stale: true) }
            #expect(error?.code == .tooStale)
            await client.close()
        }
    }

    @Test("A backup has every write acknowledged before it, and stays readable after newer snapshots (Q1)", .slow)
    func staysReadable() async throws {
        try await withNode { node, client, directory in
            let offer = try await client.beginBackup()
            #expect(offer.clusterName == "test" && offer.machine == "keyvalue" && offer.id.node == 1)
            #expect(offer.snapshot.cluster == (await node.raft.status()).cluster)
            for number in 1...3 as ClosedRange<UInt8> {
                try await put(client, number)
                _ = try await client.compact()
            }
            // A storage with a write-ahead log removes an old snapshot a little later.
            let isRemoved = await eventually { (try? node.raft.openBody(of: offer.snapshot.id)) == nil }
            #expect(isRemoved)
            let part = try await client.backupChunk(of: offer.id, at: 5, count: 3)
            let body = try await client.backupChunk(of: offer.id, at: 0, count: 1 << 20)
            #expect(UInt64(body.count) == offer.snapshot.size)
            #expect(BackupFile.checksum(body) == offer.snapshot.checksum)
            #expect(part == Array(body[5..<8]))

            // There are no new writes, so the snapshot is the same.
            let newest = try await client.beginBackup(stale: true)
            #expect(try await client.beginBackup().snapshot == newest.snapshot)
            #expect(newest.snapshot.last.index > offer.snapshot.last.index)

            let path = directory + "/backup"
            _ = try await client.backup(to: try BackupFileWriter(to: path), taken: 1)
            var machine = KeyValueMachine()
            let reader = try BackupFileReader(path)
            try SnapshotBody.read(reader.header.snapshot, from: reader, isCancelled: { false }) {
                try machine.restore(from: $0)
            }
            #expect(try machine.items.map(\.key) == [[0, 1], [1, 1], [2, 1], [3, 1]])
        }
    }

    @Test(
        "The number of backups in progress is limited, and an abandoned one is replaced by the next (Q1)",
        arguments: [false, true])
    func bounded(areAbandoned: Bool) async throws {
        try await withNode { node, _, _ in
            let backups = OfferedBackups(raft: node.raft, shortTimeout: areAbandoned ? 0 : 60_000_000_000)
            for number in 1...5 {
                let found = await code { () async throws(RaftError) in try await backups.offer(of: "") }
                #expect(found == (number < 5 || areAbandoned ? nil : .overloaded))
            }
            #expect(backups.count == 4)
        }
    }

    @Test("A backup whose chunks were requested again is not replaced before its end is read (Q1)")
    func repeatedChunks() async throws {
        try await withNode { node, _, _ in
            let backups = OfferedBackups(raft: node.raft, shortTimeout: 60_000_000_000)
            let offer = try await backups.offer(of: "")
            for _ in 1...3 { _ = try await backups.offer(of: "") }
            for _ in 1...2 { _ = try await backups.read(offer.id, at: 0, count: Int(offer.snapshot.size) - 1) }
            #expect(await code { () async throws(RaftError) in try await backups.offer(of: "") } == .overloaded)
            _ = try await backups.read(offer.id, at: offer.snapshot.size - 1, count: 1)
            #expect(await code { () async throws(RaftError) in try await backups.offer(of: "") } == nil)
        }
    }

    @Test("A request for an impossible part of a backup is refused (Q1)")
    func impossibleParts() async throws {
        try await withNode { _, client, _ in
            let offer = try await client.beginBackup()
            for (offset, count) in [(offer.snapshot.size, 1), (0, 0), (0, (1 << 20) + 1)] as [(UInt64, Int)] {
                let found = await code { () async throws(RaftError) in
                    try await client.backupChunk(of: offer.id, at: offset, count: count)
                }
                #expect(found == .refused)
            }
        }
    }

    @Test("An abandoned backup is closed, and its client is told to begin again (Q1)")
    func letGo() async throws {
        try await withNode { node, _, _ in
            let backups = OfferedBackups(raft: node.raft, idleTimeout: 1)
            let offer = try await backups.offer(of: "")
            while backups.count > 0 { await Task.yield() }
            let found = await code { () async throws(RaftError) in try await backups.read(offer.id, at: 0, count: 4) }
            #expect(found == .snapshotFailed)
        }
    }

    @Test("A command with too long a list is refused before it is proposed (C9)")
    func tooManyEntries() async throws {
        try await withNode { node, client, _ in
            let entries = Array(repeating: LeaseID(rawValue: 1), count: KeyValueLimits.batchCount)
            var command = try KeyValueCommand.keepAlive(entries).encoded()
            // One entry more than the limit, as a faulty client could send it.
            let count = UInt32(entries.count + 1)
            command.replaceSubrange(2..<6, with: (0..<4).map { UInt8(truncatingIfNeeded: count >> ($0 * 8)) })
            command += command.suffix(8)
            let last = await node.raft.status().lastIndex
            let error = await #expect(throws: RaftError.self) { try await client.propose(command) }
            #expect(error?.code == .refused && error?.outcome == .rejected, "\(error as Any)")
            #expect(await node.raft.status().lastIndex == last)
        }
    }
}
