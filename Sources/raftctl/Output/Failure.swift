import RaftClient
import RaftCore
import RaftFiles

/// The exit codes of `raftctl`.
enum ExitStatus: Int32 {
    case done = 0
    case failed = 1
    case keyNotFound = 2
    /// There is no leader, or no node was reached in time.
    case unreachable = 3
    /// The comparison failed, or the change is not allowed.
    case refused = 4
    /// The change may or may not have been applied.
    case unknown = 5
    /// The states of the members are not all equal, or several clusters have the same name.
    case statesDiverged = 6
    /// No difference was found, but the state of a member was not compared.
    case notCompared = 7
    /// A node has answered, but the cluster accepts no writes.
    case unavailable = 8
    /// The cluster accepts writes, but is not healthy.
    case degraded = 9
    case usage = 64
}

/// The failure of a command: an exit code, and one line that says what happened and what to do.
struct Failure: Error {
    let status: ExitStatus
    var message: String
    /// The client's error code, or nil if the error did not come from a client.
    let code: RaftError.Code?
    /// The state machine's own error, if it has refused the request and the command knows its type.
    var refusal: (any Error)?

    init(_ status: ExitStatus, _ message: String, code: RaftError.Code? = nil) {
        self.status = status
        self.message = message
        self.code = code
    }

    /// - Parameter isChange: Whether the request would have changed something, so that an unknown outcome matters.
    init(_ error: RaftError, isChange: Bool) {
        let status: ExitStatus
        switch error.code {
        case _ where isChange && error.outcome == .unknown: status = .unknown
        case .notLeader, .notFormed, .unreachable, .timedOut, .connectionLost, .stopped, .unknown, .halted,
            .unlinked, .unconfirmed, .tooStale:
            status = .unreachable
        case _ where error.isRejection: status = .refused
        default: status = .failed
        }
        var message = error.message
        switch error.code {
        case .notLeader, .halted, .unlinked:
            if let leader = error.leader {
                let addresses = leader.clientAddresses
                message += addresses.isEmpty ? "" : " (at \(addresses.joined(separator: " or ")))"
            }
        case .unreachable: message += ": check the endpoints and that the nodes run"
        default: break
        }
        // Without this warning, a user could take the error for a refusal and apply the change twice (rule W1).
        if status == .unknown {
            message += "; outcome unknown: check whether the change was applied before you retry"
        }
        self.init(status, message.split(whereSeparator: \.isNewline).joined(separator: " "), code: error.code)
    }

    init(_ error: TextFileError) {
        let status: ExitStatus =
            switch error.code {
            case .unavailable: .failed
            case .tooLarge: .refused
            default: .usage
            }
        self.init(status, error.description)
    }

    /// The reason why the command's span has failed. Texts of the state machine are left out: they may quote values.
    var reasonForSpan: String {
        if code == .outputLost { return "the output was lost" }
        return status == .refused ? "the request was refused" : message
    }
}

/// Runs a call of a client, and converts its error to a `Failure`.
func asking<Value>(
    isChange: Bool = false, _ body: () async throws(RaftError) -> Value
) async throws(Failure) -> Value {
    do {
        return try await body()
    } catch {
        throw Failure(error, isChange: isChange)
    }
}
