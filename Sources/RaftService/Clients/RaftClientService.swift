import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import RaftTracing

/// Serves clients of a node with its `Raft`.
final class RaftClientService<Machine: StateMachine>: ClientService {
    let raft: Raft<Machine>
    /// Proposals and reads. They do not use `raft`, so that those of a daemon run no generic code.
    private let calls: EncodedCalls
    private let release: StateMachineRelease
    private let maximumCommandBytes: Int
    private let json: JSONTranslator?
    private let backups: OfferedBackups<Machine>
    let reports: NodeMetrics
    let supervisor: SupervisorRunner
    let founders: Founders
    private let queries: QueryRunner
    /// The thread that decodes large commands. It does nothing else, so that no command waits for a query.
    private let decoder = WorkerThread(name: "raft-commands")

    init(
        raft: Raft<Machine>, json: JSONTranslator? = nil, metrics: NodeMetrics, supervisor: SupervisorRunner,
        founders: Founders = Founders()
    ) {
        self.supervisor = supervisor
        self.founders = founders
        self.raft = raft
        calls = EncodedCalls(raft)
        release = raft.release
        maximumCommandBytes = raft.maximumCommandBytes
        self.json = json
        reports = metrics
        backups = OfferedBackups(raft: raft)
        queries = QueryRunner(in: raft.host.environment, timeSlice: raft.options.timeSlice)
    }

    var machineName: String { json?.name ?? "" }
    var node: NodeID { raft.host.node }
    var wakeUps: WakeUps { raft.wakeUps }

    func traits(of command: [UInt8]) throws(RaftError) -> CommandTraits {
        try release.traits(of: command, atMost: maximumCommandBytes)
    }

    func auditSummary(of command: [UInt8]) -> String? { command.withUnsafeBytes(release.auditSummary) }

    func scheduleDecoding(_ work: @escaping @Sendable () -> Void) -> Bool { decoder.schedule(work) }

    func propose(
        _ command: [UInt8], traits: CommandTraits, as call: SessionRequest?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void
    ) {
        calls.propose(command, traits, call, trace, completion)
    }

    func openSession(
        trace: TraceContext?, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void
    ) {
        raft.openSession(trace: trace, completion: completion)
    }

    func closeSession(
        _ session: SessionID, trace: TraceContext?,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void
    ) {
        raft.closeSession(session, trace: trace, completion: completion)
    }

    func query(_ query: ClientQuery, _ guarantee: ReadGuarantee, trace: TraceContext?) {
        calls.read(guarantee, trace, query.client) { [queries, readsCopies = raft.readsCopies] result in
            switch result {
            // This is a reader's thread already.
            case .success(let machine) where !readsCopies: query.answer(from: machine)
            case .success(let machine): queries.answer(query, from: machine)
            case .failure(let error): query.completion(.failure(error))
            }
        }
    }

    func openStream(
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasCapacity: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream {
        do { return raft.openStream(try Machine.query(in: query), guarantee, hasCapacity: hasCapacity) } catch {
            throw RaftError(refusal: error)
        }
    }

    func logTime(_ guarantee: ReadGuarantee, completion: @escaping @Sendable (Result<Duration, RaftError>) -> Void) {
        raft.read(
            guarantee,
            completion: { [raft] result in
                if case .failure(let error) = result { return completion(.failure(error)) }
                raft.logTime(completion: completion)
            })
    }

    func translate(_ request: ClientQuery, _ translation: ClientRequest.Translation) {
        @Sendable func refuse(_ reason: String) -> RaftError { RaftError(.refused, reason, outcome: .rejected) }
        guard let json else { return request.completion(.failure(refuse("this node cannot translate JSON"))) }
        // Translating a long text takes time.
        queries.run(for: request.client) {
            guard request.capacity() != .none else { return request.completion(.failure(.unreadAnswers)) }
            let result = Result { () throws(CommandRefused) in try json.translate(request.bytes, translation) }
            request.completion(result.mapError { refuse($0.description) })
        }
    }

    func status(completion: @escaping @Sendable (RaftStatus) -> Void) {
        reports.status.get(completion)
    }

    /// Takes a backup, and keeps it for its client.
    /// - Parameter isStale: Whether the state that this node has applied is enough.
    func offerBackup(isStale: Bool) async throws(RaftError) -> BackupOffer {
        if !isStale {
            // The node does not confirm this itself, because a daemon that does not lead is to name the leader.
            try await CancellableCall<Void>.run(ifCancelled: .cancelledWait) { call in
                calls.read(.linearizable, nil, nil) { call.complete(with: $0.map { _ in }) }
            }
        }
        return try await backups.offer(of: machineName)
    }

    func backupChunk(of backup: BackupID, at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8] {
        try await backups.read(backup, at: offset, count: count)
    }

    func entries(from index: LogIndex) async throws(RaftError) -> LogPage {
        try await reports.entries.page(from: index, of: raft)
    }
}
