import RaftMembership
import RaftTracing

/// Input for the driver other than messages, proposals and reads. Large and rare cases are boxed.
enum Mail: Sendable {
    /// Input for the engine, from a worker, the transport or a call.
    case input(Input)
    /// A change to one part of the node's condition, from the component that measures it.
    case condition(@Sendable (inout NodeCondition) -> Void)
    /// A change to the probation of the node's release (rule H7).
    case probation(@Sendable (inout Probation) -> Void)
    /// The state machine has reached a state with this use of libraries (rule C17).
    indirect case libraryChanged(LibraryUse?)
    /// The state machine has answered the request to skip an entry; nil if there is no request (rule C22).
    indirect case skipAnswered(SkipAnswer?)
    /// One commit has made these writes durable. The engine gets `Input.persisted` for each.
    case persisted([WriteID])
    indirect case failure(NodeFailure)
    indirect case peer(PeerReport)
    indirect case call(CallID, AdminCall)
    /// A call has failed before it reached the engine, for this reason.
    indirect case callFailed(CallID, String)
    /// A request for the applier, from the worker that restores snapshots.
    indirect case apply(ApplyRequest)
    /// The applier must retry after this backoff in nanoseconds, because its disk has this problem.
    indirect case retryApply(UInt64, String)
    /// The applier needs this entry, which the log no longer has.
    case entryMissing(LogIndex)
    /// The replicated state knows this process of the node, which the node's data does not (rule M10).
    indirect case laterRunFound(MemberRun)
    /// The applier has returned this read without running it. Either the lease has expired, so that a quorum must
    /// confirm the read (rule R4), or the state machine has halted.
    case readReturned(StateMachineRead)
    /// A measurement of the free space for an on-disk state is due (rule D15).
    case measureDisk
    /// A call requests a view of an on-disk state, for a backup.
    indirect case backupView(BackupViewRequest)
    /// The command of the state machine's timer has completed, or was not proposed.
    indirect case timerCompleted(TimerOutcome)
    indirect case writeLock(WriteLockMail)
    case logTime(@Sendable (Result<Duration, RaftError>) -> Void)
    case status(@Sendable (RaftStatus) -> Void)
    case metrics(@Sendable (RaftMetrics) -> Void)
    case vitals(@Sendable (NodeVitals) -> Void)
    case leaderView(@Sendable (LeaderView?) -> Void)
    indirect case subscribe(Subscriber, id: UInt64)
    case unsubscribe(id: UInt64)
    case alarm
    /// A liveness ping, which each part of the node counts.
    case beat
    /// The next decision of a graceful shutdown is due. The closure runs when the node may stop (rule M15).
    indirect case handOver(ShutdownPolicy, @Sendable (_ failure: String?) -> Void)
    /// Stops the node. The closure runs when storage is closed.
    case stop(@Sendable () -> Void)

    /// Fails the call in this mail, if there is one, because the node has stopped.
    func reject() {
        switch self {
        case .call(_, let call): call.completion(.failure(.shuttingDown))
        case .readReturned(let read): read.fail(.shuttingDown)
        case .backupView(let request): request.completion(.failure(.shuttingDown))
        case .writeLock(let mail): mail.reject()
        case .logTime(let completion): completion(.failure(.shuttingDown))
        case .leaderView(let completion): completion(nil)
        case .subscribe(let subscriber, _): subscriber.finish()
        case .handOver(_, let completion): completion(nil)
        case .stop(let completion): completion()
        default: break
        }
    }
}

/// The reason why a node cannot continue.
struct NodeFailure: Error {
    let reason: String
    /// The event that reports the failure.
    let event: EventKind
    /// The code of the error that callers get.
    let code: RaftError.Code
    /// The code of the storage error; nil if the node has found a violated rule, or an error without a code.
    let cause: StorageError.Code?

    init(_ reason: String, as event: EventKind, code: RaftError.Code = .failed, cause: StorageError.Code? = nil) {
        self.reason = reason
        self.event = event
        self.code = code
        self.cause = cause
    }

    static func storage(_ error: any Error) -> Self {
        Self("storage failed: \(error)", as: .storageFailed, cause: (error as? StorageError)?.code)
    }

    /// A state machine may read corrupt bytes, and fail with an error of its own, before the checksum is known.
    static func notRestored(_ snapshot: Snapshot, _ error: any Error) -> Self {
        let cause = (error as? StorageError)?.code ?? .corrupt
        return Self("snapshot \(snapshot.id) could not be restored: \(error)", as: .storageFailed, cause: cause)
    }
}

extension RaftError {
    static let shuttingDown = RaftError(.stopped, "the node is shutting down")
    static let shutDown = RaftError(.stopped, "the node was shut down")
    static let tooManyCalls = RaftError(.overloaded, "the node has too many calls waiting: retry later")
}
