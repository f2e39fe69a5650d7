import CoreMetrics
import MetricsTestKit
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

    @Test("Each series in swift-metrics has the name of its cluster, and no dimension twice")
    func series() async throws {
        let backend = TestMetrics()
        let proposals = ["a": 1, "b": 2]
        for (cluster, count) in proposals {
            let raft = try await start(cluster)
            try await raft.bootstrap([1: "memory:1"])
            for _ in 1...count { _ = try await raft.propose(1) }
            await RaftMetricsExporter(raft, factory: backend).export()
            await raft.shutdown()
        }
        for (cluster, count) in proposals {
            let counter = try backend.expectCounter(
                "raft_proposals_accepted_total", [("cluster", cluster), ("node", "1")])
            #expect(counter.totalValue == Int64(count))
        }
        for dimensions in backend.counters.map(\.dimensions) + backend.recorders.map(\.dimensions) {
            #expect(dimensions.count { $0.0 == "cluster" } == 1, "\(dimensions)")
            #expect(dimensions.count { $0.0 == "node" } == 1, "\(dimensions)")
        }
    }
}
