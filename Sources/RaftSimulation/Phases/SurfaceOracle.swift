import RaftCore
import RaftMembership

/// Judges `/readyz?voter` and the gateways by the faults and the disks, in phases 2 and 3 (rule H6).
///
/// Both follow the facts with a delay. So an answer is wrong only if it contradicts them for longer than a limit.
struct SurfaceOracle {
    private struct Contradiction {
        let what: String
        /// The time that it may last beyond the limit, in nanoseconds.
        var grace: UInt64 = 0
    }

    /// The five seconds after which a gateway reopens, on a clock that is a tenth slow.
    private static let openingDelay: UInt64 = 5_600_000_000

    private unowned let core: ClusterCore
    /// The time since which each contradiction has lasted.
    private var since: [String: Instant] = [:]

    init(of core: ClusterCore) { self.core = core }

    /// Returns a contradiction that has lasted for longer than `limit` nanoseconds; nil if there is none.
    /// - Parameter claims: The claims of the members.
    mutating func review(_ claims: [HealthClaim], in configurations: [Membership], limit: UInt64) -> String? {
        let now = core.world.now
        let found = contradictions(ofVoterProbes: claims, in: configurations) + contradictions(ofGateways: claims)
        let starts = found.map { ($0.what, since[$0.what] ?? now) }
        since = Dictionary(starts) { first, _ in first }
        return found.first { now - since[$0.what, default: now] > limit + $0.grace }?.what
    }

    private func contradictions(ofVoterProbes claims: [HealthClaim], in configurations: [Membership]) -> [Contradiction]
    {
        let passing = claims.filter(\.isReadyAsVoter)
        var found: [String] = []
        for node in passing.map(\.node) {
            // With the autopilot, a spare passes too.
            if core.options.autopilot == nil, !configurations.contains(where: { $0.isVoter(node.id) }) {
                found.append("node \(node.id) passes /readyz?voter, but does not vote")
            }
            let last = node.disk.image.last.index
            if core.options.hasOneHistory, last < core.properties.lastCommitted {
                found.append("node \(node.id) passes /readyz?voter, but stores no entry after \(last)")
            }
        }
        // A voter that is low on space may pass without storing, and its links then count for no quorum.
        let voters = passing.filter(\.standing.stores).map(\.node).filter { node in
            configurations.allSatisfy { $0.isVoter(node.id) }
        }
        for node in voters {
            for other in voters where other !== node && !core.network.isOpen(node.index, other.index) {
                found.append("voters \(node.id) and \(other.id) pass /readyz?voter, but their link is cut")
            }
        }
        return found.map { Contradiction(what: $0) }
    }

    private func contradictions(ofGateways claims: [HealthClaim]) -> [Contradiction] {
        let isServedElsewhere = claims.contains { $0.isGatewayOpen == true && $0.standing.serves }
        return claims.filter { $0.isGatewayOpen == false }.compactMap { claim in
            // A node that is cut off may not have learned that it was added again.
            guard claim.node.process?.driver?.engine.isRemoved != true else { return nil }
            let closed = "the gateway of node \(claim.node.id) stays closed"
            guard isServedElsewhere else { return Contradiction(what: "\(closed), but no other serves") }
            // While nothing commits, a node with a full or hung disk still serves. It is unready all the same, until
            // its next retry finds space (rule D4).
            let awaitsRetry = claim.node.process?.driver?.engine.logSpace.isFull == true
            let hasDiskFault = claim.node.disk.isFull || awaitsRetry || claim.node.hungQueues.contains(.storage)
            guard claim.standing.serves, !hasDiskFault else { return nil }
            return Contradiction(what: "\(closed), but the node serves", grace: Self.openingDelay)
        }
    }
}
