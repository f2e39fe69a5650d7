import RaftCore
import RaftMemory
import RaftTracing
import Testing

@testable import CoreTestHelpers

@Suite("A state machine with the tracer of its node", .timeLimit(.minutes(1)))
struct TracedStateMachineTests {
    private struct Adder: TracedStateMachine, Codable {
        private enum CodingKeys: CodingKey { case total }

        static let added = EventKind("test.amount.added", id: "", level: .info, "An amount was added.")

        var total = 0
        var tracer = RaftTracer.silent

        mutating func useTracer(_ tracer: RaftTracer) { self.tracer = tracer }

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            try tracer.withSpan("test.check") { if amount < 0 { throw CommandRefused("a secret") } }
            tracer.info(Self.added, "\(amount)")
            total += amount
            return total
        }
    }

    private let sink = MemorySink()
    private let exporter = MemorySpanExporter()
    private let storage = MemoryStorage()

    private func start(oneIn: Int = 0) async throws -> Raft<Adder> {
        let raft = try await Raft.start(
            Adder(), as: 1, storage: StorageProvider { [storage] _ in storage },
            transport: .memory("1", on: MemoryNetwork()),
            tracer: RaftTracer(sink: sink, level: .info, spans: SpanRecorder(exporter: exporter, oneIn: oneIn)))
        try await raft.bootstrap([1: "memory:1"])
        try await raft.wait(for: .role(.leader))
        return raft
    }

    @Test("A restart does not repeat its events, and it has the tracer again after a restore")
    func events() async throws {
        let first = try await start()
        _ = try await first.propose(1)
        try await first.compact()
        _ = try await first.propose(2)
        await first.shutdown()
        let second = try await start()
        #expect(try await second.propose(3) == 6)
        await second.shutdown()
        #expect(sink.events(of: Adder.added).map(\.message) == ["1", "2", "3"])
        #expect(!exporter.spans.contains { $0.name == "test.check" })
    }

    @Test("Its spans are children of the proposal, and no span quotes a refusal")
    func spans() async throws {
        let raft = try await start(oneIn: 1)
        for amount in [1, -1] { _ = try? await raft.propose(amount) }
        await raft.shutdown()
        let own = exporter.spans.filter { $0.name == "test.check" }
        let proposals = exporter.spans.filter { $0.name == "raft.propose" }
        #expect(own.compactMap(\.parent) == proposals.map(\.context.span))
        #expect(own.map(\.failure) == [nil, "CommandRefused"])
        #expect(proposals.map(\.failure) == [nil, "the request was refused"])
    }
}
