import RaftCore
package import RaftMembership

/// A scenario that runs on a cluster. Its methods are the steps from which scenarios are written.
package final class ScenarioRun {
    package let cluster: any ScenarioCluster
    let load: ScenarioLoad
    var report = ScenarioReport()
    /// The last step that was completed, for error messages.
    private(set) var lastStep = "the start"

    init(cluster: any ScenarioCluster, load: ScenarioLoad) {
        self.cluster = cluster
        self.load = load
    }

    package var nodes: [NodeID] { cluster.nodes }

    /// Returns every member except one.
    package func others(than node: NodeID) -> [NodeID] { nodes.filter { $0 != node } }

    /// Waits for a condition.
    package func wait(for what: String, until condition: () async throws -> Bool) async throws {
        try await cluster.advance(what, until: condition)
        lastStep = what
    }

    /// Returns the current leader, or waits for the next one.
    package func leader(among candidates: [NodeID]? = nil) async throws -> NodeID {
        let leader = try await cluster.leader(among: candidates)
        lastStep = "node \(leader) leads"
        return leader
    }

    /// Waits until a number of writes that began after this call are acknowledged. This shows that the cluster serves
    /// clients.
    package func serves(_ when: String, writes: Int = 20) async throws {
        let begin = cluster.now
        try await wait(for: "serves \(when)") { cluster.history.acknowledgedWrites(since: begin) >= writes }
    }

    /// Waits until a node has applied everything that the leader currently reports as committed.
    package func catchesUp(_ node: NodeID) async throws {
        try await wait(for: "node \(node) catches up") {
            guard let leader = try await mostRecentLeader(), let status = try await cluster.status(node) else {
                return false
            }
            return status.term == leader.term && status.leader != nil && status.appliedIndex >= leader.commitIndex
        }
    }

    /// Kills a leader, waits until the others serve clients, and starts it again.
    func lose(leader: NodeID) async throws {
        try await cluster.kill(leader)
        _ = try await self.leader(among: others(than: leader))
        try await serves("without node \(leader)")
        try await cluster.start(leader)
        try await catchesUp(leader)
    }

    /// Starts every member and the load.
    func begin() async throws {
        for node in nodes { try await cluster.start(node) }
        _ = try await leader()
        try await cluster.startLoad(load)
        try await serves("at the start")
    }

    /// Returns the status of the leader with the highest term, if there is one.
    func mostRecentLeader() async throws -> ScenarioStatus? {
        try await cluster.currentLeader()?.status
    }
}
