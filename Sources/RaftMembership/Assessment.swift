/// The health of a cluster, as far as its members have proven it (rule H2).
///
/// The leader computes it, and sends it to the other members. A node without a leader claims nothing.
public struct Assessment: Hashable, Codable, Sendable {
    /// Whether the leader serves, has recently committed an entry, and admits an ordinary small command.
    public package(set) var isWritable = false
    /// The number of members that may fail at once, whichever they are, while writes continue; zero unless writable.
    public package(set) var canLose = 0
    /// Whether all members in any one zone may fail at once while writes continue; nil if no member reports a zone.
    public package(set) var canLoseZone: Bool?
    /// Whether the cluster is writable, all members store and serve, and all voters reach each other.
    /// It is false while a divergence of states is on record (rule H4), and on a node that compares no states.
    public package(set) var isHealthy = false
    /// The standings of all members, sorted by id; empty without a leader.
    public package(set) var standings: [Standing] = []
    /// The members that lack a link to a voter on which `canLose` counts. A broken link puts only one of its ends here,
    /// and never the leader.
    package var unlinked: [NodeID] = []

    package init() {}

    /// Returns the standing of a member. That of an unknown node proves nothing.
    public func standing(of node: NodeID) -> Standing { standings.first { $0.node == node } ?? Standing(of: node) }
}

extension Membership {
    /// Assesses a cluster with this configuration. It is the only definition of writable, can lose N, and healthy.
    /// - Parameter acceptsWrites: Whether the leader has recently committed an entry, and admits an ordinary small
    ///   command.
    package func assess(_ standings: [Standing], leader: NodeID, acceptsWrites: Bool) -> Assessment {
        func standing(_ id: NodeID) -> Standing { standings.first { $0.node == id } ?? Standing(of: id) }
        var result = Assessment()
        result.standings = members.map { standing($0.member.id) }

        let mesh = fullMesh(of: result.standings, leader: leader)
        result.unlinked = unlinked(among: result.standings, from: mesh, leader: leader)

        result.isWritable = acceptsWrites && standing(leader).serves
        if standings.contains(where: { $0.zone != nil }) {
            result.canLoseZone = result.isWritable && canLoseZone(of: mesh)
        }
        guard result.isWritable else { return result }

        result.canLose = max(0, tolerance(of: mesh))
        result.isHealthy = result.standings.allSatisfy { standing in
            let isCounted = !isVoter(standing.node) || mesh.contains(standing)
            return standing.stores && standing.serves && isCounted
        }
        // Members that serve different states are not healthy, and a repaired one needs an operator's look (H4).
        if audit.isUndecided || audit.verdicts.contains(where: { slot(of: $0.node) != nil }) {
            result.isHealthy = false
        }
        return result
    }

    /// Returns the number of voters that a full mesh can lose; negative if it lacks a quorum, or a voter that serves.
    func tolerance(of mesh: [Standing]) -> Int {
        func spare(in half: [NodeID]) -> Int { mesh.count { half.contains($0.node) } - (half.count / 2 + 1) }
        let successors = mesh.count { $0.serves && voters.contains($0.node) }
        return min(spare(in: voters), outgoingVoters.map(spare) ?? .max, successors - 1)
    }

    /// Returns whether a full mesh can lose any one zone. A voter that names no zone may be in each of them.
    func canLoseZone(of mesh: [Standing]) -> Bool {
        guard !mesh.isEmpty else { return false }
        return mesh.allSatisfy { lost in tolerance(of: mesh.filter { $0.zone != nil && $0.zone != lost.zone }) >= 0 }
    }

    /// Returns the members, other than the leader, that lack a link to a voter of a full mesh.
    func unlinked(among standings: [Standing], from mesh: [Standing], leader: NodeID) -> [NodeID] {
        standings.filter { $0.node != leader && brokenLinks(of: $0, to: mesh) > 0 }.map(\.node)
    }

    /// Returns a large set of voters that store, and all reach each other.
    ///
    /// It is not enough that one voter reaches a quorum. A crash during writes can leave any survivor with the longest
    /// log, and that one votes for no other (§5.4.1). In a full mesh it wins, and hands over if it does not serve.
    /// The largest mesh is expensive to find. A smaller one only understates what the cluster can lose.
    func fullMesh(of standings: [Standing], leader: NodeID) -> [Standing] {
        var mesh = standings.filter { $0.stores && isVoter($0.node) }
        while true {
            let candidates = mesh.filter { $0.node != leader }.map {
                (broken: brokenLinks(of: $0, to: mesh), isIdle: $0.serves ? 0 : 1, node: $0.node)
            }
            guard let worst = candidates.max(by: { $0 < $1 }), worst.broken > 0 else { return mesh }
            mesh.removeAll { $0.node == worst.node }
        }
    }

    /// Returns the number of `voters` to which a member has no working link. Between voters, both ends must confirm it.
    private func brokenLinks(of member: Standing, to voters: [Standing]) -> Int {
        let votes = isVoter(member.node)
        return voters.count { voter in
            let isLinked = member.reaches.contains(voter.node) && (!votes || voter.reaches.contains(member.node))
            return voter.node != member.node && !isLinked
        }
    }
}
