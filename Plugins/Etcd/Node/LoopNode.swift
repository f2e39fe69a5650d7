#if Etcd
import NIOCore
import RaftCore
import RaftDaemon
import RaftKeyValue
import RaftMembership

/// The node, as code on an event loop uses it.
///
/// Its tasks run on the event loop. So a request changes its thread twice, to the node and back, and never waits
/// for a thread of Swift's pool.
final class LoopNode {
    typealias Node = any RaftNode<KeyValueMachine>

    let raft: Node
    let loop: any EventLoop
    let meter: GatewayMeter
    /// The header of replies, without a revision.
    private(set) var header = PBHeader()
    /// Whether the node has reported its status once. Until then, ``run(_:then:)`` holds its results back.
    private(set) var isKnown = false
    /// The limits of the store, as of about a second ago. A call reads them again before it is rejected for them.
    var storeLimits = KeyValueLimits()

    private let executor: EventLoopTaskExecutor
    private var withoutLeaderSince: NIODeadline?
    private var heldBack: [() -> Void] = []
    private var awaitingStatus: [(RaftStatus) -> Void] = []
    private var isAskingForStatus = false
    private var isAskingForLimits = false
    private var following: Task<Void, Never>?

    init(_ raft: Node, on loop: any EventLoop, meter: GatewayMeter) {
        self.meter = meter
        self.raft = raft
        self.loop = loop
        executor = EventLoopTaskExecutor(loop)
    }

    var hasLeader: Bool { withoutLeaderSince == nil }

    /// Returns whether the node has been without a leader for longer than a usual election takes.
    func hasLostLeader(at now: NIODeadline) -> Bool { now - (withoutLeaderSince ?? now) >= .seconds(3) }

    /// Calls `body` as soon as the node has reported its status once.
    func whenKnown(_ body: @escaping () -> Void) { if isKnown { body() } else { heldBack.append(body) } }

    /// Runs `work` in a task on the event loop, and passes its result on.
    func run<Value: Sendable>(
        _ work: @escaping @Sendable (Node) async throws -> Value, then: @escaping (Result<Value, any Error>) -> Void
    ) {
        let finish = NIOLoopBound(
            { [self] (result: Result<Value, any Error>) in
                if isKnown { then(result) } else { heldBack.append { then(result) } }
            }, eventLoop: loop)
        start { [raft] in
            let result: Result<Value, any Error>
            do { result = .success(try await work(raft)) } catch { result = .failure(error) }
            finish.value(result)
        }
    }

    /// Runs `work` as a part of the trace of a call.
    func run<Value: Sendable>(
        for call: @autoclosure () -> Call?, _ work: @escaping @Sendable (Node) async throws -> Value,
        then: @escaping (Result<Value, any Error>) -> Void
    ) {
        guard meter.hasSpans, let metered = call()?.metered else { return run(work, then: then) }
        run({ node in try await metered.withTrace { try await work(node) } }, then: then)
    }

    /// Passes a copy of the state machine on.
    func copyState(
        linearizable: Bool, for call: Call? = nil, then: @escaping (Result<KeyValueMachine, any Error>) -> Void
    ) {
        let guarantee: ReadGuarantee = linearizable ? .linearizable : .stale
        // With `throws`, a `StorageError` is not wrapped, so the gateway does not retry it like a lack of a leader.
        run(for: call, { try await $0.read(guarantee) { machine throws in machine } }, then: then)
    }

    /// Passes the node's status on. Calls share one request, because each takes time on the thread of heartbeats.
    func status(then: @escaping (RaftStatus) -> Void) {
        awaitingStatus.append(then)
        askForStatus()
    }

    private func askForStatus() {
        guard !awaitingStatus.isEmpty, !exchange(&isAskingForStatus, with: true) else { return }
        let waiting = exchange(&awaitingStatus, with: [])
        run {
            await $0.status()
        } then: { [self] result in
            if case .success(let status) = result { for then in waiting { then(status) } }
            isAskingForStatus = false
            askForStatus()
        }
    }

    /// Reads the limits again, and passes on the users of the same state.
    func refreshStoreLimits(then: @escaping (KeyValueAccess) -> Void) {
        guard !exchange(&isAskingForLimits, with: true) else { return }
        run {
            try await $0.read(.stale) { ($0.status.limits, $0.access) }
        } then: { [self] result in
            isAskingForLimits = false
            guard case .success(let (limits, access)) = result else { return }
            storeLimits = limits
            then(access)
        }
    }

    /// Starts a task on the event loop.
    @discardableResult
    func start(_ body: @escaping @Sendable () async -> Void) -> Task<Void, Never> {
        Task.detached(executorPreference: executor, operation: body)
    }

    /// Keeps the header up to date until ``stop()``.
    /// - Parameter onLeader: Called whenever the node learns of a leader.
    func followLeadership(onLeader: @escaping () -> Void) {
        let update = NIOLoopBound(
            { [self] (status: RaftStatus) in
                handleStatus(status)
                if hasLeader { onLeader() }
            }, eventLoop: loop)
        following = start { [raft] in
            for await _ in raft.leadership {
                let status = await raft.status()
                update.value(status)
            }
            // The node has stopped, perhaps before it has reported anything.
            let status = await raft.status()
            update.value(status)
        }
    }

    func handleStatus(_ status: RaftStatus) {
        // Clients take 0 for a missing value.
        header.clusterID = max(1, status.cluster.map { $0.high ^ $0.low } ?? 0)
        header.memberID = status.node.rawValue
        header.raftTerm = max(1, status.term.rawValue)
        withoutLeaderSince = status.leader == nil ? withoutLeaderSince ?? loop.now : nil
        isKnown = true
        for finish in exchange(&heldBack, with: []) { finish() }
    }

    func stop() { following.take()?.cancel() }
}
#endif
