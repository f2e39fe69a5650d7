import Glibc
import RaftClient
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("Expensive requests do not block the driver", .timeLimit(.minutes(1)))
struct CostlyRequestTests {
    /// Runs `body` with a node that is its own leader, and with its client service.
    private func withNode(_ body: (DaemonNode, RaftClientService<AnyStateMachine>) async throws -> Void) async throws {
        try await withTemporaryDirectory { directory in
            let configuration = try load(
                """
                cluster: test
                node: { id: 1 }
                storage: { module: memory }
                members: ["1=unix:\(directory)/1.sock"]
                raft: { bootstrapDelay: 0s }
                """)
            let node = try await DaemonNode.start(
                configuration: configuration, registry: try builtins(), tracer: .silent)
            try await node.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            try await node.raft.wait(for: .role(.leader))
            try await body(
                node, RaftClientService(raft: node.raft, metrics: node.metrics, supervisor: node.service.supervisor))
            await node.shutdown()
        }
    }

    @Test("One report answers all waiting requests, and later ones get the next report")
    func shared() {
        typealias Source = @Sendable (Int) -> Void
        let asked = Mutex<[Source]>([])
        let answers = Mutex<[Int]>([])
        // A stopped worker runs each job on the calling thread.
        let worker = WorkerThread(name: "stopped")
        worker.stop()
        let report = SharedReport<Int, Int>(
            on: worker, ask: { source in asked.withLock { $0.append(source) } }, make: { $0 * 2 })
        func answer(_ value: Int) {
            let source = asked.withLock { $0.removeFirst() }
            source(value)
        }
        for _ in 0..<500 { report.get { answer in answers.withLock { $0.append(answer) } } }
        #expect(asked.withLock { $0.count } == 1)
        answer(1)
        #expect(answers.withLock { $0 } == [2])
        answer(2)
        #expect(answers.withLock { $0 } == [2] + Array(repeating: 4, count: 499))
        #expect(asked.withLock { $0.count } == 0)
        report.get { answer in answers.withLock { $0.append(answer) } }
        answer(3)
        #expect(answers.withLock { $0.last } == 6)
    }

    @Test("Five hundred requests for metrics and status at once cost the driver four reports")
    func pipelined() async throws {
        try await withNode { node, service in
            // The first report waits until all callers have asked.
            let gate = Gate()
            node.raft.timedQueue.schedule(gate)
            gate.waitUntilReached()
            let texts = AsyncStream.makeStream(of: String.self)
            let statuses = AsyncStream.makeStream(of: Bool.self)
            for _ in 0..<500 {
                service.reports.texts.get { texts.continuation.yield($0) }
                service.status { statuses.continuation.yield($0.clusterName == "test") }
            }
            gate.open()
            // Each report has a different uptime.
            var different: Set<String> = []
            for await text in texts.stream.prefix(500) { different.insert(text) }
            #expect(different.count <= 2)
            for await isRight in statuses.stream.prefix(500) { #expect(isRight) }
        }
    }

    @Test("Queries run on another thread if they are slow, or if much of the space for answers is used")
    func answers() async throws {
        try await withNode { node, service in
            let query = try KeyValueQuery.range(RangeRequest(.all)).encoded()
            func thread(_ capacity: AnswerCapacity) async -> pthread_t {
                await withCheckedContinuation { continuation in
                    let query = ClientQuery(
                        bytes: query, client: nil, capacity: { capacity },
                        completion: { _ in continuation.resume(returning: pthread_self()) })
                    service.query(query, .stale, trace: nil)
                }
            }
            let (driver, quick) = await (thread(.plenty), thread(.little))
            #expect(driver != quick)
            let puts = try (0..<300).map { try KeyValueCommand.put(key: Array("\($0)".utf8), value: []).encoded() }
            _ = try await node.raft.propose(batch: puts)
            #expect(await ![driver, quick].contains(thread(.plenty)))
        }
    }

    @Test("A slow query stops when its client has disconnected")
    func cancelled() async throws {
        try await withNode { node, service in
            let puts = try (0..<300).map { try KeyValueCommand.put(key: Array("\($0)".utf8), value: []).encoded() }
            _ = try await node.raft.propose(batch: puts)
            let bytes = try KeyValueQuery.range(RangeRequest(.all)).encoded()
            let cancellation = QueryCancellation()
            cancellation.cancel()
            let result = await withCheckedContinuation { continuation in
                let query = ClientQuery(
                    bytes: bytes, client: nil, capacity: { .plenty },
                    completion: { continuation.resume(returning: $0) },
                    cancellation: cancellation)
                service.query(query, .stale, trace: nil)
            }
            #expect(#expect(throws: RaftError.self) { try result.get() }?.code == .cancelled)
        }
    }

    @Test("Neither a large command nor a quick query waits for a slow query, which then sees the newest state")
    func behindSlowQuery() async throws {
        try await withNode { node, service in
            let puts = try (0..<300).map { try KeyValueCommand.put(key: Array("\($0)".utf8), value: []).encoded() }
            _ = try await node.raft.propose(batch: puts)
            let answers = AsyncStream.makeStream(of: Int.self)
            func ask(_ span: KeySpan, then: @escaping @Sendable () -> Void = {}) throws {
                let query = ClientQuery(
                    bytes: try KeyValueQuery.range(RangeRequest(span)).encoded(), client: nil, capacity: { .little },
                    completion: { result in
                        then()
                        let answer = try? result.get().withUnsafeBytes { try KeyValueAnswer(decoding: $0) }
                        if case .range(let range)? = answer { answers.continuation.yield(range.count) }
                    })
                service.query(query, .linearizable, trace: nil)
            }
            let gate = Gate()
            try ask(.all) { gate.run() }
            gate.waitUntilReached()
            try ask(.all)
            let large = try KeyValueCommand.put(key: [1], value: [UInt8](repeating: 0, count: 100_000)).encoded()
            await withCheckedContinuation { continuation in
                _ = service.scheduleDecoding {
                    service.propose(large, traits: CommandTraits(), as: nil, trace: nil) { _ in continuation.resume() }
                }
            }
            try ask(.key([1]))
            var counts = answers.stream.makeAsyncIterator()
            #expect(await counts.next() == 1)
            gate.open()
            #expect(await [counts.next(), counts.next()] == [300, 301])
        }
    }

    /// A job that blocks its queue until it is opened.
    private final class Gate: Job {
        private enum Phase { case waited, reached, open }
        private let phase = Monitor(Phase.waited)

        func run() {
            phase.withLock { $0 = .reached }
            phase.signal()
            phase.wait { phase -> WaitStep<Void> in phase == .open ? .done(()) : .wait }
        }

        func waitUntilReached() {
            phase.wait { phase -> WaitStep<Void> in phase == .reached ? .done(()) : .wait }
        }

        func open() {
            phase.withLock { $0 = .open }
            phase.signal()
        }
    }
}
