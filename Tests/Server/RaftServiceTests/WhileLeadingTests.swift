import RaftService
import RaftTesting
import TestHelpers
import Testing

@Suite("Leader-only tasks", .timeLimit(.minutes(1)))
struct WhileLeadingTests {
    private let cluster = TestCluster(Tally())
    private let notes = Notes()

    private func term() async throws -> Term { try #require(await cluster.leadership.first { _ in true }).term }

    @Test("It runs in each term that the node leads, and is cancelled at its end and at a shutdown")
    func terms() async throws {
        let running = Running(
            cluster.whileLeading(logger: notes.logger) { [notes] term in
                notes.add("begins \(term)")
                await cancellation()
                notes.add("ends \(term)")
                throw CancellationError()
            })
        let first = try await term()
        await notes.expect(["begins \(first)"])
        cluster.isLeading = false
        await notes.expect(["begins \(first)", "ends \(first)"])
        cluster.isLeading = true
        let second = try await term()
        await notes.expect(["begins \(first)", "ends \(first)", "begins \(second)"])
        try await running.stop()
        #expect(notes.all.dropFirst(3) == ["ends \(second)"])
    }

    @Test("A command that names a term is applied only while the node leads in that term")
    func fenced() async throws {
        func code(in term: Term) async -> RaftError.Code? {
            let error = await #expect(throws: RaftError.self) { try await cluster.propose(1, ifTermIs: term) }
            #expect(error?.outcome == .rejected)
            return error?.code
        }
        let first = try await term()
        _ = try await cluster.propose(1, ifTermIs: first)
        cluster.isLeading = false
        #expect(await code(in: first) == .termChanged)
        #expect(try await code(in: term()) == .notLeader)
        cluster.isLeading = true
        #expect(await code(in: first) == .termChanged)
        _ = try await cluster.propose(1, ifTermIs: term())
        #expect(cluster.status().appliedIndex == 2)
    }

    @Test("Work that ends slowly does not overlap with the next one, and terms that have passed are skipped")
    func slowEnd() async throws {
        let release = AsyncStream.makeStream(of: Void.self)
        let running = Running(
            cluster.whileLeading { [notes] term in
                notes.add("begins \(term)")
                await cancellation()
                notes.add("cancelled")
                await Task { for await _ in release.stream {} }.value
                notes.add("ends")
            })
        let first = try await term()
        await notes.expect(["begins \(first)"])
        for isLeading in [false, true] { cluster.isLeading = isLeading }
        await notes.expect(["begins \(first)", "cancelled"])
        for isLeading in [false, true] { cluster.isLeading = isLeading }
        release.continuation.finish()
        await notes.expect(["begins \(first)", "cancelled", "ends", "begins \(try await term())"])
        try await running.stop()
    }

    @Test("Work that throws is logged and started again, and work that returns is done for its term")
    func endings() async throws {
        let running = Running(
            cluster.whileLeading(retryingAfter: .zero, logger: notes.logger) { [notes] term in
                if notes.all.isEmpty { throw CommandRefused("no mail server") }
                notes.add("done in \(term)")
            })
        let failure = "the work of the leader failed, and restarts in \(Duration.zero): no mail server"
        let first = try await term()
        await notes.expect([failure, "done in \(first)"])
        for isLeading in [false, true] { cluster.isLeading = isLeading }
        await notes.expect([failure, "done in \(first)", "done in \(try await term())"])
        try await running.stop()
        #expect(notes.all.count == 3)
    }

    @Test("The pause doubles with each error in a row")
    func backoff() async throws {
        let running = Running(
            cluster.whileLeading(retryingAfter: .milliseconds(1), logger: notes.logger) { [notes] _ in
                if notes.all.count < 3 { throw CommandRefused("no") }
            })
        let pauses: [Duration] = [.milliseconds(1), .milliseconds(2), .milliseconds(4)]
        await notes.expect(pauses.map { "the work of the leader failed, and restarts in \($0): no" })
        try await running.stop()
    }

    @Test("A shutdown does not wait for the pause after an error")
    func pause() async throws {
        let running = Running(
            cluster.whileLeading(retryingAfter: .seconds(3600), logger: notes.logger) { _ in throw Tally.Broken() })
        #expect(await eventually { notes.all.count == 1 })
        try await running.stop()
    }
}
