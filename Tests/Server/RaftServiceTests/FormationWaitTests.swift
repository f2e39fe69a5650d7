import RaftMemory
import RaftService
import TestHelpers
import Testing

@testable import RaftCore

@Suite("Calls while a cluster is being formed", .timeLimit(.minutes(1)))
struct FormationWaitTests {
    private func start() async throws -> Raft<Tally> {
        var options = RaftOptions()
        // Calls may then wait as long as the test may run.
        options.electionTimeout = .seconds(1) ... .seconds(2)
        return try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), options: options,
            tracer: .silent)
    }

    @Test("Commands, batches, reads and streams wait, also before the service runs (M9)")
    func waiting() async throws {
        let raft = try await start()
        let service = RaftService(raft, bootstrap: [1: "memory:1"])
        async let single = raft.propose(1)
        async let batch = raft.propose(batch: [2, 4])
        async let answer = raft.query("total")
        async let streamed = raft.stream("total").first { @Sendable in $0 == 7 }
        #expect(await eventually { raft.formation.calls == 4 })
        let running = Running(service)
        _ = try await (single, batch.map { try $0.get() }, answer, streamed)
        #expect(try await raft.query("total") == 7)
        #expect(raft.formation.calls == 0)
        try await running.stop()
    }

    @Test("A call that waits is rejected when it is cancelled, or the node ends (W1)", arguments: [false, true])
    func ending(isCancelled: Bool) async throws {
        let raft = try await start()
        raft.expectFormation()
        let call = Task { try await raft.propose(1) }
        #expect(await eventually { raft.formation.calls == 1 })
        if isCancelled { call.cancel() } else { await raft.shutdown() }
        let error = await #expect(throws: RaftError.self) { try await call.value }
        #expect(error?.code == (isCancelled ? .cancelled : .stopped) && error?.outcome == .rejected)
        await raft.shutdown()
    }

    @Test("The error says whether the cluster is being formed", arguments: [false, true])
    func errors(isForming: Bool) async throws {
        let raft = try await start()
        if isForming { raft.formation.setDeadline(raft.host.environment.now() + 1_000_000) }
        let error = await #expect(throws: RaftError.self) { try await raft.query("total") }
        #expect(error?.code == .notFormed && error?.message.contains("still being formed") == isForming)
        await raft.shutdown()
    }

    @Test("The time and the number of calls are limited")
    func limits() {
        let wait = FormationWait()
        wait.setDeadline(Instant(nanoseconds: 5))
        #expect(wait.admitCall(at: Instant(nanoseconds: 5)) == nil)
        let times = (0...FormationWait.maximumCalls).compactMap { _ in wait.admitCall(at: Instant(nanoseconds: 2)) }
        #expect(times == Array(repeating: .nanoseconds(3), count: FormationWait.maximumCalls))
    }
}
