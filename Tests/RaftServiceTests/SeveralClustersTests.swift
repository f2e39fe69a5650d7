import RaftCore
import RaftMemory
import RaftService
import RaftTracing
import Testing

@Suite("Nodes of several clusters in one process, with the same id", .timeLimit(.minutes(1)))
struct SeveralClustersTests {
    private struct Total: StateMachine, Codable {
        var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) -> Int {
            total += amount
            return total
        }
    }

    private func start(_ cluster: String, tracer: RaftTracer = .silent) async throws -> Raft<Total> {
        try await Raft.start(
            Total(), as: 1, cluster: cluster, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            tracer: tracer)
    }

    @Test("Each event has the name of its cluster, also if the nodes share a tracer")
    func events() async throws {
        let sink = MemorySink()
        let tracer = RaftTracer(sink: sink, level: .debug)
        for cluster in ["a", "b"] {
            let earlier = sink.events.count
            let raft = try await start(cluster, tracer: tracer)
            try await raft.bootstrap([1: "memory:1"])
            _ = try await raft.propose(1)
            await raft.shutdown()
            let events = sink.events.dropFirst(earlier)
            #expect(!events.isEmpty)
            #expect(events.filter { !$0.fields.contains(.cluster(cluster)) }.map(\.message) == [])
        }
    }
}
