package import RaftCore
package import RaftMembership

/// Declares the state of one voter right, and has the diverged ones repaired from it (rules H4, H9).
package struct KeepState: OperatorCall {
    package struct Reply: Codable {
        /// Whether the decision is committed. If not, the voter has become the leader, and the call must be repeated.
        var isKept: Bool

        package init(isKept: Bool) { self.isKept = isKept }
    }

    package static let name = "keep_state"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)

    package var node: NodeID
}

/// Removes the warnings about states that had diverged, and allows another repair within the day (rule H4).
package struct ClearDivergence: OperatorCall {
    package struct Reply: Codable {
        package init() {}
    }

    package static let name = "clear_divergence"
    package static let policy = CallPolicy(role: .operate, target: .leader, isChange: true)
}

extension RaftClient {
    /// Makes a voter the leader, and has the members whose states are in doubt repaired from it.
    package func keepState(of node: NodeID) async throws(RaftError) {
        for _ in 0..<3 {
            if try await call(KeepState(node: node)).isKept { return }
        }
        throw RaftError(.transferFailed, "node \(node) does not stay the leader: see raftctl status, and retry")
    }

    package func clearDivergence() async throws(RaftError) { _ = try await call(ClearDivergence()) }
}
