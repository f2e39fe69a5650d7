import Dispatch
import Logging
import RaftMemory
import RaftService
import TestHelpers
import Testing

@testable import RaftTracing

@Suite("The log of an embedded node", .timeLimit(.minutes(1)))
struct LoggingTests {
    private let notes = Notes()

    @Test("The default tracer logs only warnings, until a service gives it the logger's level")
    func defaultTracer() async throws {
        let tracer = RaftTracer.default(notes.logger)
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: tracer)
        tracer.warning(.transferTimeout, "a warning", fields: [])
        await notes.expect(["a warning"])
        try await Running(RaftService(raft)).stop()
        #expect(await eventually { notes.all.last == "node 1 has stopped" })
        #expect(tracer.level == .info)
        // An operator can ask for more than the logger's level.
        tracer.setLevel(.debug)
        tracer.debug(.clientConnected, "a detail", fields: [])
        #expect(await eventually { notes.all.last == "a detail" })
    }

    @Test("A log handler that blocks does not block the default tracer, which drops events and reports that")
    func blockedHandler() async {
        let handler = Blocked(notes: notes)
        handler.gate.enter()
        let tracer = RaftTracer.default(Logger(label: "test") { _ in handler })
        for _ in 0..<4100 { tracer.warning(.transferTimeout, "a warning", fields: []) }
        #expect(tracer.droppedRecords == 4)
        handler.gate.leave()
        #expect(await eventually { notes.all.contains("4 trace records were dropped because swift-log was too slow") })
    }

    /// A handler that waits while its gate is entered, like one that writes to a full pipe.
    private struct Blocked: LogHandler {
        let notes: Notes
        let gate = DispatchGroup()
        var logLevel = Logger.Level.info
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            gate.wait()
            notes.add("\(event.message)")
        }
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
