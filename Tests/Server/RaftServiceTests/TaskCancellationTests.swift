import Dispatch
import RaftClient
import RaftMembership
import RaftMemory
import RaftService
import RaftTracing
import RaftTransportUnix
import Synchronization
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftDaemon

/// The driver is blocked while a call is cancelled. So a call that waits for any step of its node never returns.
@Suite("Calls of a cancelled task", .timeLimit(.minutes(2)))
struct TaskCancellationTests {
    enum Caller: CaseIterable { case raft, embeddedNode, client }
    enum Moment: CaseIterable { case before, whileWaiting }

    private struct Call {
        enum Kind { case command, otherChange, wait }

        let name: String
        let kind: Kind
        let run: @Sendable () async throws -> Void

        init(_ name: String, _ kind: Kind, run: @escaping @Sendable () async throws -> Void) {
            self.name = name
            self.kind = kind
            self.run = run
        }
    }

    private static let never = RaftCondition("nothing") { _ in false }
    private static let newcomer = MembershipChange.add(9, addresses: ["unix:@missing"], as: .learner)

    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    // MARK: The table

    private func calls(ofReplicated tally: some Replicated<Tally>) -> [Call] {
        [
            Call("propose", .command) { _ = try await tally.propose(1) },
            Call("propose with a key", .command) { _ = try await tally.propose(1, idempotencyKey: "key") },
            Call("propose a batch", .command) { _ = try await tally.propose(batch: [1, 1]) },
            Call("query", .wait) { _ = try await tally.query("total") },
            Call("stale query", .wait) { _ = try await tally.query("total", .stale) },
            Call("stream", .wait) { for try await _ in tally.stream("total") {} },
            Call("logTime", .wait) { _ = try await tally.logTime() },
        ]
    }

    private func calls(ofNode node: some RaftNode<Tally>) async -> [Call] {
        let term = await node.status().term
        return calls(ofReplicated: node) + [
            Call("propose in a term", .command) { _ = try await node.propose(1, ifTermIs: term) },
            Call("read", .wait) { _ = try await node.read { $0.total } },
            Call("readWithOutputs", .wait) { _ = try await node.readWithOutputs { $0.total } },
            Call("observe", .wait) { for try await _ in node.observe(.linearizable, { $0.total }) {} },
            Call("acquireWriteLock", .wait) { _ = try await node.acquireWriteLock() },
            Call("backup", .wait) { _ = try await node.backup() },
            Call("transferLeadership", .otherChange) { try await node.transferLeadership(to: 9) },
        ]
    }

    private func calls(ofOperator cluster: some ClusterOperations) -> [Call] {
        [
            Call("bootstrap", .otherChange) { try await cluster.bootstrap([1: directory.socket("1")]) },
            Call("change", .otherChange) { try await cluster.change([Self.newcomer], ifMembershipIs: nil) },
            Call("transferLeadership", .otherChange) { try await cluster.transferLeadership(to: 9) },
            Call("snapshot", .otherChange) { try await cluster.snapshot() },
            Call("compact", .otherChange) { try await cluster.compact() },
            Call("backup", .wait) { _ = try await cluster.backup(.linearizable) },
            Call("switchLibrary", .otherChange) { try await cluster.switchLibrary(to: "Digits 2") },
            Call("cancelLibrarySwitch", .otherChange) { try await cluster.cancelLibrarySwitch() },
        ]
    }

    @Test(
        "A call throws at once; its command is rejected if it was not submitted, and otherwise continues (W13)", .slow,
        arguments: Caller.allCases, Moment.allCases)
    func table(caller: Caller, moment: Moment) async throws {
        switch caller {
        case .raft:
            let raft = try await startRaft()
            let term = await raft.status().term
            let own = [
                Call("batch in a term", .command) { _ = try await raft.propose(batch: [1, 1], ifTermIs: term) },
                Call("wait", .wait) { try await raft.wait(for: Self.never) },
                Call("waitForLeader", .wait) { try await raft.waitForLeader() },
                Call("waitUntilStopped", .wait) { _ = try await raft.waitUntilStopped() },
                Call("stepDown", .otherChange) { try await raft.stepDown() },
            ]
            try await check(await calls(ofNode: raft) + calls(ofOperator: raft) + own, moment, of: raft, on: raft)
            await raft.shutdown()
        case .embeddedNode:
            try await withNode { node, _ in
                let own = [
                    Call("change", .otherChange) { try await node.change([Self.newcomer]) },
                    Call("wait", .wait) { try await node.wait(for: Self.never) },
                    Call("bootstrap", .wait) { try await node.bootstrap() },
                ]
                try await check(await calls(ofNode: node) + own, moment, of: node, on: node.node.raft)
            }
        case .client:
            try await withNode { node, address in
                let client = RaftClient(endpoints: [try RaftAddress(address)], timeout: .seconds(600))
                let tally = client.machine(Tally.self)
                let own = [
                    Call("propose without a session", .command) { _ = try await client.propose(Tally.encoded(1)) },
                    Call("verify", .wait) { _ = try await client.verify() },
                ]
                let calls = calls(ofReplicated: tally) + calls(ofOperator: client) + own
                // The first round trip to the client's event loop passes the call on, and the second its bytes.
                try await check(calls, moment, of: tally, on: node.node.raft) {
                    for _ in 1...2 { _ = await client.clusterName() }
                }
                await client.close()
            }
        }
    }

    private func check(
        _ calls: [Call], _ moment: Moment, of tally: some Replicated<Tally>, on raft: Raft<some StateMachine>,
        flush: () async -> Void = {}
    ) async throws {
        var total = try await tally.propose(1)
        for call in calls {
            let error = await cancel(call.run, moment, blocking: raft, flush: flush)
            #expect(error?.code == .cancelled, "\(call.name)")
            if moment == .before || call.kind != .wait {
                #expect(error?.outcome == (moment == .before ? .rejected : .unknown), "\(call.name)")
            }
            // The command has kept its place, so the next one sees it.
            let next = try await tally.propose(1)
            #expect((next > total + 1) == (call.kind == .command && moment == .whileWaiting), "\(call.name)")
            total = next
        }
    }

    // MARK: Exceptions, and the write lock

    @Test("The holder's command keeps the lock when its caller is cancelled (W13, P11)", arguments: Moment.allCases)
    func holder(moment: Moment) async throws {
        let raft = try await startRaft()
        let lock = try await raft.acquireWriteLock()
        let error = await cancel(
            {
                defer { lock.release() }
                try await lock.propose(5, writtenBytes: 0)
            }, moment, blocking: raft)
        #expect(error?.code == .cancelled)
        #expect(error?.outcome == (moment == .before ? .rejected : .unknown))
        await lock.waitUntilReleased()
        #expect(try await raft.propose(1) == (moment == .before ? 1 : 6))
        await raft.shutdown()
    }

    @Test("The status, the metrics and the shutdown work in a cancelled task (W13)")
    func exempt() async throws {
        let raft = try await startRaft()
        _ = try await raft.propose(1)
        await Task {
            withUnsafeCurrentTask { $0?.cancel() }
            #expect(await raft.status().role == .leader)
            #expect(await raft.metrics().status.role == .leader)
            await raft.shutdown()
        }.value
        #expect(try await raft.waitUntilStopped() == nil)
    }

    // MARK: Helpers

    private func startRaft() async throws -> Raft<Tally> {
        var options = RaftOptions()
        options.bootstrapDelay = .zero
        // With this transport the driver has a thread of its own, which a test may block.
        let transport = TransportProvider.unix(listeningOn: directory.socket("1"))
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: transport, options: options, tracer: .silent)
        try await raft.bootstrap([1: directory.socket("1")])
        try await raft.wait(for: .role(.leader))
        return raft
    }

    /// Runs `body` with the only node of a cluster, and its address for clients.
    private func withNode(_ body: @escaping @Sendable (EmbeddedNode<Tally>, String) async throws -> Void) async throws {
        let address = directory.socket("clients")
        var settings = RaftSettings(overrides: [
            "node.id": "1", "node.data": directory.path + "/1", "members": "1=" + directory.socket("1"),
            "bootstrap": "true", "raft.bootstrapDelay": "0s", "clients.listen": address, "tracing.sink": "test",
        ])
        settings.variables = [:]
        try await withRaft(Tally(), settings: settings, modules: [.directSink("test") { _ in MemorySink() }]) { node in
            try await node.wait(for: .role(.leader))
            try await body(node, address)
        }
    }

    /// Runs a call while the driver of a node is blocked, cancels it, and returns its error.
    private func cancel(
        _ call: @escaping @Sendable () async throws -> Void, _ moment: Moment, blocking raft: Raft<some StateMachine>,
        flush: () async -> Void = {}
    ) async -> RaftError? {
        let gate = DispatchSemaphore(value: 0)
        defer { gate.signal() }
        await withCheckedContinuation { (blocked: CheckedContinuation<Void, Never>) in
            raft.timedQueue.schedule(
                ClosureJob {
                    blocked.resume()
                    gate.wait()
                })
        }
        let executor = CountingExecutor()
        let task = Task(executorPreference: executor) {
            if moment == .before { withUnsafeCurrentTask { $0?.cancel() } }
            try await call()
        }
        #expect(await eventually { executor.isIdle })
        await flush()
        task.cancel()
        guard case .failure(let error) = await task.result else { return nil }
        return error as? RaftError
    }
}

/// An executor that tells when its task is suspended.
private final class CountingExecutor: TaskExecutor {
    private let queue = DispatchQueue(label: "cancelled-task")
    private let jobs = Atomic(0)

    var isIdle: Bool { jobs.load(ordering: .sequentiallyConsistent) == 0 }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        jobs.add(1, ordering: .sequentiallyConsistent)
        queue.async { [self] in
            job.runSynchronously(on: asUnownedTaskExecutor())
            jobs.subtract(1, ordering: .sequentiallyConsistent)
        }
    }
}
