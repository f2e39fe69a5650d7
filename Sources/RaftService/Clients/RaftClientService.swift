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
    private let json: JSONTranslator?
    private let bodies: BackupBodies<Machine>
    private let reports: NodeMetrics
    private let queries: QueryRunner
    /// The thread that decodes large commands. It does nothing else, so that no command waits for a query.
    private let decoder = WorkerThread(name: "raft-commands")

    init(raft: Raft<Machine>, json: JSONTranslator? = nil, metrics: NodeMetrics) {
        self.raft = raft
        calls = EncodedCalls(raft)
        self.json = json
        reports = metrics
        bodies = BackupBodies(raft: raft)
        queries = QueryRunner(in: raft.host.environment, longestTurn: raft.options.longestTurn)
    }

    var machineName: String { json?.name ?? "" }
    var node: NodeID { raft.host.node }

    func propose(
        _ command: [UInt8], as call: SessionCall?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<(output: [UInt8], index: LogIndex), RaftError>) -> Void
    ) {
        // Decoding a large command takes long, and the driver has other work.
        if command.count > 1 << 16, decoder.schedule({ [calls] in calls.propose(command, call, trace, completion) }) {
            return
        }
        calls.propose(command, call, trace, completion)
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

    func longestTime(of command: [UInt8]) -> Duration { command.withUnsafeBytes { calls.longestTime($0) } }

    func query(_ query: ClientQuery, _ guarantee: ReadGuarantee, trace: TraceContext?) {
        calls.read(guarantee, trace, query.client) { [queries, isStored = raft.isStored] result in
            switch result {
            // This is a reader's thread already.
            case .success(let machine) where isStored: query.answer(from: machine)
            case .success(let machine): queries.answer(query, from: machine)
            case .failure(let error): query.completion(.failure(error))
            }
        }
    }

    func openStream(
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasRoom: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream {
        do { return raft.openStream(try Machine.query(in: query), guarantee, hasRoom: hasRoom) } catch {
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
            guard request.room() != .none else { return request.completion(.failure(.unreadAnswers)) }
            let result = Result { () throws(CommandRefused) in try json.translate(request.bytes, translation) }
            request.completion(result.mapError { refuse($0.description) })
        }
    }

    func status(completion: @escaping @Sendable (RaftStatus) -> Void) {
        reports.status.get(completion)
    }

    func clusterView(completion: @escaping @Sendable (ClusterView?) -> Void) { reports.health.survey(completion) }

    func metrics(completion: @escaping @Sendable ([UInt8]) -> Void) {
        reports.texts.get(completion)
    }

    func bootstrap(
        _ members: [NodeID: [String]], completion: @escaping @Sendable (Result<ClusterID, RaftError>) -> Void
    ) {
        raft.bootstrap(members, completion: completion)
    }

    func change(
        _ changes: [MembershipChange], expected: LogID?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<LoggedMembership, RaftError>) -> Void
    ) -> @Sendable () -> Void {
        raft.change(changes, ifMembershipIs: expected, trace: trace, completion: completion)
    }

    func transferLeadership(
        to target: NodeID?, completion: @escaping @Sendable (Result<NodeID, RaftError>) -> Void
    ) {
        raft.transferLeadership(to: target, completion: completion)
    }

    func snapshot(
        compacting: Bool,
        completion: @escaping @Sendable (Result<(snapshot: Snapshot, purged: LogIndex), RaftError>) -> Void
    ) {
        raft.takeSnapshot(compacting: compacting, completion: completion)
    }

    func switchLibrary(
        to library: String?, trace: TraceContext?, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void
    ) {
        raft.switchLibrary(to: library, trace: trace, completion: completion)
    }

    func requestDigests(
        trace: TraceContext?,
        completion: @escaping @Sendable (Result<(index: LogIndex, membership: Membership), RaftError>) -> Void
    ) {
        raft.requestDigests(trace: trace) { [raft] result in
            raft.status { status in completion(result.map { ($0, status.membership) }) }
        }
    }

    func digest(at index: LogIndex, verdict: DigestVerdict?, completion: @escaping @Sendable (StateDigest) -> Void) {
        raft.digest(at: index, verdict: verdict, completion: completion)
    }

    func backup(isStale: Bool, completion: @escaping @Sendable (Result<BackupOffer, RaftError>) -> Void) {
        // A deposed leader that does not know it yet may lack acknowledged writes (rule R1), and a node that has not
        // caught up may have nothing (rule R8).
        calls.read(isStale ? .stale : .linearizable, nil, nil) { [self] result in
            switch result {
            case .success: offer(attempts: 3, completion)
            // The snapshot fails too on a witness and after a halt, and its error says more.
            case .failure(let error) where isStale && [.notLeader, .halted].contains(error.code):
                offer(attempts: 3, completion)
            case .failure(let error): completion(.failure(error))
            }
        }
    }

    /// Takes a snapshot and opens its body.
    /// - Parameter attempts: The number of attempts. A newer snapshot may replace one before it is opened.
    private func offer(attempts: Int, _ completion: @escaping @Sendable (Result<BackupOffer, RaftError>) -> Void) {
        if raft.isStored { return bodies.openCopy { [self] in completion($0.map(offer(of:))) } }
        raft.takeSnapshot { [self] result in
            let snapshot: Snapshot
            switch result {
            case .success(let taken): snapshot = taken.snapshot
            case .failure(let error): return completion(.failure(error))
            }
            guard !snapshot.isWithoutBody else {
                return raft.status { completion(.failure(.noStateToBackUp($0.node, leader: $0.leader))) }
            }
            bodies.open(snapshot.id) { [self] opened in
                switch opened {
                case .success: completion(.success(offer(of: snapshot)))
                case .failure(let error) where error.code == .snapshotFailed && attempts > 1:
                    offer(attempts: attempts - 1, completion)
                case .failure(let error): completion(.failure(error))
                }
            }
        }
    }

    private func offer(of snapshot: Snapshot) -> BackupOffer {
        BackupOffer(snapshot: snapshot, clusterName: raft.host.clusterName, machine: machineName, node: raft.host.node)
    }

    func backupChunk(
        of snapshot: SnapshotID, at offset: UInt64, count: Int, hasRoom: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<[UInt8], RaftError>) -> Void
    ) {
        bodies.read(snapshot, at: offset, count: count, hasRoom: hasRoom, completion: completion)
    }
}
