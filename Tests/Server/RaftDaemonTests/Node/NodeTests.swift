import FoundationEssentials
import Logging
import RaftCore
import RaftKeyValue
import RaftMembership
import RaftDaemon
import RaftTracing
import ServiceLifecycle
import Synchronization
import TestHelpers
import Testing

@Suite("A node with a configuration", .timeLimit(.minutes(1)))
struct NodeTests {
    private func configuration(_ directory: String, _ settings: [String] = []) throws -> NodeSettings {
        try load(
            """
            cluster: test
            node: { id: 1, data: \(directory)/data }
            clients: { listen: ["unix:\(directory)/c.sock"] }
            members: ["1=unix:\(directory)/1.sock"]
            raft: { bootstrapDelay: 0s }
            bootstrap: true
            """, settings: settings)
    }

    /// Waits for metrics that satisfy `condition`, until the time limit of the suite.
    private func wait(
        for node: DaemonNode, until condition: (RaftStatus) -> Bool
    ) async throws -> RaftStatus {
        for await metrics in node.raft.statusUpdates where condition(metrics) { return metrics }
        throw DaemonError(.failed, "the node ended first")
    }

    @Test("It forms its cluster, serves, shuts down with its task, and knows its cluster after a restart")
    func lifecycle() async throws {
        try await withTemporaryDirectory { directory in
            var cluster: ClusterID?
            for round in 1...2 {
                let node = try await DaemonNode.start(
                    configuration: try configuration(directory), registry: try builtins(), tracer: .silent)
                try await withThrowingTaskGroup(of: Void.self) { group in
                    group.addTask { try await node.run() }
                    let metrics = try await wait(for: node) { $0.role == .leader && $0.appliedIndex == $0.lastIndex }
                    #expect(metrics.cluster != nil)
                    #expect(cluster == nil || cluster == metrics.cluster, "round \(round)")
                    cluster = metrics.cluster
                    let command = try KeyValueMachine.encoded(.put(key: [1], value: [UInt8(round)]))
                    _ = try await node.raft.propose(command)
                    #expect(FileManager.default.fileExists(atPath: "\(directory)/c.sock"))
                    group.cancelAll()
                    try await group.waitForAll()
                }
                #expect(!FileManager.default.fileExists(atPath: "\(directory)/c.sock"))
            }
            let report = try InspectionReport.lmdb("\(directory)/data")
            #expect(report.isIntact)
            #expect(report.node == 1)
            #expect(report.log?.hardState?.cluster == cluster?.description)
            #expect(report.log?.hardState?.startCounter == 2)
            #expect(report.log?.membership.map(\.role) == ["voter"])
            #expect(report.text.contains("every checksum matches"))
            #expect(try report.json().contains("\"startCounter\" : 2"))
        }
    }

    @Test("It shuts down with its service group")
    func gracefulShutdown() async throws {
        try await withTemporaryDirectory { directory in
            let sink = MemorySink()
            let node = try await DaemonNode.start(
                configuration: try configuration(directory, ["storage.module=memory"]),
                registry: try builtins(), tracer: RaftTracer(sink: sink, level: .info))
            let group = ServiceGroup(
                configuration: .init(services: [.init(service: node)], logger: .init(label: "test")))
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                tasks.addTask { try await group.run() }
                _ = try await wait(for: node) { $0.role == .leader }
                await group.triggerGracefulShutdown()
                try await tasks.waitForAll()
            }
            #expect(sink.events(of: .nodeStopped).count == 1)
            #expect(try await node.raft.waitUntilStopped() == nil)
        }
    }

    @Test("It ends with the error of a state machine that cannot write its state (C5)", .slow)
    func failure() async throws {
        try await withTemporaryDirectory { directory in
            let registry = try builtins(.machine("broken") { _ in BrokenMachine() })
            let configuration = try load(
                "node: { id: 1 }\nmembers: ['1=unix:\(directory)/1.sock']\nbootstrap: true",
                settings: ["storage.module=memory", "machine.module=broken"], registry: registry)
            let node = try await DaemonNode.start(configuration: configuration, registry: registry, tracer: .silent)
            let error = try await withThrowingTaskGroup(of: RaftError?.self) { group in
                group.addTask {
                    do {
                        try await node.run()
                        return nil
                    } catch let error as RaftError {
                        return error
                    }
                }
                _ = try await wait(for: node) { $0.role == .leader }
                _ = try? await node.raft.propose([])
                return try await group.next() ?? nil
            }
            #expect(error?.code == .failed)
            #expect(error?.message.contains("out of order") == true)
        }
    }

    @Test("It goes on when its state machine halts, and says before which entry (C11)", .slow)
    func halt() async throws {
        try await withTemporaryDirectory { directory in
            let registry = try builtins(.machine("failing") { _ in FailingMachine() })
            let configuration = try load(
                "node: { id: 1 }\nmembers: ['1=unix:\(directory)/1.sock']\nbootstrap: true",
                settings: ["storage.module=memory", "machine.module=failing"], registry: registry)
            let sink = MemorySink()
            let node = try await DaemonNode.start(
                configuration: configuration, registry: registry, tracer: RaftTracer(sink: sink, level: .info))
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await node.run() }
                _ = try await wait(for: node) { $0.role == .leader }
                let error = await #expect(throws: RaftError.self) { try await node.raft.propose([7]) }
                #expect(error?.outcome == .unknown)
                // Updates come after the events that they describe.
                let status = try await wait(for: node) { $0.halt != nil }
                #expect(status.role == .leader && status.halt?.reason.contains("not today") == true)
                #expect(sink.events(of: .machineHalted).count == 1)
                group.cancelAll()
                try await group.waitForAll()
            }
        }
    }

    @Test("It does not start if its directory or an address is in use, and leaves nothing behind")
    func startErrors() async throws {
        try await withTemporaryDirectory { directory in
            let registry = try builtins()
            let first = try await DaemonNode.start(
                configuration: try configuration(directory), registry: registry, tracer: .silent)
            let locked = await #expect(throws: StorageError.self) {
                try await DaemonNode.start(
                    configuration: try configuration(directory), registry: registry, tracer: .silent)
            }
            #expect(locked?.code == .locked)
            await #expect(throws: TransportError.self, "the members' address is taken") {
                try await DaemonNode.start(
                    configuration: try configuration(directory, ["node.data=\(directory)/other"]), registry: registry,
                    tracer: .silent)
            }
            let elsewhere = ["node.data=\(directory)/third", "transport.listen=unix:\(directory)/3.sock"]
            await #expect(throws: TransportError.self, "the clients' address is taken") {
                try await DaemonNode.start(
                    configuration: try configuration(directory, elsewhere), registry: registry, tracer: .silent)
            }
            #expect(!FileManager.default.fileExists(atPath: "\(directory)/3.sock"))
            await first.shutdown()
            let foreign = await #expect(throws: StorageError.self) {
                try await DaemonNode.start(
                    configuration: try configuration(directory, ["cluster=another"]), registry: registry,
                    tracer: .silent)
            }
            #expect(foreign?.code == .foreign)
            #expect(foreign?.message.contains("\n") == false)
        }
    }

    @Test("A failed start leaves the recording of the previous process in place")
    func recordingOutlivesFailedStarts() async throws {
        try await withTemporaryDirectory { directory in
            let path = "\(directory)/1.trace"
            let settings = ["tracing.recorderFile=\(path)"]
            let registry = try builtins()
            func process(_ path: String) throws -> [UInt8] {
                Array(try Data(contentsOf: URL(fileURLWithPath: path)).prefix(256))
            }
            do {
                let node = try await DaemonNode.start(
                    configuration: try configuration(directory, settings), registry: registry)
                await node.shutdown()
            }
            let before = try process(path)
            for _ in 0..<2 {
                let start = {
                    _ = try await DaemonNode.start(
                        configuration: try configuration(directory, settings + ["cluster=another"]), registry: registry)
                }
                var error = await #expect(throws: (any Error).self) { try await start() }
                // The first node releases its recording a moment after its shutdown.
                while error is FlightRecorderError {
                    await Task.yield()
                    error = await #expect(throws: (any Error).self) { try await start() }
                }
                #expect(error is StorageError)
                #expect(try process(path) == before)
            }
        }
    }

    @Test("A node with history does not form a cluster again (M9)")
    func history() async throws {
        try await withTemporaryDirectory { directory in
            let first = try await DaemonNode.start(
                configuration: try configuration(directory), registry: try builtins(), tracer: .silent)
            let cluster = try await first.raft.bootstrap([1: "unix:\(directory)/1.sock"])
            await first.shutdown()

            let sink = MemorySink()
            let members = "members=1=unix:\(directory)/1.sock,2=unix:\(directory)/2.sock"
            let node = try await DaemonNode.start(
                configuration: try configuration(directory, [members]), registry: try builtins(),
                tracer: RaftTracer(sink: sink, level: .trace))
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await node.run() }
                let metrics = try await wait(for: node) { $0.role == .leader }
                #expect(metrics.cluster == cluster)
                #expect(metrics.membership.members.count == 1)
                group.cancelAll()
                try await group.waitForAll()
            }
            #expect(sink.events(of: .formationRejected).isEmpty)
        }
    }
}

/// A state machine that cannot commit a command.
private final class BrokenMachine: StoredStateMachine {
    private let isChanged = Mutex(false)

    func apply(_ command: [UInt8], at entry: EntryPosition) -> [UInt8] {
        isChanged.withLock { $0 = true }
        return command
    }
    func open() -> [StateRecord] { [] }
    func commit(_ changes: [StateRecord]) throws {
        if isChanged.withLock({ $0 }) { throw StorageError(.io, "out of order") }
    }
    func rollback() {}
    func sync() -> @Sendable () throws -> Void { {} }
    func install(_ source: SnapshotSource, records: [StateRecord]) {}
    func makeTemporary() -> BrokenMachine { BrokenMachine() }
    func close() {}
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
    func answer(_ query: [UInt8]) -> [UInt8] { query }
}

/// Fails at every command.
private struct FailingMachine: StateMachine {
    struct Defect: Error, CustomStringConvertible {
        var description: String { "not today" }
    }

    mutating func apply(_ command: [UInt8], at entry: EntryPosition) throws -> [UInt8] { throw Defect() }
    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { [UInt8](bytes) }
}
