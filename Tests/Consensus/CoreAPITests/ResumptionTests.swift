@testable import CoreTestHelpers
import Dispatch
import RaftCore
import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import Testing

@Suite("Callers that lend their threads")
struct ResumptionTests {
    /// The facts that a test shares with its state machines.
    private final class Probe: Sendable {
        let key = Mutex(DispatchSpecificKey<Bool>())
        let ranOnExecutor = Atomic(false)
        let sawTask = Atomic(false)
        let livingOutputs = Atomic(0)
        let isBlocked = Atomic(false)
        let gate = DispatchSemaphore(value: 0)
    }

    private final class Receipt: Sendable {
        private let values: (command: Int, count: Int)
        private let probe: Probe
        /// The thread sanitizer misses the runtime's ordering if a continuation is resumed before its task suspends.
        private let isPublished = Atomic(false)

        var command: Int { isPublished.load(ordering: .acquiring) ? values.command : .min }
        var count: Int { isPublished.load(ordering: .acquiring) ? values.count : .min }

        init(command: Int, count: Int, probe: Probe) {
            values = (command, count)
            self.probe = probe
            probe.livingOutputs.add(1, ordering: .relaxed)
            isPublished.store(true, ordering: .releasing)
        }

        deinit { probe.livingOutputs.subtract(1, ordering: .relaxed) }
    }

    /// A state machine that blocks at a negative command, until the gate opens.
    private struct Machine: StateMachine {
        let probe: Probe
        var count = 0

        mutating func apply(_ command: Int, at entry: EntryPosition) -> Receipt {
            if probe.key.withLock({ DispatchQueue.getSpecific(key: $0) }) == true {
                probe.ranOnExecutor.store(true, ordering: .relaxed)
            }
            if Task.isCancelled || ResumptionTests.local.get() != 0 {
                probe.sawTask.store(true, ordering: .relaxed)
            }
            if command < 0 {
                probe.isBlocked.store(true, ordering: .relaxed)
                probe.gate.wait()
            }
            count += 1
            return Receipt(command: command, count: count, probe: probe)
        }
    }

    /// An executor of the user's, for tasks and for an actor.
    private final class Executor: TaskExecutor, SerialExecutor {
        let queue = DispatchQueue(label: "executor")
        let isForActor: Bool

        init(isForActor: Bool, probe: Probe) {
            self.isForActor = isForActor
            probe.key.withLock { [queue] in queue.setSpecific(key: $0, value: true) }
        }

        func enqueue(_ job: consuming ExecutorJob) {
            let job = UnownedJob(job)
            queue.async { [self] in
                guard isForActor else { return job.runSynchronously(on: asUnownedTaskExecutor()) }
                job.runSynchronously(on: asUnownedSerialExecutor())
            }
        }
    }

    private actor Guarded {
        let executor: Executor
        nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

        init(on executor: Executor) { self.executor = executor }

        func write(_ command: Int, to node: Raft<Machine>) async throws -> Int {
            defer { dispatchPrecondition(condition: .onQueue(executor.queue)) }
            return try await node.propose(command).command
        }
    }

    private static let local = TaskLocal(wrappedValue: 0)
    private let probe = Probe()
    private let node: Raft<Machine>

    init() async throws {
        node = try await Raft.start(
            Machine(probe: probe), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()),
            tracer: .silent)
        try await node.bootstrap([1: "memory:1"])
    }

    private func together(_ count: Int, _ body: @escaping @Sendable (Int) async throws -> Void) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<count { group.addTask { try await body(number) } }
            try await group.waitForAll()
        }
    }

    @Test("Callers keep their outputs, executors and task-local values, and no command sees these (P13)")
    func executors() async throws {
        let guarded = Guarded(on: Executor(isForActor: true, probe: probe))
        let preferred = Executor(isForActor: false, probe: probe)
        let call: @Sendable (Int) async throws -> Void = { [node] caller in
            for round in 0..<100 {
                switch caller % 3 {
                case 0: #expect(try await guarded.write(caller, to: node) == caller)
                case 1:
                    try await withTaskExecutorPreference(preferred) {
                        let outputs = [try await node.propose(caller), try await node.submit(caller).value]
                        #expect(outputs.map(\.command) == [caller, caller])
                        dispatchPrecondition(condition: .onQueue(preferred.queue))
                    }
                default:
                    try await Self.local.withValue(round) {
                        let output = try await node.propose(caller)
                        #expect(output.command == caller && Self.local.get() == round)
                    }
                }
            }
        }
        for caller in 0..<3 { try await call(caller) }
        try await together(24, call)
        let seen = [probe.ranOnExecutor.load(ordering: .relaxed), probe.sawTask.load(ordering: .relaxed)]
        #expect(seen == [false, false])
        await node.shutdown()
    }

    @Test("A command whose cancellation races with it is applied unless it is rejected (P12, W13)")
    func cancellation() async throws {
        let expected = Mutex(0)
        try await together(16) { [node] _ in
            for round in 0..<100 {
                let task = Task { _ = try await node.propose(1) }
                for _ in 0..<round % 4 { await Task.yield() }
                task.cancel()
                if case .failure(let error as RaftError) = await task.result, error.outcome == .rejected { continue }
                expected.withLock { $0 += 1 }
            }
        }
        #expect(try await node.propose(0).count == expected.withLock { $0 } + 1)
        let sawTask = probe.sawTask.load(ordering: .relaxed)
        #expect(!sawTask)
        await node.shutdown()
    }

    @Test("The driver answers while a command blocks its caller's thread (P6, P13)")
    func slowCommand() async throws {
        for _ in 0..<10 { _ = try await node.propose(1) }
        // The command may hold the only thread of the pool, so the checks have one of their own.
        let checks = Task(executorPreference: Executor(isForActor: false, probe: Probe())) { [node, probe] in
            defer { probe.gate.signal() }
            while !probe.isBlocked.load(ordering: .relaxed) { _ = await node.status() }
            let before = await node.status().commitIndex
            let waiting = try await node.submit(2)
            let wait = Task(executorPreference: Executor(isForActor: false, probe: Probe())) { try await waiting.value }
            while await node.status().commitIndex == before {}
            wait.cancel()
            #expect(await #expect(throws: RaftError.self) { try await wait.value }?.code == .cancelled)
        }
        #expect(try await node.propose(-1).count == 11)
        try await checks.value
        await node.shutdown()
    }

    @Test("A shutdown completes every call, and no output is left behind (P12, W1)")
    func shutdown() async throws {
        try await together(65) { [node] caller in
            guard caller > 0 else {
                for _ in 0..<20 { _ = try await node.propose(0) }
                return await node.shutdown()
            }
            while (try? await caller.isMultiple(of: 2) ? node.propose(1) : node.submit(1).value) != nil {}
        }
        _ = try await poll("the release of all outputs") { probe.livingOutputs.load(ordering: .relaxed) == 0 ? 0 : nil }
    }
}
