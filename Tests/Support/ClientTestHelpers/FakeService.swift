import RaftCore
import RaftMembership
import RaftDaemon
import RaftTracing
import Synchronization

@testable import RaftClient

/// A fake service for a `ClientServer`. It keeps each request until the test answers it, or answers immediately.
final class FakeService: ClientService {
    typealias ProposalResult = Result<(output: [UInt8], index: LogIndex), RaftError>

    private struct State {
        var isEcho = false
        var proposals: [(command: [UInt8], completion: @Sendable (ProposalResult) -> Void)] = []
        var queries: [(query: [UInt8], guarantee: ReadGuarantee)] = []
        /// Nil while queries are answered at once.
        var heldQueries: [ClientQuery]?
        var bootstraps: [[NodeID: String]] = []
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
    let wakeUps = WakeUps()
    static let slowCommand = Array("slow".utf8)

    init(echo: Bool = false) { state.withLock { $0.isEcho = echo } }

    var waiting: [[UInt8]] { state.withLock { $0.proposals.map(\.command) } }
    var queries: [(query: [UInt8], guarantee: ReadGuarantee)] { state.withLock { $0.queries } }
    var bootstraps: [[NodeID: String]] { state.withLock { $0.bootstraps } }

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
        _ command: [UInt8], traits: CommandTraits, as call: SessionRequest?, trace: TraceContext?,
        completion: @escaping @Sendable (ProposalResult) -> Void
    ) {
        if case .call(let call) = call, case let session = call.session, session != Samples.session {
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

    func traits(of command: [UInt8]) -> CommandTraits {
        CommandTraits(
            role: auditSummary(of: command) == nil ? .write : .operate,
            maximumDuration: command == Self.slowCommand ? .milliseconds(25) : .zero)
    }

    /// Returns the text of a command that begins with `admin`. Such a command needs the role `operate`.
    func auditSummary(of command: [UInt8]) -> String? {
        command.starts(with: "admin".utf8) ? String(decoding: command, as: UTF8.self) : nil
    }

    /// The jobs of the thread for large commands; nil while there is no such thread.
    let decodings = Mutex<[@Sendable () -> Void]?>(nil)

    func scheduleDecoding(_ work: @escaping @Sendable () -> Void) -> Bool {
        decodings.withLock { $0?.append(work) != nil }
    }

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
        _ query: [UInt8], _ guarantee: ReadGuarantee, hasCapacity: @escaping @Sendable () -> Bool
    ) throws(RaftError) -> any EncodedStream {
        guard let position = try? Tape.query(in: query) else { throw RaftError(.refused, "not a position") }
        let stream = NodeStream<Tape>(position, in: streams, hasCapacity: hasCapacity)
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

    var node: NodeID { 1 }

    func serveCalls(in calls: inout OperatorCalls) {
        calls.serve(GetStatus.self) { _ in await self.held(Samples.status) }
        calls.serve(GetMembers.self) { _ in await self.held(Samples.membership) }
        calls.serve(GetMetrics.self) { _ in await self.held("raft_term 3\n") }
        calls.serve(ChangeMembership.self) { try await self.change($0) }
        calls.serve(Bootstrap.self) { call in
            self.state.withLock { $0.bootstraps.append(call.addresses) }
            return Samples.cluster
        }
        calls.serve(BeginBackup.self) {
            guard !$0.isStale else { throw RaftError(.snapshotFailed, "this service takes no snapshots") }
            return Samples.backup
        }
        calls.serve(TransferLeadership.self) { $0.node ?? 2 }
        calls.serve(RequestDigests.self) { _ in .init(index: 7, membership: Samples.membership) }
    }

    private func held<Value: Sendable>(_ value: Value) async -> Value {
        await withCheckedContinuation { continuation in report { continuation.resume(returning: value) } }
    }

    private func change(_ call: ChangeMembership) async throws -> LoggedMembership {
        let isHeld = state.withLock { state in
            state.changes.append((call.changes, call.expected))
            return state.isHoldingChanges
        }
        if isHeld {
            // Only cancellation ends this loop.
            let (never, source) = AsyncStream.makeStream(of: Void.self)
            for await _ in never {}
            source.finish()
            state.withLock { $0.changesGivenUp += 1 }
        }
        let present = Samples.status.membershipID
        guard call.expected ?? present == present else {
            throw RaftError(.changeRejected, "the membership has changed")
        }
        return LoggedMembership(id: present, membership: Samples.status.membership)
    }

    func backupChunk(of backup: BackupID, at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8] {
        Array(Samples.backupBody[Int(offset)...].prefix(count))
    }

    func entries(from index: LogIndex) async throws(RaftError) -> LogPage {
        LogPage(cluster: Samples.backup.snapshot.cluster, term: 1, run: 1)
    }
}
