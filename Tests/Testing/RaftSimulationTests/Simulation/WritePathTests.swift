import RaftCore
import RaftMembership
import RaftTesting
import TestHelpers
import Testing

@testable import RaftSimulation

@Suite("The path of a write in the simulator")
struct WritePathTests {
    private typealias Cluster = SimulatedCluster<RegisterMachine>

    private let second: UInt64 = 1_000_000_000

    /// Returns an idle cluster of one node, whose commits take 10 ms.
    private func start() throws -> (Cluster, SimulatedProcess) {
        var options = ClusterOptions()
        options.nodes = 1
        options.diskDelay = 10_000_000...10_000_000
        let cluster = try Cluster(options, seed: 1) { RegisterMachine() }
        try cluster.run(for: 2 * second)
        let process = try #require(cluster.leader?.process)
        try cluster.run(for: second) { process.storageQueue?.isIdle == true }
        return (cluster, process)
    }

    @Test("A write that arrives during a commit is not a part of it (D1)")
    func writeDuringCommit() throws {
        let (cluster, process) = try start()
        let before = process.node.disk.image.last.index
        for value: UInt64 in [1, 2] {
            cluster.write(.write(key: 0, value: value), at: process) { _ in }
            try cluster.run(for: 1_000_000)
        }
        #expect(process.driver?.engine.log.last.index == before + 2)
        try cluster.run(for: second) { process.node.disk.image.last.index > before }
        #expect(process.node.disk.image.last.index == before + 1)
        try cluster.run(for: second) { process.node.disk.image.last.index > before + 1 }
        #expect(process.node.disk.image.last.index == before + 2)
    }

    @Test("A task waits in simulated time, and a queue holds its proposal meanwhile (W1)")
    func task() throws {
        let (cluster, process) = try start()
        let raft = try #require(cluster.raft(process.node))
        let command = RegisterMachine.Command.write(key: 0, value: 1)
        let payload = TaggedCommand.encode(try RegisterMachine.encoded(command), tag: 7, padding: 5000)
        let task = SimulatedTask(in: process) {
            _ = try? await raft.propose(WatchedCommand(bytes: payload, command: command))
        }
        try cluster.run(for: 5_000_000)
        #expect(!task.hasReturned)
        #expect(raft.driver.heldProposals.map(\.payload) == [payload])
        try cluster.run(for: second)
        #expect(task.hasReturned)
        #expect(raft.driver.heldProposals.isEmpty)
    }

    @Test(
        "A callback that is released unanswered fails the run, unless its process is dead (W1)",
        arguments: [false, true])
    func droppedCallback(isDead: Bool) throws {
        let (cluster, process) = try start()
        withExtendedLifetime(CallWitness(at: process)) {
            if isDead { cluster.core.crash(process.node) }
        }
        #expect(cluster.core.world.violation?.property == (isDead ? nil : "W1"))
    }

    @Test("A run with tasks is the same each time, and leaves nothing in memory", .slow)
    func replay() throws {
        var plan = SimulationPlan(seed: 1)
        plan.end = 10 * second
        weak var core: ClusterCore?
        let reports = try (0..<2).map { _ in
            let simulation = try Simulation(plan, workload: RegisterWorkload(keys: 2), requirements: .short)
            core = simulation.core
            return try simulation.run()
        }
        #expect(reports[0].coverage[.taskAnswered] > 0)
        #expect(reports[0].fingerprint == reports[1].fingerprint)
        #expect(core == nil)
    }
}
