import RaftCore
import RaftMembership
import RaftStorageLMDB
import RaftTracing
import RaftTransportUnix
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("A key-value store that is low on space", .timeLimit(.minutes(2)))
struct LowSpaceStoreTests {
    @Test("Only puts and grants are refused, the history shrinks, and puts return when a lease has ended (D15)", .slow)
    func lowOnMemory() async throws {
        let directory = try TemporaryDirectory()
        let database = KeyValueDatabase(
            StoreCheckpointer(
                at: directory.path + "/store", segmentBytes: 1 << 20, isSynchronous: false,
                memory: MemoryLimit { 300_000 }))
        let raft = try await Raft.start(
            database, as: 1, storage: .lmdb(at: directory.path + "/data"),
            transport: .unix(listeningOn: directory.socket()), tracer: .silent)
        try await raft.bootstrap([1: directory.socket()])
        _ = try await raft.waitForLeader()
        let store = KeyValueStore(raft)
        for _ in 0..<8 { try await store.put("large", [UInt8](repeating: 7, count: 1_000_000)) }
        try await store.put("small", "1")

        _ = try await store.propose(.grant(1, timeToLive: .seconds(3600)))
        _ = try await store.propose(.grant(2, timeToLive: .seconds(2)))
        let keys = (0..<4).map { [UInt8](repeating: $0, count: 30_000) }
        try await store.transaction(then: keys.map { .put(PutRequest(key: $0, value: [], lease: 1)) })
        try await raft.wait(for: RaftCondition("a lack of memory") { $0.isLowOnSpace })
        #expect(database.health.problems.count == 1)

        let nested = KeyValueTransaction(else: [.transaction(KeyValueTransaction(then: [.put("a", "1")]))])
        for command: KeyValueCommand in [
            .put(key: [1], value: []), .grant(3, timeToLive: .seconds(5)), .transaction(nested),
        ] {
            let error = await #expect(throws: KeyValueError.self) { try await store.propose(command) }
            #expect(error?.code == .storeFull)
        }
        try await store.transaction(then: [.delete(DeleteRequest(.key(Array("small".utf8))))])
        _ = try await store.propose(.keepAlive([1]))
        #expect(await eventually { (try? await store.status().historyBytes / 1_000_000) == 4 })

        // Leases still expire.
        #expect(await eventually(within: .seconds(60)) { database.withMachine { $0.state.leases.count } == 1 })

        _ = try await store.propose(.revoke(1))
        try await raft.wait(for: RaftCondition("the end of the lease") { !$0.isLowOnSpace })
        try await store.put("a", "1")
        #expect(try await store.get(prefix: "").items.map(\.value.count) == [1, 1_000_000])
        #expect(database.health.problems.isEmpty)
        await raft.shutdown()
    }
}
