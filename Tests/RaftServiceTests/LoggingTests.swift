import RaftMemory
import RaftService
import Testing

@testable import RaftTracing

@Suite("The log of an embedded node", .timeLimit(.minutes(1)))
struct LoggingTests {
    private let notes = Notes()

    @Test("The standard tracer logs only warnings, until a service gives it the logger's level")
    func standard() async throws {
        let tracer = RaftTracer.standard(notes.logger)
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: tracer)
        tracer.warning(.handoverFailed, "a warning", fields: [])
        #expect(notes.all == ["a warning"])
        try await Running(RaftService(raft)).stop()
        #expect(notes.all.last == "node 1 has stopped" && tracer.level == .info)
        // An operator can ask for more than the logger's level.
        tracer.setLevel(.debug)
        tracer.debug(.clientConnected, "a detail", fields: [])
        #expect(notes.all.last == "a detail")
    }

    @Test("A tracer of the program keeps its level")
    func own() async throws {
        let tracer = RaftTracer(sink: SwiftLogSink(notes.logger), level: .error)
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: tracer)
        try await Running(RaftService(raft)).stop()
        #expect(notes.all.isEmpty)
    }
}
