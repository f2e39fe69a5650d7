@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import RaftMemory
import RaftTesting
import Testing

@Suite("Submitting commands without waiting")
struct SubmitTests {
    private func outputs(of count: Int, on node: some Replicated<Log>) async throws -> [Int] {
        var pending: [PendingOutput<Int>] = []
        for command in 1...count { pending.append(try await node.submit(command)) }
        var outputs: [Int] = []
        for output in pending { outputs.append(try await output.value) }
        return outputs
    }

    @Test(
        "Commands are applied in order, through any member and beyond the limit of calls (W14)", arguments: [0, 1, 2])
    func order(member: Int) async throws {
        var options = RaftOptions()
        options.inboxCalls = 256
        let cluster = MemoryCluster(isInline: false, options: options)
        try await cluster.form()
        let node = try #require(cluster.nodes[cluster.ids[member]])
        // A member can know the leader before it has the configuration.
        _ = try await poll("the configuration") { await node.status().membership.isEmpty ? nil : true }
        #expect(try await outputs(of: 2000, on: node) == Array(1...2000))
        #expect(try await node.read { $0.values } == Array(1...2000))
        await cluster.stopAll()
    }

    @Test("A refused command does not stop later ones, and many tasks can await each outcome (W14)")
    func outcomes() async throws {
        let cluster = MemoryCluster(isInline: false)
        let leader = try await cluster.form()
        let (refused, later) = (try await leader.submit(-1), try await leader.submit(5))
        async let values = [Task { try await later.value }.value, Task { try await later.value }.value]
        #expect(try await values == [1, 1])
        #expect(await #expect(throws: RaftError.self) { try await refused.value }?.code == .refused)
        await cluster.stopAll()
        #expect(await #expect(throws: RaftError.self) { try await leader.submit(6).value }?.outcome == .rejected)
    }

    @Test("A pending output keeps a value of any size and type (W14)")
    func outputTypes() async throws {
        let cluster = MemoryCluster(isInline: false)
        let window = try await cluster.start(1).window
        func kept<Output: Sendable>(_ output: Output) async throws -> Output {
            let proposal = SubmittedProposal<Output>([], traits: CommandTraits(), in: window)
            proposal.succeed(output, at: 1)
            return try await PendingOutput(of: proposal).value
        }
        let text = String(repeating: "x", count: 100)
        #expect(try await kept(Int?.none) == nil)
        #expect(try await kept(Int?.some(3)) == 3)
        #expect(try await kept((text, text, 7)) == (text, text, 7))
        #expect(try await kept(text as any CustomStringConvertible & Sendable).description == text)
        #expect(try await kept(RaftError.shutDown as any Error) as? RaftError == .shutDown)
        await cluster.stopAll()
    }

    @Test("A cancelled wait leaves the command in flight, and a cancelled task submits nothing (W13, W14)")
    func cancellation() async throws {
        let cluster = MemoryCluster(isInline: false)
        let leader = try await cluster.form([1, 2])
        let other = try #require(cluster.ids.first { $0 != leader.host.node })
        await cluster.stop(other)
        let pending = try await leader.submit(1)
        let outcomes = await Task {
            withUnsafeCurrentTask { $0?.cancel() }
            let waited = await #expect(throws: RaftError.self) { try await pending.value }
            return [waited, await #expect(throws: RaftError.self) { try await leader.submit(2) }]
        }.value
        #expect(outcomes == [.cancelledAfterSending, .cancelledBeforeSending])
        try await cluster.start(other)
        #expect(try await pending.value == 1)
        #expect(try await leader.read { $0.values } == [1])
        await cluster.stopAll()
    }

    @Test("Commands wait for the formation of the cluster, in order (M9, W14)")
    func formation() async throws {
        let cluster = MemoryCluster(isInline: false)
        let node = try await cluster.start(1)
        node.expectFormation()
        async let submitted = outputs(of: 10, on: node)
        _ = try await poll("a call that waits") { node.formation.calls == 1 ? true : nil }
        try await node.bootstrap(MemoryCluster.addresses(of: [1]))
        #expect(try await submitted == Array(1...10))
        await cluster.stopAll()
    }

    @Test(
        "The window waits for the segment before the previous one, by count and by size (W14)", arguments: [1, 4 << 20])
    func window(bytes: Int) {
        let options = EngineOptions()
        let window = SubmissionWindow(options, before: Mailbox(options, in: ManualEnvironment()), isSerial: false)
        var ends: [Termination] = []
        func admit() -> Termination? {
            window.admit(bytes: bytes) {
                ends.append(Termination())
                return ends.last
            }
        }
        #expect((0..<10_000).prefix { _ in admit() == nil }.count == (bytes == 1 ? 8192 : 2))
        #expect(admit() === ends[0])
        ends[0].end(nil)
        #expect(admit() == nil)
    }

    @Test("A TestCluster queues submitted commands behind its write lock, in order (W14)")
    func testClusterWithLock() async throws {
        let cluster = TestCluster(Log())
        let lock = try await cluster.acquireWriteLock(WriteLockOptions())
        var pending: [PendingOutput<Int>] = []
        for command in 1...20 { pending.append(try await cluster.submit(command)) }
        lock.release()
        for (position, output) in pending.enumerated() {
            #expect(try await output.value == position + 1)
        }
    }

    @Test("A TestCluster takes submitted commands, and reports a failure with the outcome")
    func testCluster() async throws {
        let cluster = TestCluster(Log())
        #expect(try await outputs(of: 3, on: cluster) == [1, 2, 3])
        let refused = try await cluster.submit(-1)
        #expect(await #expect(throws: RaftError.self) { try await refused.value }?.code == .refused)
    }
}
