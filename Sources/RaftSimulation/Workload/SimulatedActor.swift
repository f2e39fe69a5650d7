public import RaftCore
import RaftMembership
public import RaftTesting

/// A client with timers and a clock of its own, which may have several calls in flight and may freeze.
///
/// It calls any node, and another one after a failure. Requests and replies take time, in rare cases seconds. A call
/// without a reply fails after five seconds. No callback runs before the function that received it has returned.
public final class SimulatedActor<Machine: StateMachine> {
    /// The source for all random choices of this actor.
    public var random: SeededRandom

    let world: SimulatedWorld<Machine>
    private let number: Int
    private let clockRate: UInt64
    private let clockOffset: Duration
    private var frozenUntil = Instant.origin
    private var target: SimulatedNode?

    init(number: Int, clockRate: ClosedRange<UInt64>, in world: SimulatedWorld<Machine>) {
        self.number = number
        self.world = world
        random = SeededRandom(seed: world.core.seed, of: .actor, number)
        // The limits are the most likely rates to show a fault.
        self.clockRate = max(1, random.pick([clockRate.lowerBound, clockRate.upperBound, random.next(in: clockRate)]))
        clockOffset = .nanoseconds(random.next(in: 0...1 << 40))
    }

    // MARK: Time

    /// The time of this actor's clock, from an arbitrary origin. It keeps running while the actor is frozen.
    public var now: Duration { clockOffset + world.fastestClock * clockRate / 1000 }

    /// Calls `body` when `delay` has passed by this actor's clock, or later.
    public func after(_ delay: Duration, _ body: @escaping () -> Void) { wait(until: now + delay, body) }

    private func wait(until time: Duration, _ body: @escaping () -> Void) {
        let rest = ((time - now) * 1_000_000_000 / (clockRate * world.core.fastestClock.rate)).nanoseconds
        deliver(after: rest + 1) { [self] in if now >= time { body() } else { wait(until: time, body) } }
    }

    /// Holds back all timers and replies of this actor for a span of true time, as if its process were stopped.
    public func freeze(for span: Duration) {
        trace("freezes for \(span.milliseconds) ms")
        frozenUntil = max(frozenUntil, world.core.world.now + span.nanoseconds)
    }

    /// Adds a line to the trace of the run.
    public func trace(_ what: String) {
        world.core.world.trace.record(world.core.world.now, .actor(number, what))
    }

    // MARK: Calls

    /// Proposes a command, once.
    public func propose(
        _ command: Machine.Command, completion: @escaping (Result<Machine.Output, RaftError>) -> Void
    ) {
        propose(command, at: nil, completion: completion) { raft, payload, reply in
            raft.propose(encoded: payload) { reply($0.map(\.output)) }
        }
    }

    /// Sends a command, and counts it unless it is rejected.
    func propose(
        _ command: Machine.Command, at process: SimulatedProcess?,
        completion: @escaping (Result<Machine.Output, RaftError>) -> Void,
        request:
            @escaping (SimulatedCluster<Machine>.Node, [UInt8], Callback<Result<Machine.Output, RaftError>>) -> Void
    ) {
        guard let payload = try? Machine.encoded(command) else {
            preconditionFailure("a workload's command can be encoded")
        }
        let countRejection = { [world] (result: Result<Machine.Output, RaftError>) in
            if case .failure(let error) = result, error.outcome == .rejected { world.proposed[payload]? -= 1 }
        }
        call(at: process, completion, answered: countRejection) { [world] raft, reply in
            world.proposed[payload, default: 0] += 1
            request(raft, payload, reply)
        }
    }

    /// Runs a query, once.
    public func query(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable,
        completion: @escaping (Result<Machine.Answer, RaftError>) -> Void
    ) {
        let answer = { @Sendable (state: WatchedMachine<Machine>) in
            Result { try state.answerOrRefuse(query) }.mapError { RaftError(refusal: $0) }
        }
        call(completion, request: { raft, reply in raft.read(guarantee, completion: { reply($0.flatMap(answer)) }) })
    }

    /// Opens a stream, which resumes from its cursor on another node whenever a node or a connection fails.
    /// - Parameters:
    ///   - guarantee: How fresh the state of each node must be when the stream begins there.
    ///   - receive: Receives each result. Its last call has the refusal, or nil if the stream has ended without one.
    public func stream(
        _ query: Machine.Query, _ guarantee: ReadGuarantee = .linearizable,
        receive: @escaping (Result<Machine.Answer?, RaftError>) -> Void
    ) -> SimulatedStream<Machine> {
        SimulatedStream(query, guarantee, of: self, receive: receive)
    }

    /// Sends a request to a node.
    /// - Parameters:
    ///   - wanted: The only process that may answer; nil for any.
    ///   - answered: Called when a living node answers, even if the reply comes too late.
    func call<Value: Sendable>(
        at wanted: SimulatedProcess? = nil, _ completion: @escaping (Result<Value, RaftError>) -> Void,
        answered: @escaping (Result<Value, RaftError>) -> Void = { _ in },
        request: @escaping (SimulatedCluster<Machine>.Node, Callback<Result<Value, RaftError>>) -> Void
    ) {
        let node = wanted?.node ?? target ?? random.pick(world.core.nodes)
        var hasEnded = false
        func end(_ result: Result<Value, RaftError>) {
            guard !hasEnded else { return }
            hasEnded = true
            target = random.chance(50) ? nil : node
            if case .failure(let error) = result, error.code != .refused { target = nil }
            completion(result)
        }
        deliver(after: 5_000_000_000) { end(.failure(RaftError(.timedOut, "no reply came", outcome: .unknown))) }
        world.core.world.after(delay()) { [self] in
            guard let process = node.process, process === wanted ?? process, let raft = world.cluster?.raft(node) else {
                return deliver(after: delay()) { end(.failure(RaftError(.unreachable, "node \(node.id) is down"))) }
            }
            let witness = CallWitness(at: process)
            let reply = Callback<Result<Value, RaftError>> { [self] result in
                witness.recordAnswer()
                guard !process.isDead else { return }
                answered(result)
                deliver(after: delay()) { end(result) }
            }
            request(raft, reply)
        }
    }

    /// Returns the time for a request or a reply to travel, in nanoseconds.
    func delay() -> UInt64 {
        random.next(
            in: !world.core.areFaultsOver && random.chance(20) ? 0...2_000_000_000 : world.core.options.networkDelay)
    }

    /// Calls `body` after `span` nanoseconds of true time, or as soon afterwards as the actor is not frozen.
    func deliver(after span: UInt64, _ body: @escaping () -> Void) {
        world.core.world.after(span) { [self] in
            let now = world.core.world.now
            if frozenUntil > now { deliver(after: frozenUntil - now, body) } else { body() }
        }
    }
}

/// A closure that a node may call. Unchecked, because a simulation is confined to one thread.
package struct Callback<Value>: @unchecked Sendable {
    let body: (Value) -> Void

    package init(body: @escaping (Value) -> Void) { self.body = body }

    package func callAsFunction(_ value: Value) { body(value) }
}
