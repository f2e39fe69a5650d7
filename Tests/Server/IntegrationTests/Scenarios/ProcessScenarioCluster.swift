import Foundation
import RaftClient
import RaftCore
import RaftMembership
import RaftProcesses
import RaftProof

/// Runs scenarios on a `ProcessCluster`. It kills and pauses nodes with signals, uses the client library, and cuts
/// links with a relay.
final class ProcessScenarioCluster: ScenarioCluster {
    let history = ScenarioHistory()
    let processes: ProcessCluster
    private let relay: PeerRelay
    let time: RealTime
    private var known: KnownMembers
    private let readerConsistency: ReadGuarantee
    private var load: RunningLoad?
    private var clients: [Int: ScenarioClient] = [:]

    /// Prepares the nodes, which the scenario starts.
    /// - Parameter readerConsistency: The consistency that readers of a single node ask for.
    init(
        spares: Int = 0, timeout: Duration = .seconds(20), readerConsistency: ReadGuarantee = .linearizable
    ) async throws {
        time = RealTime(timeout: timeout)
        self.readerConsistency = readerConsistency
        processes = try .make(spares: spares)
        func nodes(_ ids: [Int]) -> [NodeID] { ids.map { NodeID(UInt64($0)) } }
        known = KnownMembers(members: nodes(processes.ids), spares: nodes(processes.spares))
        relay = try await PeerRelay(processes)
        // The chunks are so small that a snapshot has several.
        processes.set(["raft.snapshotChunkBytes": "4KiB"])
        // Otherwise a leader keeps the log for a killed follower longer than a scenario waits (rule S11).
        processes.set(["raft.logPinned": "50"])
    }

    /// Stops the load and the relay.
    /// - Returns: The number of bytes that were lost on cut links.
    @discardableResult
    func shutdown() async throws -> Int {
        try await stopLoad()
        return try await relay.stop()
    }

    var nodes: [NodeID] { known.members }

    var spares: [NodeID] { known.spares }

    private var everybody: [Int] { processes.ids + processes.spares }

    func address(of node: NodeID) -> String { relay.address(of: number(node)) }

    var now: UInt64 { time.now }

    func number(_ node: NodeID) -> Int { Int(node.rawValue) }

    // MARK: Nodes

    func start(_ node: NodeID) async throws { try processes.start(number(node)) }

    func kill(_ node: NodeID) async throws { processes.kill(number(node)) }

    func pause(_ node: NodeID) async throws { try processes.process(number(node)).signal(SIGSTOP) }

    func resume(_ node: NodeID) async throws { try processes.process(number(node)).signal(SIGCONT) }

    func cut(from source: NodeID, to target: NodeID) async throws {
        try await relay.cut(from: number(source), to: number(target))
    }

    func heal() async throws { try await relay.heal() }

    // MARK: Status

    func status(_ node: NodeID) async throws -> ScenarioStatus? {
        // The timeout is short, because a paused node does not answer.
        let asker = try processes.client([number(node)], followsLeader: false, timeout: .milliseconds(200))
        guard processes.isRunning(number(node)), let status = try? await asker.status() else { return nil }
        var found = ScenarioStatus(
            role: status.role, term: status.term, leader: status.leader?.id, commitIndex: status.commitIndex,
            appliedIndex: status.appliedIndex, lastIndex: status.lastIndex, purgedIndex: status.purgedIndex)
        if status.isMembershipCommitted, !status.membership.isEmpty {
            found.membership = LoggedMembership(id: status.membershipID, membership: status.membership)
        }
        known.heard(found)
        for peer in status.peers { found.matchIndexes[peer.id] = peer.matchIndex }
        return found
    }

    func contents(of node: NodeID?) async throws -> [String: String] {
        guard let node else { return try await client(-2, at: nil).client.list("") }
        return try await processes.client([number(node)], followsLeader: false, timeout: .seconds(2))
            .list("", consistency: .stale)
    }

    func leadersByTerm() async throws -> [Term: Set<NodeID>] { try processes.leadersByTerm() }

    // MARK: Clients

    func perform(_ operation: ScenarioOperation, at node: NodeID?, as process: Int) async throws -> ScenarioOutcome {
        try await client(process, at: node).perform(operation)
    }

    private func client(_ process: Int, at node: NodeID?) throws -> ScenarioClient {
        if let known = clients[process], known.node == node { return known }
        var options = RaftClientOptions()
        options.followsLeader = node == nil
        // A reader of one node retries often, so that a node which continues after a pause finds a recent query.
        options.timeout = node == nil ? .seconds(2) : .milliseconds(200)
        options.retries = node == nil
        options.maximumBackoff = .milliseconds(100)
        let endpoints = node.map { [number($0)] } ?? everybody
        let made = ScenarioClient(
            process: process, node: node,
            client: try processes.client(endpoints, options: options),
            history: history, time: time, consistency: node == nil ? .linearizable : readerConsistency)
        clients[process] = made
        return made
    }

    func startLoad(_ load: ScenarioLoad) async throws {
        guard self.load == nil else { throw ScenarioFailure(.level, "a load is running already") }
        self.load = RunningLoad(
            load,
            try load.makeClients(of: nodes + spares).map { plan in
                let client = try client(plan.process, at: plan.node)
                return (plan, { await client.perform($0) })
            })
    }

    func stopLoad() async throws {
        let load = load
        self.load = nil
        await load?.stop()
    }

    func advance(_ what: String, until condition: () async throws -> Bool) async throws {
        try await time.advance(what, until: condition)
    }
}
