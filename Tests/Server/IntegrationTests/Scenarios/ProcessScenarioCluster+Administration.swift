import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import RaftProof

// Each call uses its own client, which finds the leader, as `raftctl` does.
extension ProcessScenarioCluster {
    func change(_ changes: [MembershipChange]) async throws -> ScenarioOutcome {
        try await order { _ = try await $0.change(changes) }
    }

    func transferLeadership(to target: NodeID?) async throws -> ScenarioOutcome {
        try await order { _ = try await $0.transferLeadership(to: target) }
    }

    func compact(_ node: NodeID) async throws -> ScenarioOutcome {
        try await order(of: node) { _ = try await $0.compact() }
    }

    /// Sends an administrative request.
    /// - Parameter node: The node to ask; nil for the current leader.
    private func order(
        of node: NodeID? = nil, _ call: (RaftClient) async throws -> Void
    ) async throws -> ScenarioOutcome {
        let endpoints = node.map { [number($0)] } ?? processes.ids + processes.spares
        let client = try processes.client(endpoints, followsLeader: node == nil, timeout: time.timeout)
        do {
            try await call(client)
            return .done
        } catch let error as RaftError where error.outcome == .rejected {
            return .rejected("\(error)")
        } catch {
            return .unknown("\(error)")
        }
    }

    func empty(_ node: NodeID) async throws {
        guard !processes.isRunning(number(node)) else {
            throw ScenarioFailure(.level, "node \(node) cannot be emptied: it runs")
        }
        try FileManager.default.removeItem(atPath: processes.path("\(number(node))"))
    }
}
