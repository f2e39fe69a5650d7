import RaftCore
import RaftMembership
import RaftProof
import RaftTesting

@testable import RaftSimulation

/// Clients of a simulated cluster. Each finds and follows the leader, or asks one node only.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedScenarioClients: @unchecked Sendable {
    /// The timeout of an attempt at one node. The operation as a whole has a longer one.
    private static let attempt: UInt64 = 500_000_000
    static let limit: UInt64 = 4_000_000_000
    /// The timeout of a reader that asks one node only. It is short, so that a new read waits there when the node
    /// wakes up.
    private static let readerAttempt: UInt64 = 200_000_000
    /// The delay before asking the node that a hint names. Without it, two nodes that name each other during a
    /// transfer would be asked for ever while no simulated time passes.
    private static let hop: UInt64 = 1_000_000
    /// The delay before asking another node.
    private static let rest: UInt64 = 10_000_000

    private struct Call {
        var process: Int
        var operation: ScenarioOperation
        /// The only node to ask; nil to follow the leader.
        var node: Int?
        var target: Int
        var invoked: UInt64
        /// The number of attempts. Answers to earlier attempts are ignored.
        var attempts = 0
        var ended: (ScenarioOutcome) -> Void
    }

    private let cluster: SimulatedCluster<ScenarioMachine>
    private let world: World
    private let history: ScenarioHistory
    private var random: SeededRandom
    private var calls: [Int: Call] = [:]
    private var lastCall = 0
    private var plans: [LoadClient] = []
    private var pause: UInt64 = 0
    private var isRunning = false
    /// The number of clients that perform an operation or are about to begin one.
    private var busy = 0

    init(_ cluster: SimulatedCluster<ScenarioMachine>, _ history: ScenarioHistory, random: SeededRandom) {
        self.cluster = cluster
        world = cluster.core.world
        self.history = history
        self.random = random
    }

    // MARK: The load

    var isWorking: Bool { isRunning || busy > 0 }

    func start(_ plans: [LoadClient], pause: UInt64) {
        self.plans = plans
        self.pause = pause
        isRunning = true
        busy = plans.count
        for client in plans.indices { rest(client, atMost: pause) }
    }

    func stop() { isRunning = false }

    private func rest(_ client: Int, atMost span: UInt64) {
        world.after(random.next(in: span / 2...max(span, 1))) { [unowned self] in work(client) }
    }

    private func work(_ client: Int) {
        guard isRunning else {
            busy -= 1
            return
        }
        let operation = plans[client].next()
        perform(operation, at: plans[client].node, as: plans[client].process) { [unowned self] outcome in
            plans[client].ended(operation, outcome)
            rest(client, atMost: pause)
        }
    }

    // MARK: One operation

    /// Performs one operation and records it, then calls `ended`.
    func perform(
        _ operation: ScenarioOperation, at node: NodeID?, as process: Int,
        _ ended: @escaping (ScenarioOutcome) -> Void
    ) {
        let nodes = cluster.core.nodes
        let only = node.flatMap { node in nodes.firstIndex { $0.id == node } }
        lastCall += 1
        calls[lastCall] = Call(
            process: process, operation: operation, node: only, target: only ?? abs(process) % nodes.count,
            invoked: cluster.now, ended: ended)
        attempt(lastCall)
    }

    private func attempt(_ number: Int) {
        guard var call = calls[number] else { return }
        call.attempts += 1
        calls[number] = call
        let attempt = call.attempts
        guard let raft = cluster.raft(cluster.core.nodes[call.target]) else {
            answered(number, attempt: attempt, .rejected("node \(call.target + 1) does not run"), leader: nil)
            return
        }
        world.after(call.node == nil ? Self.attempt : Self.readerAttempt) { [unowned self] in
            answered(number, attempt: attempt, .unknown("no answer"), leader: nil)
        }
        if case .get(let key) = call.operation {
            raft.read { [unowned self] in
                answered(number, attempt: attempt, $0.map { .value($0.visible.machine.values[key]) })
            }
        } else {
            guard let command = try? ScenarioMachine.encoded(call.operation) else {
                preconditionFailure("an operation of a scenario can be encoded")
            }
            raft.propose(encoded: command) { [unowned self] in answered(number, attempt: attempt, $0.map(\.output)) }
        }
    }

    private func answered(_ number: Int, attempt: Int, _ result: Result<ScenarioOutcome, RaftError>) {
        var leader: NodeID?
        if case .failure(let error) = result { leader = error.leader?.id }
        answered(number, attempt: attempt, ScenarioOutcome(result), leader: leader)
    }

    private func answered(_ number: Int, attempt: Int, _ outcome: ScenarioOutcome, leader: NodeID?) {
        guard let call = calls[number], call.attempts == attempt else { return }
        let nodes = cluster.core.nodes
        switch outcome {
        // A write that may have taken effect is not repeated; a read may be.
        case .unknown where call.operation.isWrite: end(number, outcome)
        case .value, .done, .refused: end(number, outcome)
        case .unknown, .rejected:
            guard call.node == nil, cluster.now - call.invoked < Self.limit else {
                end(number, outcome)
                return
            }
            // Later answers to this attempt are ignored.
            calls[number]?.attempts += 1
            let hint = leader.flatMap { leader in nodes.firstIndex { $0.id == leader } }
            if let hint, hint != call.target {
                calls[number]?.target = hint
                world.after(Self.hop) { [unowned self] in self.attempt(number) }
            } else {
                calls[number]?.target = (call.target + 1) % nodes.count
                world.after(Self.rest) { [unowned self] in self.attempt(number) }
            }
        }
    }

    private func end(_ number: Int, _ outcome: ScenarioOutcome) {
        guard let call = calls.removeValue(forKey: number) else { return }
        history.record(
            ScenarioRecord(
                process: call.process, operation: call.operation, outcome: outcome, invoked: call.invoked,
                returned: cluster.now))
        call.ended(outcome)
    }
}

extension ScenarioOutcome {
    init(_ result: Result<ScenarioOutcome, RaftError>) {
        switch result {
        case .success(let outcome): self = outcome
        case .failure(let error):
            switch error.outcome {
            case .rejected: self = .rejected(error.message)
            case .unknown: self = .unknown(error.message)
            case .committed: self = .refused
            }
        }
    }
}
