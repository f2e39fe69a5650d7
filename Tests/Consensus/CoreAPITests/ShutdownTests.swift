import Glibc
import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Shutting down", .timeLimit(.minutes(1)))
struct ShutdownTests {
    /// A transport whose shutdown lasts until the test ends it.
    private final class SlowTransport: Transport {
        private let calls = Atomic<Int>(0)
        private let beginning = AsyncStream.makeStream(of: Void.self)
        private let end = AsyncStream.makeStream(of: Void.self)

        /// The number of calls of `shutdown`.
        var shutdowns: Int { calls.load(ordering: .relaxed) }

        func start(identity: NodeIdentity, receiver: any TransportReceiver) async throws {}
        func updateIdentity(_ identity: NodeIdentity) {}
        func updatePeers(_ peers: [Peer]) {}
        func send(_ envelope: Envelope) {}
        func flush() {}

        func shutdown() async {
            calls.wrappingAdd(1, ordering: .relaxed)
            beginning.continuation.finish()
            for await _ in end.stream {}
        }

        func waitForShutdown() async { for await _ in beginning.stream {} }
        func endShutdown() { end.continuation.finish() }
    }

    /// A sink that writes its events only when it is flushed, to a slow disk.
    private final class SlowSink: TraceSink {
        private let events = Mutex<(queued: [EventKind], written: [EventKind])>(([], []))

        var written: [EventKind] { events.withLock { $0.written } }

        func record(_ event: TraceEvent) { events.withLock { $0.queued.append(event.kind) } }

        func flush() {
            usleep(50_000)
            events.withLock { $0.written = $0.queued }
        }
    }

    @Test("The end of a node is reported after its last event was written")
    func lastEvent() async throws {
        let sink = SlowSink()
        let node = try await Raft.start(
            Log(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            tracer: RaftTracer(sink: sink, level: .notice))
        async let shutdown: Void = node.shutdown()
        #expect(try await node.waitUntilStopped() == nil)
        #expect(sink.written.contains(.nodeStopped))
        await shutdown
    }

    @Test("A second shutdown waits for the end of the first, and closes nothing itself")
    func twice() async throws {
        let transport = SlowTransport()
        let node = try await Raft.start(
            Log(), as: 1, storage: .memory,
            transport: TransportProvider { context in
                let (_, environment) = try TransportProvider.memory("1", on: MemoryNetwork()).make(context)
                return (transport, environment)
            })
        async let first: Void = node.shutdown()
        await transport.waitForShutdown()
        async let second: Void = node.shutdown()
        transport.endShutdown()
        _ = await (first, second)
        #expect(transport.shutdowns == 1)
        // The node has ended, and a later call returns at once.
        await node.shutdown()
        #expect(try await node.waitUntilStopped() == nil)
        #expect(transport.shutdowns == 1)
    }
}
