import Dispatch
import RaftCore
import RaftMembership
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("A node under a service manager", .timeLimit(.minutes(1)))
struct NodeServiceTests {
    private let gate = Gate()

    private func registry() throws -> ModuleRegistry {
        try builtins(.machine("gated") { [gate] _ in GatedMachine(gate: gate) })
    }

    private func configuration(_ directory: String, _ settings: [String] = []) throws -> NodeSettings {
        try load(
            """
            cluster: test
            node: { id: 1, data: \(directory)/data }
            machine: { module: gated }
            members: ["1=unix:\(directory)/1.sock"]
            raft: { bootstrapDelay: 0s }
            bootstrap: true
            """, settings: settings, registry: registry())
    }

    /// Runs `body` with a node.
    private func withNode<Value: Sendable>(
        _ directory: String, _ manager: FakeServiceManager, settings: [String] = [], sink: MemorySink = MemorySink(),
        watchdog: Duration = .seconds(3600), body: (DaemonNode) async throws -> Value
    ) async throws -> Value {
        let node = try await DaemonNode.start(
            configuration: try configuration(directory, settings), registry: try registry(),
            tracer: RaftTracer(sink: sink, level: .info),
            service: ServiceEnvironment(notifySocket: manager.path, watchdogInterval: watchdog.nanoseconds))
        return try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await node.run() }
            let value = try await body(node)
            group.cancelAll()
            try await group.waitForAll()
            return value
        }
    }

    @Test("It reports its start, that it serves, its status and its stop, in this order")
    func states() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            try await withNode(directory, manager) { node in
                try await manager.wait(for: "STATUS=ready: node 1 leads")
                try await manager.wait(for: "WATCHDOG=1")
            }
            try await manager.wait(for: "STOPPING=1")
            let states = manager.messages.map { $0.prefix { $0 != "\n" } }
                .filter { !$0.hasPrefix("STATUS=") && $0 != "WATCHDOG=1" }
            #expect(states == ["READY=1", "STOPPING=1"])
            #expect(manager.messages.first == "STATUS=opening its data")
        }
    }

    @Test("It is ready once its state machine is restored, and gets more time as long as it makes progress")
    func recovery() async throws {
        try await withTemporaryDirectory { directory in
            let first = try FakeServiceManager(in: directory)
            try await withNode(directory, first) { node in
                try await first.wait(for: "STATUS=ready: node 1 leads")
                for command in 1...3 as ClosedRange<UInt8> { _ = try await node.raft.propose([command]) }
            }
            gate.isOpen = false
            try await withTemporaryDirectory { other in
                let manager = try FakeServiceManager(in: other)
                try await withNode(directory, manager) { node in
                    try await until { gate.isHolding }
                    // The storage has reported progress.
                    #expect(node.reporter.liveness.recovery > 0)
                    node.reporter.extendTimeout()
                    try await manager.wait(for: "EXTEND_TIMEOUT_USEC=60000000")
                    try await manager.wait(for: "STATUS=reading and verifying its data: ")
                    // From here on the recovery makes no progress.
                    for _ in 1...3 { node.reporter.extendTimeout() }
                    #expect(manager.messages.filter { $0.hasPrefix("EXTEND") }.count == 1)
                    #expect(!manager.messages.contains("READY=1"))
                    gate.isOpen = true
                    try await manager.wait(for: "READY=1")
                    node.reporter.extendTimeout()
                    #expect(manager.messages.filter { $0.hasPrefix("EXTEND") }.count == 1)
                }
            }
        }
    }

    @Test("It reports why it could not start")
    func failure() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            await #expect(throws: (any Error).self) {
                try await withNode(directory, manager, settings: ["transport.listen=unix:\(directory)/no/such"]) { _ in
                }
            }
            try await manager.wait(for: "STATUS=", count: 2)
            #expect(manager.messages.last?.contains("\(directory)/no/such") == true)
        }
    }

    @Test("If a part hangs, it stops the watchdog messages and reports what hangs, until that continues (H6)", .slow)
    func hanging() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            let sink = MemorySink()
            try await withNode(directory, manager, sink: sink, watchdog: .milliseconds(400)) { node in
                try await manager.wait(for: "STATUS=ready")
                let blocker = DispatchSemaphore(value: 0)
                node.raft.status { _ in blocker.wait() }
                try await manager.wait(for: "STATUS=not ready: the node's event loop has hung")
                #expect(sink.events(of: .watchdogWithheld).count == sink.events(of: .watchdogResumed).count + 1)
                #expect(manager.messages.last != "WATCHDOG=1")
                let count = manager.messages.count { $0 == "WATCHDOG=1" }
                blocker.signal()
                try await manager.wait(for: "WATCHDOG=1", count: count + 1)
                try await until { !sink.events(of: .watchdogResumed).isEmpty }
            }
        }
    }

    @Test("A state machine that hangs behind another member fails the probe, and the next process knows it (H6)")
    func hangingOnce() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            let before = try await withNode(directory, manager) { node in
                try await manager.wait(for: "STATUS=ready")
                let before = await node.raft.status()
                gate.isOpen = false
                async let output = node.raft.propose([7])
                try await until { gate.isHolding }
                var peer = before
                peer.appliedIndex = 1000
                func hangs(besides others: [RaftStatus]) async throws -> Bool {
                    let monitor = LivenessMonitor(node.raft) { .zero }
                    monitor.record(before, others: others)
                    monitor.ping()
                    try await until { !monitor.probe(limit: .zero).reason.contains("the event loop") }
                    return monitor.probe(limit: .zero).reason.contains("the state machine")
                }
                #expect(try await !hangs(besides: []))
                #expect(try await hangs(besides: [peer]))
                #expect(try await !hangs(besides: [peer]), "a later monitor does not ask for another restart")
                gate.isOpen = true
                _ = try await output
                return before.commitIndex
            }
            #expect(try await withNode(directory, manager) { $0.raft.crashes.hungEntry } > before)
        }
    }

    @Test("It reports its status only when that changes")
    func status() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            try await withNode(directory, manager) { node in
                try await manager.wait(for: "STATUS=ready: node 1 leads")
                for _ in 1...5 { node.reporter.reportStatusIfChanged() }
                #expect(manager.messages.filter { $0.hasPrefix("STATUS=ready") }.count == 1)
            }
        }
    }

    // MARK: Reloading

    @Test("A reload applies the settings that may change while it runs, and names the others")
    func reload() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            let sink = MemorySink()
            try await withNode(directory, manager, sink: sink) { node in
                try await manager.wait(for: "READY=1")
                let settings = [
                    "tracing.level=debug", "clients.drain=1s", "node.transferTimeout=0s", "raft.heartbeat=40ms",
                ]
                let outcome = node.reload { try configuration(directory, settings) }
                #expect(Set(outcome.adopted) == ["tracing.level", "clients.drain", "node.transferTimeout"])
                #expect(outcome.deferred == ["raft.heartbeat"] && outcome.rejection == nil)
                #expect(outcome.description.contains("in effect after a restart: raft.heartbeat"))
                #expect(node.tracer.isEnabled(.debug))
                #expect(node.configuration.transferTimeout == 0 && node.configuration.clientsDrain == 1_000_000_000)
                #expect(sink.events(of: .settingsReloaded).map(\.message) == ["\(outcome)"])
                try await manager.wait(for: "READY=1", count: 2)
                let messages = manager.messages
                let begin = messages.firstIndex { $0.hasPrefix("RELOADING=1\nMONOTONIC_USEC=") }
                #expect(begin.map { $0 < (messages.lastIndex(of: "READY=1") ?? 0) } == true)

                // The level was changed by hand, and the file has not changed.
                node.tracer.setLevel(.error)
                let again = node.reload { try configuration(directory, settings) }
                #expect(again.adopted == [] && again.deferred == ["raft.heartbeat"])
                #expect(!node.tracer.isEnabled(.debug))
            }
        }
    }

    @Test("It continues with the old settings if the file is wrong, and reports that until it is correct")
    func wrongFile() async throws {
        try await withTemporaryDirectory { directory in
            let manager = try FakeServiceManager(in: directory)
            let sink = MemorySink()
            try await withNode(directory, manager, sink: sink) { node in
                try await manager.wait(for: "STATUS=ready: node 1 leads")
                let outcome = node.reload { try configuration(directory, ["clients.drain=soon"]) }
                #expect(outcome.rejection?.contains("clients.drain") == true)
                #expect(sink.events(of: .settingsRejected).count == 1)
                try await until {
                    node.reporter.reportStatusIfChanged()
                    return manager.messages.contains { $0.contains("settings not reloaded: ") }
                }
                #expect(manager.messages.contains("READY=1"))
                _ = try await node.raft.propose([1])
                #expect(node.reload { try configuration(directory) }.description.hasSuffix("nothing has changed"))
                try await until {
                    node.reporter.reportStatusIfChanged()
                    return manager.messages.last { $0.hasPrefix("STATUS=") }?.contains("not reloaded") == false
                }
            }
        }
    }
}
