import RaftCore
import RaftKeyValue
import RaftSupervisor
import RaftTracing
import TestHelpers
import Testing

@testable import RaftDaemon
@testable import RaftService

@Suite("The status of a cluster at a limit of its capacity", .timeLimit(.minutes(1)))
struct CapacityTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func withNode<Machine: StateMachine>(
        _ machine: Machine, _ more: [String: String] = [:],
        body: @escaping @Sendable (EmbeddedNode<Machine>) async throws -> Void
    ) async throws {
        let own = [
            "node.id": "1", "storage.module": "memory", "members": "1=unix:\(directory.path)/1.sock",
            "bootstrap": "true", "raft.bootstrapDelay": "0s", "tracing.sink": "test",
        ]
        try await withRaft(
            machine, settings: RaftSettings(overrides: own.merging(more) { $1 }),
            modules: [.directSink("test") { _ in MemorySink() }], body: body)
    }

    /// Returns the first diagnosis whose problems of the state have these severities.
    private func diagnosis(of node: EmbeddedNode<some StateMachine>, with severities: [RaftProblem.Severity])
        async throws -> Diagnosis
    {
        while true {
            let diagnosis = Diagnosis(try await node.node.service.supervisor.survey())
            let found = diagnosis.problems.filter { $0.kind == .stateMachine }.map(\.severity)
            if found == severities, diagnosis.level != .unavailable { return diagnosis }
        }
    }

    @Test("It warns before idempotency keys fill their memory, and then says that writes fail (W12, H6)", .slow)
    func keys() async throws {
        // Each key counts with 260 bytes.
        try await withNode(Register(), ["raft.idempotencyKeyBytes": "2600"]) { node in
            for number in 1...9 { _ = try await node.propose(number, idempotencyKey: "key\(number)") }
            let early = try await diagnosis(of: node, with: [.warning])
            #expect(early.problems.contains { $0.message.contains("idempotency keys is nearly full: they take 90%") })
            #expect(early.headline.hasPrefix("cluster raft is degraded: node 1 leads"))

            _ = try await node.propose(0, idempotencyKey: "last")
            let error = await #expect(throws: RaftError.self) { try await node.propose(0, idempotencyKey: "more") }
            #expect(error?.code == .overloaded)
            let late = try await diagnosis(of: node, with: [.critical])
            #expect(late.headline.hasPrefix("cluster raft is degraded: writes with a new idempotency key fail"))
            let text = await node.metricsText()
            #expect(text.contains("\nraft_idempotency_keys_bytes 2600\n"))
            #expect(text.contains("\nraft_idempotency_keys_limit_bytes 2600\n"))
        }
    }

    @Test("Expired keys do not count, although an idle cluster has no entry that removes them (W12, H5)", .slow)
    func idle() async throws {
        let settings = [
            "raft.idempotencyKeyBytes": "1", "raft.idempotencyKeyTimeout": "1s", "raft.scrubInterval": "0s",
        ]
        try await withNode(Register(), settings) { node in
            _ = try await node.propose(1, idempotencyKey: "first")
            #expect(await eventually { await node.node.raft.metrics().idempotencyKeyBytes == 0 })
            #expect(try await node.propose(2, idempotencyKey: "second") == 2)
        }
    }

    @Test("Only the limit of the leader is a problem, because it decides (W12)")
    func follower() async throws {
        try await withNode(Register(), ["raft.idempotencyKeyBytes": "1"]) { node in
            _ = try await node.propose(1, idempotencyKey: "key")
            var metrics = await node.node.raft.metrics()
            #expect(NodeProblems.problem(ofIdempotencyKeys: metrics)?.severity == .critical)
            metrics.status.role = .follower
            #expect(NodeProblems.problem(ofIdempotencyKeys: metrics) == nil)
        }
    }

    @Test("The headline of a full key-value store says that puts fail (H6)", .slow)
    func store() async throws {
        try await withNode(KeyValueMachine()) { node in
            _ = try await node.propose(.setLimits(KeyValueLimits(sizeBytes: 1000)))
            _ = try await node.propose(.put(key: [1], value: Array(repeating: 0, count: 2000)))
            let headline = try await diagnosis(of: node, with: [.critical]).headline
            #expect(headline.hasPrefix("cluster raft is degraded: the key-value store is full, so puts and new leases"))
        }
    }
}
