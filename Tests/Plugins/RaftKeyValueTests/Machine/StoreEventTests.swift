import RaftCore
import RaftKeyValue
import RaftTesting
import RaftTracing
import Testing

@Suite("The events that the key-value store records for operators")
struct StoreEventTests {
    private let sink = MemorySink()

    private func makeCluster() -> TestCluster<KeyValueMachine> {
        var machine = KeyValueMachine()
        machine.useTracer(RaftTracer(sink: sink, level: .info))
        return TestCluster(machine)
    }

    private func values(of key: String, in event: String) -> [TraceValue] {
        sink.events.filter { $0.kind.name == event }.flatMap(\.fields).filter { $0.key == key }.map(\.value)
    }

    @Test("Leases that expire are named up to a limit, and the rest are counted; one that is revoked is neither")
    func leases() async throws {
        let cluster = makeCluster()
        for id: Int64 in 1...21 {
            _ = try await cluster.propose(.grant(LeaseID(rawValue: id), timeToLive: .seconds(10)))
        }
        _ = try await cluster.propose(.revoke(1))
        #expect(sink.events.isEmpty)
        cluster.advance(by: .seconds(11))
        let named = values(of: "raft.lease", in: "keyvalue.lease.expired")
        #expect(named.count == 16 && named.contains(.string("a")))
        #expect(values(of: "raft.count", in: "keyvalue.lease.expired").last == .int(4))
    }

    @Test("A compaction is reported once, with its revision and its reason")
    func compactions() async throws {
        let cluster = makeCluster()
        for value: UInt8 in 1...4 { _ = try await cluster.propose(.put(key: [1], value: [value])) }
        _ = try await cluster.propose(.compact(3))
        cluster.advance(by: .seconds(7200))
        _ = try await cluster.propose(.tick)
        #expect(values(of: "raft.revision", in: "keyvalue.history.compacted") == [.int(3), .int(5)])
        #expect(values(of: "raft.reason", in: "keyvalue.history.compacted") == [.string("request"), .string("limits")])
    }

    @Test("Writes that compact the history by its size are reported without a tick, but not each of them")
    func compactionsBySize() async throws {
        let cluster = makeCluster()
        _ = try await cluster.propose(.setLimits(KeyValueLimits(historyAge: .zero, historyBytes: 1)))
        for value: UInt8 in 1...8 { _ = try await cluster.propose(.put(key: [1], value: [value])) }
        #expect(values(of: "raft.reason", in: "keyvalue.history.compacted") == [.string("limits")])
        cluster.advance(by: .seconds(11))
        _ = try await cluster.propose(.put(key: [1], value: [9]))
        #expect(values(of: "raft.reason", in: "keyvalue.history.compacted").count == 2)
    }
}
