import RaftCore
import TestHelpers
import Testing

@testable import RaftSimulation
@testable import RaftTesting
@testable import StockDaemon

/// Rules C9 and C10 with the state machine of the guide "Changing a state machine", whose second release has a new
/// command.
@Suite("A rolling upgrade in the simulator", .slow)
struct UpgradeTests {
    @Test("New commands are taken as soon as all nodes have the new release, and the states stay equal (C9, C10)")
    func upgrade() throws {
        let bench = try UpgradeBench(seed: 1)
        try bench.load(for: 3_000_000_000)
        #expect(bench.refusals.contains(.refused), "the old release cannot decode the new command")
        try bench.start(nodes: 2, isNew: true)
        #expect(bench.versions == [1, 1, 1] && bench.refusals.contains(.notSupported))
        try bench.start(nodes: 3, isNew: true)
        try bench.load(for: 3_000_000_000)
        #expect(bench.versions == [2, 2, 2])
        let states = try bench.states()
        #expect(states.count == 3 && Set(states).count == 1 && bench.applied > 300)
        #expect(String(decoding: states.first ?? [], as: UTF8.self).contains("prices"))
    }

    @Test("While one node has the old release, the others can go back to it, and the states stay equal (C10)")
    func rollback() throws {
        let bench = try UpgradeBench(seed: 2)
        try bench.load(for: 3_000_000_000)
        try bench.start(nodes: 2, isNew: true)
        try bench.start(nodes: 2, isNew: false)
        try bench.load(for: 2_000_000_000)
        #expect(bench.versions == [1, 1, 1])
        let states = try bench.states()
        #expect(states.count == 3 && Set(states).count == 1 && bench.applied > 200)
    }
}

/// A cluster under load, whose nodes are started again with another release.
///
/// Unchecked, because a simulation is confined to one thread.
private final class UpgradeBench: @unchecked Sendable {
    private let cluster: SimulatedCluster<AnyStateMachine>
    /// Whether the next process has the new release.
    private let startsNew: Shared<Bool>
    private var calls = 0
    private(set) var applied = 0
    private(set) var refusals: [RaftError.Code] = []

    init(seed: UInt64) throws {
        let startsNew = Shared(false)
        self.startsNew = startsNew
        cluster = try SimulatedCluster(
            ClusterOptions(), seed: seed,
            makeMachine: {
                startsNew.value ? AnyStateMachine(Second.Stock()) : AnyStateMachine(First.Stock())
            })
    }

    /// Starts the first nodes again, one after another, while clients go on.
    func start(nodes count: Int, isNew: Bool) throws {
        startsNew.value = isNew
        for node in cluster.core.nodes.prefix(count) {
            cluster.core.shutDown(node, restartAfter: 100_000_000)
            try load(for: 2_000_000_000)
        }
    }

    /// Calls the nodes in turn for this time. Every fourth command is one of the new release.
    func load(for nanoseconds: UInt64) throws {
        for _ in 0..<Int(nanoseconds / 20_000_000) {
            calls += 1
            let command: Second.Stock.Command =
                calls % 4 == 0 ? .setPrice(item: "a", price: calls) : .deliver(item: "a", amount: 1)
            let bytes = try Second.Stock.encoded(command)
            cluster.raft(cluster.core.nodes[calls % 3])?.propose(
                encoded: bytes
            ) { [unowned self] in ended($0) }
            try cluster.run(for: 20_000_000)
        }
    }

    private func ended(_ result: Result<(output: [UInt8], index: LogIndex), RaftError>) {
        switch result {
        case .success: applied += 1
        case .failure(let error): refusals.append(error.code)
        }
    }

    /// The version that each node knows to be in use.
    var versions: [Int] {
        cluster.core.nodes.compactMap { $0.process?.driver?.engine.committed.membership.machineVersion }
    }

    /// The state of each state machine after all commands.
    func states() throws -> [[UInt8]] {
        try cluster.run(for: 5_000_000_000)
        let states = Shared<[[UInt8]]>([])
        for node in cluster.core.nodes {
            cluster.raft(node)?.read(
                .stale,
                completion: { result in
                    guard let machine = try? result.get().visible.machine, let view = try? machine.snapshot() else {
                        return
                    }
                    states.value.append((try? view.bytes()) ?? [])
                })
        }
        try cluster.run(for: 1_000_000_000)
        return states.value
    }
}
