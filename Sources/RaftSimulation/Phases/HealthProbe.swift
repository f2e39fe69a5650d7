import RaftCore
import RaftMembership

/// A write or a linearizable read that must succeed. It is retried at each of its nodes until it succeeds at one.
///
/// A member that lags does not forward a write, but names its leader (rule W9). The probe then asks that one too.
///
/// Unchecked, because a simulation is confined to one thread.
final class HealthProbe: @unchecked Sendable {
    /// The completion of one attempt. It gets the error, or nil after a success.
    typealias Completion = @Sendable (RaftError?) -> Void
    typealias Attempt = (SimulatedProcess, @escaping Completion) -> Void

    let nodes: [SimulatedNode]
    private let followsHints: Bool
    private var namedLeader: SimulatedNode?
    private let name: String
    private let attempt: Attempt
    private(set) var hasSucceeded = false
    /// The processes that have not answered their last attempt, each with the time of that.
    private var awaited: [(process: SimulatedProcess, since: Instant)] = []
    private var lastErrors: [NodeID: RaftError] = [:]

    init(_ name: String, at nodes: [SimulatedNode], followsHints: Bool = false, attempt: @escaping Attempt) {
        self.name = name
        self.nodes = nodes
        self.followsHints = followsHints
        self.attempt = attempt
    }

    func retry(at now: Instant) {
        // A client would give up on a call that an earlier fault has left waiting.
        awaited.removeAll { now - $0.since > 2_000_000_000 }
        let processes = (nodes + [namedLeader]).compactMap { $0?.process }
        for process in processes where !hasSucceeded && !awaited.contains(where: { $0.process === process }) {
            awaited.append((process, now))
            attempt(process) { [weak self] error in
                guard let self, !process.isDead else { return }
                awaited.removeAll { $0.process === process }
                lastErrors[process.node.id] = error
                hasSucceeded = hasSucceeded || error == nil
                if followsHints, let error, error.code == .notLeader || error.code == .unlinked {
                    namedLeader = process.cluster.nodes.first { $0.id == error.leader?.id }
                }
            }
        }
    }

    /// A description of the failure, with each node's last error.
    var failure: String {
        let answers = nodes.map { "node \($0.id) (\(lastErrors[$0.id]?.description ?? "no answer"))" }
        return "no \(name) succeeds at \(answers.joined(separator: " or "))"
    }
}

extension SimulatedCluster {
    /// Proposes a command in a run that has no clients.
    func write(_ command: Machine.Command, at process: SimulatedProcess, completion: @escaping HealthProbe.Completion) {
        guard let payload = try? Machine.encoded(command) else { return }
        raft(process.node)?.propose(encoded: payload) { result in
            guard !process.isDead else { return }
            switch result {
            case .success(let (_, index)):
                let properties = process.cluster.properties
                properties.highestAcknowledged = max(properties.highestAcknowledged, index)
                completion(nil)
            case .failure(let error): completion(error)
            }
        }
    }

    /// Makes a linearizable read, and checks that it sees every acknowledged write.
    func read(at process: SimulatedProcess, completion: @escaping HealthProbe.Completion) {
        let mustSee = core.properties.highestAcknowledged
        raft(process.node)?.read(
            ReadGuarantee(kind: .linearizable),
            proven: { result, _ in
                guard !process.isDead else { return }
                switch result {
                case .success(let watched):
                    let position = watched.visible.position
                    if position < mustSee {
                        process.cluster.world.fail(
                            "R1", "node \(process.node.id) answers a read at \(position) that must see \(mustSee)")
                    }
                    completion(nil)
                case .failure(let error): completion(error)
                }
            })
    }
}
