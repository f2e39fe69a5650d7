import RaftMembership
import TestHelpers
import Testing

@testable import RaftCore
@testable import RaftSupervisor

/// Enumerates all clusters of one to five voters with one corrupt node or one bad release.
@Suite("Which state is right")
struct DigestTallyTests {
    private struct Node: CustomStringConvertible {
        enum Release: Character, CaseIterable {
            case established = "E", rolledBack = "I", other = "N"
        }

        enum State: UInt64 { case correct, fromBadRelease, corrupt }

        let release: Release
        let state: State
        let isCopy: Bool
        let isOffline: Bool
        let status: RaftStatus

        init(_ release: Release, _ state: State, isCopy: Bool, isOffline: Bool) {
            self.release = release
            self.state = state
            self.isCopy = isCopy
            self.isOffline = isOffline
            var status = RaftStatus(member: Member(id: 1, incarnation: 1), clusterName: "a", role: .follower, term: 1)
            status.executable = release == .other ? 2 : 1
            status.hasInheritedState = release == .rolledBack ? true : nil
            status.copiedAt = isCopy ? 1 : nil
            self.status = status
        }

        var description: String {
            "\(release.rawValue) \(state)" + (isCopy ? " copy" : "") + (isOffline ? " offline" : "")
        }
    }

    /// Calls `body` with each cluster in which a quorum is online and a correct state exists. Any node may be a copy.
    /// A single voter may have a learner, which is the last node.
    private func forEachCluster(voters: Int, _ body: ([Node], Membership) throws -> Void) throws {
        let memberships = try [0, 1].map { learners in
            let ids = (1...voters + learners).map { NodeID(UInt64($0)) }
            var membership = try Membership(
                members: ids.map { .init(member: Member(id: $0, incarnation: 1), addresses: []) },
                voters: Array(ids.prefix(voters)))
            membership.audit.establishedRelease = 1
            return membership
        }
        for wrong in [Node.State.corrupt, .fromBadRelease] {
            let kinds = Node.Release.allCases.flatMap { release in
                (0..<8).map {
                    Node(release, $0 & 4 == 0 ? .correct : wrong, isCopy: $0 & 2 != 0, isOffline: $0 & 1 != 0)
                }
            }
            func visit(_ nodes: [Node]) throws {
                let origins = nodes.filter { $0.state == wrong && !$0.isCopy }
                let hasOneFault =
                    wrong == .corrupt
                    ? origins.count == 1 : !origins.isEmpty && origins.allSatisfy { $0.release != .established }
                guard hasOneFault, nodes.contains(where: { $0.state == .correct }) else { return }
                try body(nodes, memberships[nodes.count - voters])
            }
            func extend(_ nodes: [Node], from first: Int) throws {
                guard 2 * nodes.count(where: \.isOffline) < voters else { return }
                guard nodes.count == voters else {
                    return try (first..<kinds.count).forEach { try extend(nodes + [kinds[$0]], from: $0) }
                }
                try visit(nodes)
                for learner in kinds where voters == 1 && !learner.isOffline {
                    try visit(nodes + [learner])
                }
            }
            try extend([], from: 0)
        }
    }

    /// - Parameter late: A bit for each node whose digest is still being computed.
    private func tally(_ nodes: [Node], in membership: Membership, late: Int = 0) -> DigestTally {
        var digests: [NodeID: StateDigest] = [:]
        for (position, node) in nodes.enumerated() where !node.isOffline {
            let isLate = late & (1 << position) != 0
            digests[NodeID(UInt64(position + 1))] = isLate ? .pending(reason: "") : .value(hash: node.state.rawValue)
        }
        return DigestTally(digests, in: membership) { id in
            let node = nodes[Int(id.rawValue) - 1]
            return node.isOffline ? nil : node.status
        }
    }

    // The counts come from an independent model of the rule, and show that it does not just call everything undecided.
    @Test(
        "No correct state is overwritten, a correct majority stays whole, and a bad release stops at one node (C16)",
        .slow, arguments: [(1, 60, 48), (2, 30, 18), (3, 810, 570), (4, 4058, 3161), (5, 36425, 29359)])
    func allClusters(voters: Int, clusters: Int, undecided: Int) throws {
        var counts = (clusters: 0, undecided: 0)
        try forEachCluster(voters: voters) { nodes, membership in
            let tally = tally(nodes, in: membership)
            counts.clusters += 1
            counts.undecided += tally.isSplit && tally.accepted == nil ? 1 : 0
            func isQuarantined(_ node: Node) -> Bool {
                !node.isOffline && tally.accepted.map { $0 != node.state.rawValue } == true
            }
            try #require(tally.majority ?? Node.State.correct.rawValue == Node.State.correct.rawValue, "\(nodes)")
            try #require(2 * nodes.prefix(voters).count(where: isQuarantined) <= voters, "\(nodes)")
            if 2 * nodes.prefix(voters).count(where: { $0.state == .correct }) > voters {
                try #require(!nodes.contains { $0.state == .correct && isQuarantined($0) }, "\(nodes)")
            }

            let changed = nodes.filter { $0.release != .established || $0.state != .correct }
            guard changed.count == 1, changed[0].release == .other, changed[0].state == .fromBadRelease,
                !nodes.contains(where: \.isOffline), !tally.references.isEmpty
            else { return }
            try #require(isQuarantined(changed[0]), "\(nodes)")
        }
        #expect(counts.clusters == clusters)
        #expect(counts.undecided == undecided)
    }

    @Test(
        "A decision that is taken before all digests are there is the one that they all lead to (C16)", .slow,
        arguments: 1...(isProving ? 5 : 4))
    func lateDigests(voters: Int) throws {
        var early = 0
        try forEachCluster(voters: voters) { nodes, membership in
            let complete = tally(nodes, in: membership)
            let offline = nodes.indices.reduce(0) { $0 | (nodes[$1].isOffline ? 1 << $1 : 0) }
            for late in 1..<(1 << nodes.count) where late & offline == 0 {
                let partial = tally(nodes, in: membership, late: late)
                guard let accepted = partial.accepted else { continue }
                early += 1
                try #require(accepted == complete.majority, "\(nodes), late: \(String(late, radix: 2))")
            }
        }
        #expect((early > 0) == (voters > 2))
    }
}
