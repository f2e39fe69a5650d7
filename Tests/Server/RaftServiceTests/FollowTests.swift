import RaftMemory
import Synchronization
import TestHelpers
import Testing

@testable import RaftService
@testable import RaftTesting

@Suite("Following the state", .timeLimit(.minutes(1)))
struct FollowTests {
    private let cluster = TestCluster(Tally())
    private let notes = Notes()

    private func start<Machine: StateMachine>(_ machine: Machine) async throws -> Raft<Machine> {
        try await Raft.start(
            machine, as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
    }

    /// A service that calls `follow`, and ends with it.
    private struct Reader: Service {
        let node: any RaftNode<Tally>
        let notes: Notes

        func run() async throws {
            try await node.follow(\.total, onState: { notes.add("state \($0)") }, onOutput: { notes.add("\($0)") })
        }
    }

    @Test("It waits for the cluster, passes on the state and the outputs, and throws at a halt (C11)")
    func firstStart() async throws {
        let raft = try await start(Tally())
        let running = Running(Reader(node: raft, notes: notes))
        try await raft.bootstrap([1: "memory:1"])
        await notes.expect(["state 0"])
        _ = try await raft.propose(batch: [1, -1, 2])
        await notes.expect(["state 0", "1", "3"])
        _ = try? await raft.propose(0)
        let error = await #expect(throws: RaftError.self) { try await running.task.value }
        #expect(error?.code == .halted)
        await raft.shutdown()
    }

    @Test("It throws at the halt of a TestCluster too, after the earlier outputs (C11)")
    func haltedTestCluster() async {
        let error = await #expect(throws: RaftError.self) {
            try await cluster.follow(\.total) { _ in
                _ = try await cluster.propose(batch: [1, 0])
            } onOutput: { total in
                notes.add("\(total)")
            }
        }
        #expect(error?.code == .halted)
        await notes.expect(["1"])
    }

    @Test(
        "It returns at a graceful shutdown, also without a cluster or a leader",
        arguments: [nil, RaftError.Code.notFormed, .unconfirmed])
    func shutdown(failure: RaftError.Code?) async throws {
        cluster.failure = failure.map { RaftError($0, "not now") }
        let running = Running(Reader(node: cluster, notes: notes))
        if failure == nil { await notes.expect(["state 0"]) }
        try await running.stop()
    }

    @Test("It loads the state again after a gap, and returns when the node ends")
    func gap() async throws {
        var seen: [String] = []
        try await cluster.follow(\.total) { total in
            seen.append("state \(total)")
            if total == 0 { _ = try await cluster.propose(batch: Array(repeating: 1, count: 17_000)) }
            _ = try await cluster.propose(1)
        } onOutput: { total in
            seen.append("\(total)")
            cluster.close()
        }
        #expect(seen == ["state 0", "state 17001", "17002"])
    }

    @Test(
        "It throws an error of the load, also one that looks like the node's",
        arguments: [RaftError.Code.stopped, .notLeader])
    func failedLoad(code: RaftError.Code) async {
        let load: @Sendable (Tally) throws -> Int = { _ in throw RaftError(code, "of another cluster") }
        let error = await #expect(throws: RaftError.self) {
            try await cluster.follow(load, onState: { _ in }, onOutput: { _ in })
        }
        #expect(error?.code == code)
    }

    @Test("The service logs an error, loads the state again, and outlives its node")
    func service() async throws {
        let service = cluster.following(\.total, retryingAfter: .zero, logger: notes.logger) { total in
            notes.add("state \(total)")
            if total == 0 { _ = try await cluster.propose(5) } else { cluster.close() }
        } onOutput: { _ in
            throw Tally.Broken()
        }
        let running = Running(service)
        let warning = "following the state failed, and restarts in \(Duration.zero): Broken()"
        await notes.expect(["state 0", warning, "state 5"])
        try await running.stop()
    }

    // MARK: A stale state

    /// Returns the code of the error with which a follower ends when its node is cut off. Nil if it goes on until the
    /// node's third failed read, with the given tolerance.
    private func errorAfterPartition(tolerance: Duration) async throws -> RaftError.Code? {
        let cluster = TestCluster(Tally())
        let check = FreshnessCheck(interval: .zero, tolerance: tolerance)
        let following = Task {
            try await cluster.follow(\.total, after: nil, FollowOptions(check: check)) { _, _ in
                cluster.isPartitioned.store(true, ordering: .relaxed)
            }
        }
        let closing = Task {
            _ = await eventually { Task.isCancelled || cluster.rejectedReads.load(ordering: .relaxed) >= 3 }
            cluster.close()
        }
        defer { closing.cancel() }
        guard case .failure(let error) = await following.result else { return nil }
        return try #require(error as? RaftError).code
    }

    @Test("It throws if its node is cut off for longer than a failover, instead of going stale in silence (H6)")
    func partition() async throws {
        #expect(try await errorAfterPartition(tolerance: .zero) == .tooStale)
        #expect(try await errorAfterPartition(tolerance: .seconds(3600)) == nil)
        #if TestBuild
        guard Mutation.hasSwitches else { return }
        #expect(try await Mutation.followWhileStale.during { try await errorAfterPartition(tolerance: .zero) } == nil)
        #endif
    }

    @Test("A real member that loses its peer throws, although its cluster was idle all along (H6)", .slow)
    func lostQuorum() async throws {
        let network = MemoryNetwork()
        var nodes: [Raft<Tally>] = []
        for id in [1, 2] as [NodeID] {
            nodes.append(
                try await Raft.start(
                    Tally(), as: id, storage: .memory, transport: .memory("\(id)", on: network), tracer: .silent))
        }
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2"])
        let check = FreshnessCheck(interval: .milliseconds(10), tolerance: .zero)
        let following = Task { [nodes] in
            try await nodes[0].follow(\.total, after: nil, FollowOptions(check: check)) { _, _ in
                await nodes[1].shutdown()
            }
        }
        let error = await #expect(throws: RaftError.self) { try await following.value }
        #expect(error?.code == .tooStale)
        await nodes[0].shutdown()
    }

    // MARK: No output is lost or repeated

    /// Reads while commands are applied, and checks that the first output after each read is that of the next command.
    private func checkReads<Machine: StateMachine>(
        of node: any RaftNode<Machine>, count: @escaping @Sendable (Machine.Reader) -> Int
    ) async throws where Machine.Command == Int, Machine.Output == Int {
        for _ in 0..<50 {
            async let written = node.propose(batch: [1, 1])
            let (seen, outputs) = try await node.readWithOutputs(count)
            _ = try await (written, node.propose(1))
            var events = outputs.makeAsyncIterator()
            guard case .output(let next, _) = await events.next() else { throw Tally.Broken() }
            #expect(next == seen + 1)
        }
    }

    @Test("The outputs begin right after the state of the read, in memory and on disk (C13)")
    func exactly() async throws {
        try await checkReads(of: cluster) { $0.total }
        try await checkReads(of: TestCluster(StoredList())) { $0.count }
        let inMemory = try await start(Tally())
        try await inMemory.bootstrap([1: "memory:1"])
        try await inMemory.wait(for: .role(.leader))
        try await checkReads(of: inMemory) { $0.total }
        await inMemory.shutdown()
        let daemon = try await start(AnyStateMachine(StoredList()))
        try await daemon.bootstrap([1: "memory:1"])
        try await daemon.wait(for: .role(.leader))
        try await checkReads(of: daemon.node(StoredList.self)) { $0.count }
        await daemon.shutdown()
    }

    @Test("The outputs that a read on disk has seen are left out, also after a second attempt")
    func seenOutputs() async throws {
        let (_, outputs) = try await cluster.outputs.after { () -> (value: Int, index: LogIndex)? in
            _ = try await cluster.propose(batch: [1, 1])
            return cluster.machine.total == 2 ? nil : (3, 3)
        }
        #expect(await outputs.first { _ in true } == .output(4, at: 4))
    }

    /// A state machine that lets a test act while a reader is opened.
    private struct Opening: StateMachine {
        let meanwhile: @Sendable () throws -> Void

        func apply(_ command: Int, at entry: EntryPosition) {}
        func withReader<Value>(_ body: (Int) throws -> Value) throws -> Value {
            try meanwhile()
            return try body(0)
        }
    }

    @Test("A reader has a position only if no commit succeeds while it is opened (C13)")
    func position() throws {
        let disk = ListDisk()
        let store = try StateStore(opening: StoredList(disk))
        @Sendable func commit(_ index: LogIndex) throws {
            var state = store.committed
            state.last.index = index
            try store.commit(&state)
        }
        #expect(try store.read({ try Opening { try commit(1) }.withReader(after: $0) { _ in } })?.index == nil)
        #expect(try store.read({ try Opening {}.withReader(after: $0) { _ in try commit(2) } })?.index == 1)
        disk.fail(.commit, with: Tally.Broken())
        #expect(try store.read({ try Opening { try? commit(3) }.withReader(after: $0) { _ in } })?.index == 2)
    }
}
