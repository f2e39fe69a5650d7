import ArgumentParser
import FoundationEssentials
import Glibc
import Logging
import MetricsTestKit
import RaftCore
import RaftMembership
import RaftTracing
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

import func CoreMetrics.withMetricsFactory

@testable import RaftDaemon

@Suite("A node in the scope of withRaft", .timeLimit(.minutes(2)))
struct WithRaftTests {
    /// Adds numbers, and halts at a negative one.
    private struct Total: StateMachine, Codable {
        private(set) var total = 0

        mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
            guard amount >= 0 else { throw Mistake() }
            total += amount
            return total
        }
    }

    private struct Mistake: Error {}

    private struct Work: Service {
        let body: @Sendable () async throws -> Void
        func run() async throws { try await body() }
    }

    private let directory: TemporaryDirectory
    private let events = MemorySink()

    init() throws { directory = try TemporaryDirectory() }

    private var modules: [RaftModule] { [.directSink("test") { [events] _ in events }] }

    private func settings(_ id: Int = 1, of count: Int = 1, _ more: [String: String] = [:]) -> RaftSettings {
        let own = [
            "node.id": "\(id)", "node.data": "\(directory.path)/\(id)", "bootstrap": "true", "tracing.sink": "test",
            "members": (1...count).map { "\($0)=unix:\(directory.path)/\($0).sock" }.joined(separator: ","),
            // The timeout is so long that a busy host does not cause an election.
            "raft.election": "1s..2s", "raft.bootstrapDelay": "0s",
        ]
        var settings = RaftSettings(overrides: own.merging(more) { $1 })
        settings.variables = [:]
        return settings
    }

    private func withNode<Value: Sendable>(
        _ settings: RaftSettings? = nil, body: @escaping @Sendable (EmbeddedNode<Total>) async throws -> Value
    ) async throws -> Value {
        try await withRaft(Total(), settings: settings ?? self.settings(), modules: modules, body: body)
    }

    private static func waitForCancellation() async {
        for await _ in AsyncStream<Void>(bufferingPolicy: .unbounded, { _ in }) {}
    }

    // MARK: The scope

    @Test("The body gets a typed node, and the next scope finds its data", .slow)
    func restart() async throws {
        #expect(try await withNode { try await $0.propose(5) } == 5)
        #expect(try await withNode { try await $0.read { $0.total } } == 5)
    }

    @Test("The stream of the status shows changes, and finishes when the node stops")
    func statusUpdates() async throws {
        let updates = try await withNode { node in
            let updates = node.statusUpdates
            _ = try await node.propose(1)
            return updates
        }
        var last: RaftStatus?
        for await status in updates { last = status }
        #expect(try #require(last).commitIndex > .zero)
    }

    @Test("The body may use values of its caller that are not Sendable, also on the main actor")
    @MainActor func isolation() async throws {
        final class Routes { var count = 0 }
        let routes = Routes()
        try await withRaft(Total(), settings: settings(), modules: modules) { node in
            routes.count = try await node.propose(2)
        }
        #expect(routes.count == 2)
    }

    @Test("The error of a body is thrown after the node has stopped")
    func throwingBody() async throws {
        await #expect(throws: Mistake.self) { try await withNode { _ in throw Mistake() } }
        #expect(events.events(of: .nodeStopped).count == 1)
    }

    @Test("A node that has left its scope rejects calls")
    func escapedNode() async throws {
        let node = try await withNode { $0 }
        await #expect(throws: RaftError.self) { try await node.propose(1) }
        await #expect(throws: DaemonError.self) { try await node.reload() }
        do throws(RaftError) {
            _ = try await node.read(.linearizable) { $0.total }
            Issue.record("the read succeeded")
        } catch {
            #expect(error.code == .stopped)
        }
    }

    @Test("Cancellation and a graceful shutdown reach the body, and not the node", arguments: [false, true])
    func stopping(isGraceful: Bool) async throws {
        let notes = Notes<String>()
        let work = Work {
            try await withNode { node in
                _ = try await node.propose(1)
                notes.add("started")
                try? await gracefulShutdown()
                // A node that had begun to stop would not serve so many commands. A cancelled task submits none.
                try await Task { for _ in 1...30 { _ = try await node.propose(1) } }.value
                notes.add("completed")
            }
        }
        let group = ServiceGroup(services: [work], logger: Logger(label: "test"))
        let running = Task { try await group.run() }
        #expect(await notes.become(["started"]))
        if isGraceful { await group.triggerGracefulShutdown() } else { running.cancel() }
        try await running.value
        #expect(notes.all == ["started", "completed"])
        #expect(events.events(of: .nodeStopped).count == 1)
    }

    @Test(
        "A node that stops after an error throws it, whatever the body does then (D2)", .slow, arguments: [false, true])
    func failure(bodyNoticesIt: Bool) async throws {
        let path = directory.path
        let error = await #expect(throws: RaftError.self) {
            try await withNode { node in
                _ = try await node.propose(1)
                try FileManager.default.moveItem(atPath: "\(path)/1", toPath: "\(path)/other")
                guard bodyNoticesIt else { return await Self.waitForCancellation() }
                try await node.wait(for: RaftCondition("a failure") { $0.failure != nil })
            }
        }
        #expect(error?.message.contains("was removed or replaced") == true)
        #expect(error.map { exitCode(for: $0) } == 70)
    }

    @Test("A gateway that fails cancels the body")
    func failingGateway() async throws {
        let gateway = RaftModule.gatewayService(
            "broken", settings: [SettingKey("port", .text, summary: "Unused")], machine: Total.self
        ) { _, _ in Work { throw Mistake() } }
        let error = await #expect(throws: DaemonError.self) {
            try await withRaft(
                Total(), settings: settings(1, of: 1, ["gateways.broken.port": "1"]), modules: modules + [gateway]
            ) { _ in await Self.waitForCancellation() }
        }
        #expect(error?.description.hasPrefix("gateway broken failed") == true)
        #expect(error.map { exitCode(for: $0) } == 70)
    }

    @Test("A halted state machine fails the readiness probe, and does not cancel the body (C11)")
    func halt() async throws {
        let wasCancelled = try await withNode { node in
            #expect(await eventually { node.readiness.isPassing })
            _ = try? await node.propose(-1)
            try await node.wait(for: RaftCondition("a halt") { $0.halt != nil })
            #expect(await eventually { !node.readiness.isPassing })
            return Task.isCancelled
        }
        #expect(!wasCancelled)
    }

    @Test("The body runs without a quorum, and finds the node live and not ready")
    func withoutQuorum() async throws {
        let probes = try await withNode(settings(1, of: 3)) { [$0.liveness.isPassing, $0.readiness.isPassing] }
        #expect(probes == [true, false])
    }

    // MARK: Two nodes in one process

    @Test("A leader whose body throws transfers leadership before it stops (T1)", .slow)
    func transfer() async throws {
        try await withNode(settings(1, of: 2)) { first in
            await #expect(throws: Mistake.self) {
                try await withNode(settings(2, of: 2)) { second in
                    _ = try await second.propose(1)
                    #expect(await eventually { first.voterReadiness.isPassing && second.voterReadiness.isPassing })
                    if await first.status().role == .leader { try await first.transferLeadership(to: 2) }
                    try await second.wait(for: .role(.leader))
                    throw Mistake()
                }
            }
            // Alone, the first node could not have been elected.
            #expect(events.events(of: .transferCompleted).last?.message.contains("to node 1") == true)
        }
    }

    @Test("A removed node keeps running, and its calls fail", .slow)
    func removal() async throws {
        try await withNode(settings(1, of: 2)) { first in
            try await withNode(settings(2, of: 2)) { second in
                _ = try await first.propose(1)
                #expect(await eventually { first.voterReadiness.isPassing && second.voterReadiness.isPassing })
                let (leader, other) = await first.status().role == .leader ? (first, second) : (second, first)
                try await leader.change([.remove(other.id)])
                try await other.wait(for: .role(.removed))
                let error = await #expect(throws: RaftError.self) { try await other.propose(1) }
                #expect(error?.code == .removed)
                #expect(!Task.isCancelled)
            }
        }
    }

    // MARK: Settings

    private func write(_ yaml: String, to name: String = "raft.yaml") throws -> String {
        let path = "\(directory.path)/\(name)"
        try yaml.write(toFile: path, atomically: true, encoding: .utf8)
        return path
    }

    private func load(_ settings: RaftSettings) throws -> NodeSettings {
        try settings.load(
            ModuleRegistry(embedding: { _ in Total() }, settings: settings, modules: modules + [.keyValue]))
    }

    @Test("Overrides have priority over variables, and these over the file that a variable names")
    func priority() throws {
        var settings = settings(1, of: 1, ["cluster": "override"])
        settings.file = try write("raft: { heartbeat: 10ms }", to: "unused.yaml")
        settings.environmentPrefix = "DESK_RAFT"
        settings.variables = [
            "DESK_RAFT_CONFIG": try write("{ cluster: file, node: { zone: file }, raft: { heartbeat: 20ms } }"),
            "DESK_RAFT_CLUSTER": "variable", "DESK_RAFT_NODE_ZONE": "variable", "DESK_PORT": "80",
        ]
        let loaded = try load(settings)
        #expect(loaded.cluster == "override")
        #expect(loaded.raft.zone == "variable")
        #expect(loaded.raft.heartbeatInterval == .milliseconds(20))
    }

    @Test("The guide's settings for development run one node, which does not verify its replay (C20)", .slow)
    func development() async throws {
        let lines = try Article("Sources/RaftCore/Documentation.docc/Embedding.md").text.split(separator: "\n")
        var settings = RaftSettings(environmentPrefix: "COUNTER", overrides: ["tracing.sink": "test"])
        settings.variables = [:]
        for line in lines where line.hasPrefix("export COUNTER_") {
            for assignment in line.split(separator: " ").dropFirst() {
                let parts = assignment.split(separator: "=", maxSplits: 1).map { String($0) }
                settings.variables[parts[0]] = parts[1].replacing("counter/", with: directory.path + "/counter/")
            }
        }
        #expect(try load(settings).raft.verifiesReplay == false)
        #expect(try await withNode(settings) { try await $0.propose(5) } == 5)
        #expect(try await withNode(settings) { try await $0.propose(5) } == 10)

        try FileManager.default.removeItem(atPath: directory.path + "/counter")
        #expect(try await withNode(settings) { try await $0.propose(5) } == 5)
    }

    @Test("Without a prefix, no variable is read")
    func noVariables() throws {
        var settings = settings()
        settings.variables = [SettingsTable(daemon: ModuleRegistry.programName, modules: []).variablePrefix + "X": ""]
        #expect(throws: Never.self) { try load(settings) }
    }

    @Test(
        "A mistake in the settings gets the message of raftd, and the body does not run",
        arguments: [
            ("raft.heartbeet", "the program's overrides: unknown key raft.heartbeet; did you mean raft.heartbeat?"),
            ("machine.module", "the program's overrides: machine.module: “keyvalue” is not"),
        ])
    func mistake(key: String, message: String) async throws {
        let error = await #expect(throws: SettingsError.self) {
            try await withRaft(
                Total(), settings: settings(1, of: 1, [key: "keyvalue"]), modules: modules + [.keyValue]
            ) { _ -> Void in Issue.record("the body ran") }
        }
        #expect(error?.description.hasPrefix(message) == true, "\(error?.description ?? "")")
        #expect(error.map { exitCode(for: $0) } == 64)
    }

    @Test("A reload reads the file again, and a mistake in it changes nothing")
    func reload() async throws {
        var settings = settings()
        settings.file = try write("tracing: { level: info }")
        try await withNode(settings) { node in
            _ = try write("{ tracing: { level: notice }, raft: { heartbeat: 40ms } }")
            let changes = try await node.reload()
            #expect(changes.applied == ["tracing.level"])
            #expect(changes.deferred == ["raft.heartbeat"])
            _ = try write("tracing: { level: loud }")
            let error = await #expect(throws: DaemonError.self) { try await node.reload() }
            #expect(error?.description.contains("raft.yaml:1:19: tracing.level") == true)
            #expect(try await node.propose(1) == 1)
        }
    }

    #if TLS
    @Test("The settings of the guide “A cluster across hosts” are valid")
    func guide() throws {
        let text = try Article("Documentation.docc/AcrossHosts.md").text
        let yaml = try #require(text.firstMatch(of: /(?s)```yaml\n(.*?)```/)).output.1
        #expect(try load(.file(write(String(yaml)))).hints.map(\.description) == [])
    }
    #endif

    // MARK: The process

    /// Returns the code with which `exitProcess` would exit.
    private func exitCode(for error: any Error) -> Int32 {
        ExitStatus.reporting(failureOfNode: error, by: "test").rawValue
    }

    /// Returns the exit code of a program whose node gets these settings.
    private func exitCode(with settings: RaftSettings) async -> Int32 {
        do {
            try await withNode(settings) { _ in }
            return 0
        } catch {
            return exitCode(for: error)
        }
    }

    @Test("Only failures that no restart can repair have the exit codes 64 and 65 (M10)", .slow)
    func exitCodes() async throws {
        let whileLocked = try await withNode { node in
            _ = try await node.propose(1)
            return await exitCode(with: settings())
        }
        #expect(whileLocked == 1)
        #expect(exitCode(for: Mistake()) == 1)
        #expect(await exitCode(with: settings(1, of: 1, ["cluster": "other"])) == 64)

        // The only voter gets an older copy of its data.
        try FileManager.default.copyItem(atPath: directory.path + "/1", toPath: directory.path + "/old")
        _ = try await withNode { try await $0.propose(1) }
        try FileManager.default.removeItem(atPath: directory.path + "/1")
        try FileManager.default.moveItem(atPath: directory.path + "/old", toPath: directory.path + "/1")
        #expect(await exitCode(with: settings()) == 65)
    }

    @Test("The node notifies systemd unless that is turned off", arguments: [true, false])
    func systemd(isOn: Bool) async throws {
        let manager = try FakeServiceManager(in: directory.path)
        var settings = settings()
        settings.usesSystemd = isOn
        // The socket of the program's own server is not the node's concern.
        settings.variables = [
            "NOTIFY_SOCKET": manager.path, "LISTEN_PID": "\(getpid())", "LISTEN_FDS": "1", "LISTEN_FDNAMES": "http",
        ]
        try await withNode(settings) { _ in
            if isOn { try await manager.wait(for: "READY=1") }
        }
        #expect(manager.messages.contains { $0.hasPrefix("STOPPING=1") } == isOn)
    }

    @Test("The node publishes its metrics to the program's backend, without those of the process")
    func metrics() async throws {
        let backend = TestMetrics()
        let text = try await withMetricsFactory(backend) {
            try await withNode { node in
                #expect(await eventually { !backend.counters.isEmpty })
                return await node.metricsText()
            }
        }
        #expect(text.contains("raft_role"))
        #expect(!text.contains("process_open_fds"))
    }

    @Test("Events below the level of the program's logger reach it, because tracing.level has let them pass")
    func logLevel() {
        struct Handler: LogHandler {
            let notes: Notes<String>
            var logLevel = Logger.Level.critical
            var metadata = Logger.Metadata()
            subscript(metadataKey key: String) -> Logger.Metadata.Value? {
                get { metadata[key] }
                set { metadata[key] = newValue }
            }
            func log(event: LogEvent) { notes.add("\(event.message)") }
        }
        let notes = Notes<String>()
        let sink = ProgramLogSink(logger: Logger(label: "raft") { _ in Handler(notes: notes) })
        RaftTracer(sink: sink, level: .info).notice(.nodeStarted, "a test")
        #expect(notes.all == ["a test"])
    }
}
