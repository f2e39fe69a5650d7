@testable import RaftCore
import RaftMembership
import RaftTracing
import Synchronization

/// A driver with simulated time, disk and peers, which the test controls.
final class DriverBench {
    /// The results of calls, in order.
    final class Outcomes<Value: Sendable>: Sendable {
        private let list = Mutex<[Result<Value, RaftError>]>([])
        var results: [Result<Value, RaftError>] { list.withLock { $0 } }
        var values: [Value] { results.compactMap { try? $0.get() } }
        var errors: [RaftError] { results.compactMap { if case .failure(let error) = $0 { error } else { nil } } }
        func append(_ result: Result<Value, RaftError>) { list.withLock { $0.append(result) } }
    }

    let environment = ManualEnvironment()
    let transport = RecordingTransport()
    let storage: CountingStorage
    let driver: Driver
    let failures = Outcomes<Never>()
    let proposals = Outcomes<Int>()
    let reads = Outcomes<ListMachine>()

    init(
        _ membership: Membership = TestEngine.membership([1]), commitsInstantly: Bool = false, isInline: Bool = true,
        options: RaftOptions = RaftOptions(), marks: MarkHistory? = nil,
        tracer: RaftTracer = .silent, machine: (any StateMachine)? = nil, keepsSnapshots: Bool = false,
        crashes: CrashCounter = CrashCounter(), id: UInt64 = 1, log: EntryBatch? = nil,
        peers: MemoryPeerFile? = nil, cluster: ClusterID? = TestEngine.cluster
    ) throws {
        let machine = machine ?? ListMachine(isInline: isInline)
        self.storage = CountingStorage(commitsInstantly: commitsInstantly, keepsSnapshots: keepsSnapshots)
        let hard = HardState(
            cluster: cluster, member: TestEngine.member(id), startCounter: 1, term: cluster == nil ? 0 : 1)
        let storage: any LogStorage
        if let marks {
            storage = try marks.open(commitsInstantly: commitsInstantly)
            _ = try storage.recover()
        } else {
            storage = self.storage
        }
        let log = log ?? (membership.isEmpty ? .empty : TestEngine.log([], [membership]))
        try storage.commit([StorageBatch(entries: log, hardState: hard)])
        let arguments = EngineArguments(
            options: EngineOptions(options), hardState: hard,
            recovered: try (marks.map { try $0.data($0.last) } ?? storage).recover(), seed: id)
        let engine = RaftEngine(arguments)
        var startup = NodeStartup(node: NodeID(id), clusterName: "test", options: options)
        startup.tracer = tracer
        var earlier = hard
        earlier.startCounter -= 1
        let host = NodeHost(
            startup, engine, storage: storage, storageQueue: environment.storage,
            peers: peers.map { PeerStore($0, after: earlier) }, transport: transport, environment: environment)
        driver = Driver(machine, engine, on: host, guards: StateMachineGuards(crashes: crashes), tracer: tracer) {
            [failures] in failures.append(.failure($0))
        }
        driver.start()
        settle()
    }

    var engine: RaftEngine { driver.engine }

    /// Runs all queues until they are empty.
    func settle() {
        while !(environment.driver.isIdle && environment.storage.isIdle && environment.machine.isIdle) {
            environment.driver.run()
            environment.storage.run()
            environment.machine.run()
        }
    }

    /// Lets time pass until the driver's next alarm.
    func ring() {
        guard let alarm = environment.driver.alarm else { return }
        environment.set(max(alarm, environment.now()))
        environment.driver.ring()
        environment.driver.run()
    }

    func receive(_ message: Message, from sender: UInt64 = 2, trace: TraceContext? = nil) {
        driver.host.received([
            Envelope(from: TestEngine.member(sender), to: engine.member, message: message, trace: trace)
        ])
    }

    /// Makes the node leader.
    /// - Parameter acknowledged: Whether an entry of its term gets committed.
    func lead(acknowledged: Bool = true) {
        for _ in 0..<20 where engine.role == .follower { ring() }
        settle()
        guard engine.membership.voters.count > 1 else { return }
        for isPreVote in [true, false] {
            let term = isPreVote ? engine.term.next : engine.term
            receive(
                .voteReply(
                    VoteReply(
                        term: engine.term, askedTerm: term, round: engine.election.campaign, isPreVote: isPreVote,
                        isGranted: true)))
            settle()
        }
        if acknowledged { acknowledge() }
        _ = transport.drainMessages()
    }

    /// Lets peer 2 acknowledge the whole log.
    func acknowledge() {
        let progress = engine.progress[1]
        receive(
            .appendReply(
                AppendReply(
                    term: engine.term, attempt: progress.attempt, sequence: progress.sequence,
                    outcome: .matched(engine.log.last.index))))
        settle()
    }

    /// Lets a peer answer the last heartbeat, with the whole log.
    func answerHeartbeat(by peer: UInt64 = 2) {
        let last = engine.log.last.index
        let reply = HeartbeatReply(
            term: engine.term, attempt: engine.progress[Int(peer) - 1].attempt, round: engine.reads.round,
            hasMatch: true,
            accepted: last, matched: last)
        receive(.heartbeatReply(reply), from: peer)
        settle()
    }

    func propose(_ commands: UInt8..., mayForward: Bool = true) {
        for command in commands {
            let proposal = CallbackProposal<Int>(payload: [command], isRemote: !mayForward) { [proposals] result in
                proposals.append(result.map { $0.output })
            }
            driver.mailbox.post(proposal: proposal)
        }
    }

    func read(_ kind: ReadKind = .linearizable, mayAskLeader: Bool = false) {
        let read = CallbackRead<ListMachine>(kind, mayAskLeader: mayAskLeader) { [reads] in reads.append($0) }
        driver.mailbox.post(read: read)
    }

    /// Shuts the driver down. Returns whether it reported the end.
    func stop() -> Bool {
        let ended = Outcomes<Bool>()
        driver.mailbox.post(.stop { ended.append(.success(true)) })
        settle()
        return !ended.values.isEmpty
    }
}
