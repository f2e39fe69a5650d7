#if Etcd
import RaftKeyValue
import RaftService

// The records of a call in the audit log.
extension Call {
    private var userName: String? { connection.server.batches.callers.userName(of: self) }

    /// Logs an error if it says that the caller is unknown or lacks a right.
    func recordIfDenied(_ error: EtcdError) {
        if error == .invalidToken {
            connection.audit.recordFailedLogin(user: userName, reason: "the token is unknown or has expired")
        } else if error == .webPage {
            connection.audit.recordDenial(of: "a request", reason: error.message)
        } else if error.concernsCaller {
            connection.audit.recordDenial(of: Route.name(of: method) ?? "", user: userName, reason: error.message)
        }
    }

    /// Returns the function that logs the outcome of an operator's action: an error, or nil for a success.
    ///
    /// Call it after a read has checked the caller, and before the action, which may revoke the caller's token. The
    /// function also works after the client has left.
    func beginOperation(_ operation: String) -> (EtcdError?) -> Void {
        { [audit = connection.audit, user = userName] error in
            audit.recordOperation(operation, user: user, failure: error.map { ($0 == .timedOut, $0.message) })
        }
    }
}

extension Result {
    /// The error as a client gets it; nil for a success.
    var etcdError: EtcdError? {
        if case .failure(let error) = self { EtcdError(error) } else { nil }
    }
}
#endif
