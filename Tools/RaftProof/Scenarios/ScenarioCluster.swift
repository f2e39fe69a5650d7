import RaftCore
package import RaftMembership

/// A cluster on which scenarios run: simulated, or with real processes. Its state machine is a key-value map of
/// strings.
///
/// The protocol allows simulated time: a scenario makes one call after the other, and time passes only within these
/// calls. A simulated cluster runs its events inside `advance`, `perform`, `contents`, `stopLoad` and the
/// administrative calls, and returns at once from all others, such as `status`. A cluster in real time polls until a
/// deadline (`RealTime`, `RunningLoad`). The load runs beside the scenario and belongs to the cluster. Only the
/// history is `Sendable`, and a scenario starts no tasks.
package protocol ScenarioCluster: AnyObject {
    /// The members, sorted. At first these are the nodes that form the cluster; membership changes update them, as
    /// far as the cluster knows.
    var nodes: [NodeID] { get }

    /// The nodes that are not members, sorted: those that were never added, and those that were removed. A node that
    /// was never a member starts empty and does not form a cluster.
    var spares: [NodeID] { get }

    /// Returns the address at which peers reach a node.
    func address(of node: NodeID) -> String

    /// The time on this cluster's clock, in nanoseconds.
    var now: UInt64 { get }

    /// The operations of the load and of `perform`, with their results. The cluster records them.
    var history: ScenarioHistory { get }

    /// Whether messages and timers keep their times, as in a simulation. If so, a scenario also fails when an
    /// election happens that no fault explains.
    var keepsTime: Bool { get }

    /// Starts a stopped node on its existing data.
    func start(_ node: NodeID) async throws

    /// Kills a node as SIGKILL does, and returns when it has ended.
    func kill(_ node: NodeID) async throws

    /// Stops a node's execution, as SIGSTOP does: it keeps its connections, and the world goes on.
    func pause(_ node: NodeID) async throws

    /// Resumes a paused node. Its clock has continued.
    func resume(_ node: NodeID) async throws

    /// Loses everything that `source` sends to `target` from now on. The other direction stays as it is.
    func cut(from source: NodeID, to target: NodeID) async throws

    /// Restores every link.
    func heal() async throws

    /// Deletes the data of a stopped node, but not the mark that shows elsewhere that it has run (rule M10).
    func empty(_ node: NodeID) async throws

    /// Asks the current leader, once, for a membership change.
    /// - Returns: `done` when the requested configuration is committed.
    func change(_ changes: [MembershipChange]) async throws -> ScenarioOutcome

    /// Asks the current leader, once, to transfer leadership.
    /// - Parameter target: the new leader; nil for the best one.
    func transferLeadership(to target: NodeID?) async throws -> ScenarioOutcome

    /// Asks a node, once, to take a snapshot of what it has applied and to compact its log completely.
    func compact(_ node: NodeID) async throws -> ScenarioOutcome

    /// Returns the status of a node, or nil if it does not answer soon.
    func status(_ node: NodeID) async throws -> ScenarioStatus?

    /// Performs one operation as the client `process` and records it in the history.
    /// - Parameter node: the only node to ask; nil to find and follow the leader.
    func perform(_ operation: ScenarioOperation, at node: NodeID?, as process: Int) async throws -> ScenarioOutcome

    /// Returns the whole contents of the state machine: read linearizably, or as one node has applied them. This read
    /// is not recorded.
    func contents(of node: NodeID?) async throws -> [String: String]

    /// Starts clients that perform operations until `stopLoad`. At most one load runs at a time.
    func startLoad(_ load: ScenarioLoad) async throws

    /// Stops the load. Returns when all its operations have ended and are recorded.
    func stopLoad() async throws

    /// Lets time pass until `condition` holds, and checks it repeatedly.
    /// - Throws: `ScenarioFailure` of kind `overdue`, with the description `what`, if the time for one step is over;
    ///   or the error that `condition` throws.
    func advance(_ what: String, until condition: () async throws -> Bool) async throws

    /// Returns the winners of all known elections, including nodes that have ended.
    func leadersByTerm() async throws -> [Term: Set<NodeID>]
}

extension ScenarioCluster {
    package var keepsTime: Bool { false }

    /// Returns the node that reports that it leads, whether or not it is a member, and its status. If there are
    /// several, returns the one with the highest term.
    package func currentLeader(
        among candidates: [NodeID]? = nil
    ) async throws -> (id: NodeID, status: ScenarioStatus)? {
        var found: (id: NodeID, status: ScenarioStatus)?
        for id in candidates ?? nodes + spares {
            guard let status = try await status(id), status.role == .leader else { continue }
            if found.map({ $0.status.term < status.term }) ?? true { found = (id, status) }
        }
        return found
    }

    /// Returns the member that leads, once one of `candidates` reports so. If there are several, returns the one with
    /// the highest term.
    package func leader(among candidates: [NodeID]? = nil) async throws -> NodeID {
        let candidates = candidates ?? nodes
        var found: (id: NodeID, status: ScenarioStatus)?
        let names = candidates.map(\.description).joined(separator: ", ")
        try await advance("a leader among \(names)") {
            found = try await currentLeader(among: candidates)
            return found != nil
        }
        guard let found else { throw ScenarioFailure(.overdue, "no leader among \(names)") }
        return found.id
    }
}
