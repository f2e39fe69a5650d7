import RaftCore
import RaftMembership

/// A write or a linearizable read that tests a claim. It is retried at each of its nodes until it succeeds at one.
///
/// Unchecked, because a simulation is confined to one thread.
final class HealthProbe: @unchecked Sendable {
    /// The completion of one attempt. It gets the error, or nil after a success.
    typealias Completion = @Sendable (RaftError?) -> Void
    typealias Attempt = (SimulatedProcess, @escaping Completion) -> Void

    let nodes: [SimulatedNode]
    private let name: String
    private let attempt: Attempt
    private(set) var hasSucceeded = false
    /// The processes that have not answered their last attempt.
    private var awaited: [SimulatedProcess] = []
    private var lastErrors: [NodeID: String] = [:]

    init(_ name: String, at nodes: [SimulatedNode], attempt: @escaping Attempt) {
        self.name = name
        self.nodes = nodes
        self.attempt = attempt
    }

    func retry() {
        for process in nodes.compactMap(\.process) where !hasSucceeded && !awaited.contains(where: { $0 === process }) {
            awaited.append(process)
            attempt(process) { [weak self] error in
                guard let self, !process.isDead else { return }
                awaited.removeAll { $0 === process }
                lastErrors[process.node.id] = error?.message
                hasSucceeded = hasSucceeded || error == nil
            }
        }
    }

    /// A description of the failure, with each node's last error.
    var failure: String {
        let answers = nodes.map { "node \($0.id) (\(lastErrors[$0.id] ?? "no answer"))" }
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
