import RaftCore
import RaftMembership
import RaftProof

@testable import RaftSimulation

// Administrative calls. Their answers are checked against the rules too.
extension SimulatedScenarioCluster {
    func change(_ changes: [MembershipChange]) async throws -> ScenarioOutcome {
        try order(of: cluster.leader) { process, driver, ended in
            core.change(ChangeRequest(changes, expected: nil), on: process, driver: driver) {
                ended($0.map { _ in .done })
            }
        }
    }

    func transferLeadership(to target: NodeID?) async throws -> ScenarioOutcome {
        try order(of: cluster.leader) { process, driver, ended in
            core.transfer(on: process, driver: driver, to: target, givesUp: false) { ended($0.map { _ in .done }) }
        }
    }

    func compact(_ node: NodeID) async throws -> ScenarioOutcome {
        try order(of: try find(node)) { process, _, ended in
            core.askForSnapshot(process.node, compacts: true) { ended($0.map { _ in .done }) }
        }
    }

    /// Calls a node and lets time pass until it has answered.
    private func order(
        of node: SimulatedNode?,
        _ call: (SimulatedProcess, Driver, @escaping @Sendable (Result<ScenarioOutcome, RaftError>) -> Void) -> Void
    ) throws -> ScenarioOutcome {
        guard let process = node?.process, let driver = process.driver else {
            return .rejected("no node can take the request")
        }
        let outcome = Answer<ScenarioOutcome>()
        call(process, driver) { outcome.value = ScenarioOutcome($0) }
        try run(for: timeout) { outcome.value != nil || process.isDead }
        return outcome.value ?? .unknown("no answer")
    }

    func empty(_ node: NodeID) async throws {
        let node = try find(node)
        guard !node.isUp else { throw ScenarioFailure(.level, "node \(node.id) cannot be emptied: it runs") }
        core.empty(node)
    }
}
