import CoreMetrics
import Glibc
import MetricsTestKit
import RaftMemory
import RaftService
import TestHelpers
import Testing

@Suite("A node as a service", .timeLimit(.minutes(1)))
struct ServiceTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    @Test("Three services form a cluster, and the leader hands itself and its work over at a shutdown (M9, T3)", .slow)
    func transferAtShutdown() async throws {
        let nodes = try await Embedded.cluster(in: directory)
        let notes = Notes()
        let work = nodes.map { node in
            Running(node.raft.whileLeading { notes.add("\($0)") })
        }
        let term = await nodes[0].raft.status().term
        await notes.expect(["\(term)"])
        try await nodes[0].running.stop()
        #expect(nodes[0].events.events(of: .transferCompleted).first?.message.contains("was transferred to") == true)
        #expect(try await nodes[0].raft.waitUntilStopped() == nil)
        await notes.expect(["\(term)", "\(term.next)"])
        #expect(try await nodes[1].raft.propose(5) == 5)
        // The work of the first node has outlived its node without an error.
        for each in work { try await each.stop() }
        for node in nodes.dropFirst() { await node.raft.shutdown() }
    }

    @Test("A node with other members says that it compares no states, until it has a service (H2)", .slow)
    func bareNodes() async throws {
        let network = MemoryNetwork()
        var nodes: [Raft<Tally>] = []
        for id: NodeID in [1, 2] {
            let transport = TransportProvider.memory("\(id)", on: network)
            nodes.append(try await Raft.start(Tally(), as: id, storage: .memory, transport: transport, tracer: .silent))
        }
        #expect(await !nodes[0].status().skipsComparisons)
        try await nodes[0].bootstrap([1: "memory:1", 2: "memory:2"])
        let service = Running(RaftService(nodes[1]))
        let isHealthy = RaftCondition("health") { $0.assessment.isHealthy }
        #expect(try await !nodes[1].wait(for: isHealthy).skipsComparisons)

        let bare = try await nodes[0].wait(for: RaftCondition("a quorum") { $0.assessment.isWritable })
        #expect(bare.skipsComparisons)
        #expect(!bare.assessment.isHealthy)
        #expect(bare.description.hasSuffix(", states are not compared (use withRaft or RaftService)"))
        await nodes[0].shutdown()
        try await service.stop()
    }

    @Test("A service that waits for the other members stops when it is asked to", arguments: [false, true])
    func forming(isCancelled: Bool) async throws {
        let node = try await Embedded(1, of: [1, 2], in: directory)
        #expect(await eventually { !node.events.events(of: .listenerStarted).isEmpty })
        if isCancelled {
            node.running.task.cancel()
            _ = await node.running.task.result
        } else {
            try await node.running.stop()
        }
        #expect(node.events.events(of: .nodeStopped).count == 1)
    }

    @Test("A node that is not among the first members says so, and joins when the leader adds it")
    func newcomer() async throws {
        let first = try await Embedded(1, of: [1], in: directory)
        let second = try await Embedded(2, of: [1], in: directory)
        #expect(await eventually { second.events.events(of: .settingsHint).count == 1 })
        try await first.raft.wait(for: .role(.leader))
        #expect(try await first.raft.propose(3) == 3)
        try await first.raft.change([.add(2, addresses: [directory.socket("2")])])
        #expect(try await second.raft.query("total") == 3)
        for node in [first, second] { try await node.running.stop() }
    }

    @Test("A wrong address or member ends the service and the node", arguments: [false, true])
    func mistakes(inAddress: Bool) async throws {
        let raft = try await Raft.start(
            Tally(), as: 1, storage: .memory, transport: .memory("1", on: MemoryNetwork()), tracer: .silent)
        let service =
            inAddress
            ? RaftService(raft, admin: "tcp:127.0.0.1:0")
            : RaftService(raft, bootstrap: [0: "memory:0", 1: "memory:1"])
        let error = await #expect(throws: (any Error).self) { try await service.run() }
        #expect("\(error as Any)".contains(inAddress ? "TLS" : "ids start at 1"))
        #expect(try await raft.waitUntilStopped() == nil)
    }

    @Test("The service throws the reason when the node stops itself (D2)")
    func failure() async throws {
        let node = try await Embedded(1, of: [1], in: directory)
        try await node.raft.wait(for: .role(.leader))
        #expect(rename(directory.path + "/1", directory.path + "/moved") == 0)
        let error = await #expect(throws: RaftError.self) { try await node.running.task.value }
        let reason = try await node.raft.waitUntilStopped()
        #expect(error != nil && error == reason)
    }

    @Test("A halted state machine ends the service only if that is chosen (C11)", arguments: [false, true])
    func halt(stops: Bool) async throws {
        var options = RaftServiceOptions()
        options.stopsWhenHalted = stops
        let node = try await Embedded(1, of: [1], in: directory, options: options)
        try await node.raft.wait(for: .role(.leader))
        await #expect(throws: RaftError.self) { try await node.raft.propose(0) }
        guard stops else {
            try await node.raft.wait(for: RaftCondition("the halt") { $0.halt != nil })
            return try await node.running.stop()
        }
        let error = await #expect(throws: RaftError.self) { try await node.running.task.value }
        #expect(error?.code == .halted && error?.message.contains("Broken") == true)
    }

    @Test("Metrics go to the backend of swift-metrics")
    func metrics() async throws {
        let backend = TestMetrics()
        let node = try await withMetricsFactory(backend) { try await Embedded(1, of: [1], in: directory) }
        let dimensions = [("cluster", "raft"), ("node", "1")]
        #expect(await eventually { (try? backend.expectGauge("raft_commit_index", dimensions)) != nil })
        try await node.running.stop()
    }
}
