import RaftCore
package import RaftMembership

// Administrative calls, repeated until they succeed.
extension ScenarioRun {
    /// Makes exactly these nodes the voting members, by one membership change.
    package func setMembers(_ goal: [NodeID]) async throws {
        var answer: ScenarioOutcome?
        do {
            try await wait(for: "the members are \(names(goal))") {
                guard let membership = try await mostRecentLeader()?.membership?.membership, !membership.isJoint else {
                    return false
                }
                let changes = changes(goal, membership)
                if changes.isEmpty { return true }
                answer = try await cluster.change(changes)
                return false
            }
        } catch let failure as ScenarioFailure where failure.kind == .overdue {
            throw ScenarioFailure(.overdue, "\(failure.message); the last answer: \(answer.map { "\($0)" } ?? "none")")
        }
    }

    private func changes(_ goal: [NodeID], _ now: Membership) -> [MembershipChange] {
        var changes: [MembershipChange] = []
        for id in goal where !now.isVoter(id) {
            changes.append(now.slot(of: id) == nil ? .add(id, addresses: [cluster.address(of: id)]) : .promote(id))
        }
        for record in now.members where !goal.contains(record.member.id) { changes.append(.remove(record.member.id)) }
        return changes
    }

    private func names(_ nodes: [NodeID]) -> String { nodes.sorted().map(\.description).joined(separator: ", ") }

    /// Waits until a removed node knows that it was removed (rule M6), and stops it.
    package func dismiss(_ node: NodeID) async throws {
        try await wait(for: "node \(node) knows that it was removed") {
            try await cluster.status(node)?.role == .removed
        }
        try await cluster.kill(node)
    }

    /// Hands leadership over to a node, or from the current leader to the best other one.
    /// - Returns: the number of calls that this took; 0 if the node leads already.
    @discardableResult
    package func transferLeadership(to target: NodeID?) async throws -> Int {
        let old = try await leader()
        var calls = 0
        try await wait(for: "leadership goes to \(target.map { "node \($0)" } ?? "another node")") {
            guard let now = try await cluster.currentLeader()?.id else { return false }
            if let target, now == target { return true }
            if target == nil, now != old { return true }
            calls += 1
            _ = try await cluster.transferLeadership(to: target)
            return false
        }
        return calls
    }

    /// Lets a node take a snapshot and compact its log, until the entry at `index` is gone.
    package func compact(_ node: NodeID, beyond index: LogIndex) async throws {
        try await wait(for: "node \(node) compacts its log beyond entry \(index)") {
            if let status = try await cluster.status(node), status.purgedIndex > index { return true }
            _ = try await cluster.compact(node)
            return false
        }
    }
}
