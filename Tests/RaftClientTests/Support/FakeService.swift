import RaftClient
import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import Synchronization

/// A fake service for a `ClientServer`. It keeps each request until the test answers it, or answers immediately.
final class FakeService: ClientService {
    typealias ProposalResult = Result<(output: [UInt8], index: LogIndex), RaftError>

    private struct State {
        var isEcho = false
        var proposals: [(command: [UInt8], completion: @Sendable (ProposalResult) -> Void)] = []
        var queries: [(query: [UInt8], guarantee: ReadGuarantee)] = []
        /// Nil while queries are answered at once.
        var heldQueries: [ClientQuery]?
        var bootstraps: [[NodeID: [String]]] = []
        var changes: [(changes: [MembershipChange], expected: LogID?)] = []
        var isHoldingChanges = false
        var changesGivenUp = 0
        var isHoldingReports = false
        var reports: [@Sendable () -> Void] = []
        var sessionsOpened: UInt64 = 0
    }

    private let state = Mutex(State())

    /// The streams of a `Tape`. They get parts when the test calls `serve`.
    let streams = StreamHub { _ in }

    let machineName = "keyvalue"
    static let slowCommand = Array("slow".utf8)

    init(echo: Bool = false) { state.withLock { $0.isEcho = echo } }

    var waiting: [[UInt8]] { state.withLock { $0.proposals.map(\.command) } }
    var queries: [(query: [UInt8], guarantee: ReadGuarantee)] { state.withLock { $0.queries } }
    var bootstraps: [[NodeID: [String]]] { state.withLock { $0.bootstraps } }

    /// Stops answering membership changes.
    func holdChanges() { state.withLock { $0.isHoldingChanges = true } }
    /// The number of changes that were abandoned because their clients disconnected.
    var changesGivenUp: Int { state.withLock { $0.changesGivenUp } }

    var changes: [(changes: [MembershipChange], expected: LogID?)] { state.withLock { $0.changes } }

    /// Answers the oldest pending proposal.
    func answerNext(_ result: ProposalResult = .success(([1], 1))) {
        let first = state.withLock { $0.proposals.isEmpty ? nil : $0.proposals.removeFirst() }
        first?.completion(result)
    }

    func propose(
        _ command: [UInt8], as call: SessionCall?, trace: TraceContext?,
        completion: @escaping @Sendable (ProposalResult) -> Void
    ) {
        if let session = call?.session, session != Samples.session {
            return completion(.failure(RaftError(.sessionExpired, "session \(session) is not open")))
        }
        let isEcho = state.withLock { state in
            if !state.isEcho { state.proposals.append((command, completion)) }
            return state.isEcho
        }
        if isEcho { completion(.success((command, 1))) }
    }

    func openSession(
        trace: TraceContext?, completion: @escaping @Sendable (Result<OpenedSession, RaftError>) -> Void
    ) {
        // The first session is the one in the samples.
        var session = Samples.session
        session.nonce &+= state.withLock { state in
            defer { state.sessionsOpened += 1 }
            return state.sessionsOpened
        }
        completion(.success(OpenedSession(id: session, limits: SessionLimits())))
    }

    func closeSession(
        _ session: SessionID, trace: TraceContext?,
        completion: @escaping @Sendable (Result<Void, RaftError>) -> Void
    ) {
        completion(.success(()))
    }

    func longestTime(of command: [UInt8]) -> Duration { command == Self.slowCommand ? .milliseconds(25) : .zero }

    /// Stops answering queries.
    func holdQueries() { state.withLock { $0.heldQueries = [] } }
    var heldQueries: [ClientQuery] { state.withLock { $0.heldQueries ?? [] } }

    func query(_ query: ClientQuery, _ guarantee: ReadGuarantee, trace: TraceContext?) {
        let isHeld = state.withLock { state in
            state.queries.append((query.bytes, guarantee))
            return state.heldQueries?.append(query) != nil
        }
        if !isHeld { query.completion(.success(query.bytes)) }
    }

    func openStream(
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasRoom: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream {
        guard let position = try? Tape.query(in: query) else { throw RaftError(.refused, "not a position") }
        let stream = NodeStream<Tape>(position, in: streams, hasRoom: hasRoom)
        stream.begin()
        return stream
    }

    func logTime(_ guarantee: ReadGuarantee, completion: @escaping @Sendable (Result<Duration, RaftError>) -> Void) {
        completion(.success(.seconds(3)))
    }

    func translate(_ request: ClientQuery, _ translation: ClientRequest.Translation) {
        request.completion(.failure(RaftError(.refused, "nothing here has a state machine", outcome: .rejected)))
    }

    /// Delays status and metrics until `answerReports` is called.
    func holdReports() { state.withLock { $0.isHoldingReports = true } }

    /// Answers the delayed requests.
    /// - Returns: The number of these requests.
    func answerReports() -> Int {
        let waiting = state.withLock { state in
            defer { state.reports = [] }
            return state.reports
        }
        for report in waiting { report() }
        return waiting.count
    }

    private func report(_ answer: @escaping @Sendable () -> Void) {
        let isHeld = state.withLock { state in
            if state.isHoldingReports { state.reports.append(answer) }
            return state.isHoldingReports
        }
        if !isHeld { answer() }
    }

    func status(completion: @escaping @Sendable (RaftStatus) -> Void) { report { completion(Samples.status) } }

    func clusterView(completion: @escaping @Sendable (ClusterView?) -> Void) { completion(nil) }

    func metrics(completion: @escaping @Sendable ([UInt8]) -> Void) {
        report { completion(Array("raft_term 3\n".utf8)) }
    }

    func bootstrap(
        _ members: [NodeID: [String]], completion: @escaping @Sendable (Result<ClusterID, RaftError>) -> Void
    ) {
        state.withLock { $0.bootstraps.append(members) }
        completion(.success(Samples.cluster))
    }

    func change(
        _ changes: [MembershipChange], expected: LogID?, trace: TraceContext?,
        completion: @escaping @Sendable (Result<LoggedMembership, RaftError>) -> Void
    ) -> @Sendable () -> Void {
        let isHeld = state.withLock { state in
            state.changes.append((changes, expected))
            return state.isHoldingChanges
        }
        let present = Samples.status.membershipID
        if isHeld {
            return { [self] in state.withLock { $0.changesGivenUp += 1 } }
        } else if let expected, expected != present {
            completion(.failure(RaftError(.changeRefused, "the membership has changed")))
        } else {
            completion(.success(LoggedMembership(id: present, membership: Samples.status.membership)))
        }
        return {}
    }

    func transferLeadership(
        to target: NodeID?, completion: @escaping @Sendable (Result<NodeID, RaftError>) -> Void
    ) {
        completion(target.map { .success($0) } ?? .failure(RaftError(.transferFailed, "no member can take over")))
    }

    func snapshot(
        compacting: Bool,
        completion: @escaping @Sendable (Result<(snapshot: Snapshot, purged: LogIndex), RaftError>) -> Void
    ) {
        completion(.failure(RaftError(.snapshotFailed, "this service takes no snapshots")))
    }

    var node: NodeID { 1 }

    func switchLibrary(
        to library: String?, trace: TraceContext?, completion: @escaping @Sendable (Result<LogIndex, RaftError>) -> Void
    ) {
        completion(.success(7))
    }

    func requestDigests(
        trace: TraceContext?,
        completion: @escaping @Sendable (Result<(index: LogIndex, membership: Membership), RaftError>) -> Void
    ) {
        completion(.success((7, Samples.membership)))
    }

    func digest(at index: LogIndex, verdict: DigestVerdict?, completion: @escaping @Sendable (StateDigest) -> Void) {
        completion(.value(index.rawValue))
    }

    func backup(isStale: Bool, completion: @escaping @Sendable (Result<BackupOffer, RaftError>) -> Void) {
        completion(
            isStale ? .failure(RaftError(.snapshotFailed, "this service takes no snapshots")) : .success(Samples.backup)
        )
    }

    func backupChunk(
        of snapshot: SnapshotID, at offset: UInt64, count: Int, hasRoom: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<[UInt8], RaftError>) -> Void
    ) {
        guard hasRoom() else { return completion(.failure(RaftError(.overloaded, "too much is unread"))) }
        let end = min(Int(snapshot.size), Int(offset) + count)
        completion(.success(Array(Samples.backupBody[Int(offset)..<end])))
    }
}
