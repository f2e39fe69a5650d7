#if SQLite
import RaftSQLite

/// An error as a driver gets it.
struct HranaError: Error, Equatable {
    /// The name by which drivers tell errors apart. It is also the label of a metric.
    struct Code: Equatable {
        let name: String

        // Errors of a statement, which come with status 200.
        static let busy = Code(name: "SQLITE_BUSY")
        static let tooBig = Code(name: "SQLITE_TOOBIG")
        static let interrupted = Code(name: "SQLITE_INTERRUPT")
        static let notAllowed = Code(name: "SQLITE_AUTH")
        static let outcomeUnknown = Code(name: "OUTCOME_UNKNOWN")
        static let invalidArguments = Code(name: "ARGS_INVALID")
        static let invalidSQLID = Code(name: "SQL_ID_INVALID")
        static let streamClosed = Code(name: "STREAM_CLOSED")

        // Errors of a whole HTTP request, of which nothing has run.
        static let malformed = Code(name: "REQUEST_MALFORMED")
        static let streamExpired = Code(name: "STREAM_EXPIRED")
        static let unauthorized = Code(name: "UNAUTHORIZED")
        static let forbidden = Code(name: "FORBIDDEN")
        static let notFound = Code(name: "NOT_FOUND")
        static let methodNotAllowed = Code(name: "METHOD_NOT_ALLOWED")
        static let requestTooLarge = Code(name: "REQUEST_TOO_LARGE")
        static let overloaded = Code(name: "OVERLOADED")
        static let notReady = Code(name: "NOT_READY")
        static let notLeader = Code(name: "NOT_LEADER")

        /// The HTTP status if a whole request fails with this code.
        var status: Int {
            switch self {
            case .unauthorized: 401
            case .forbidden: 403
            case .notFound: 404
            case .methodNotAllowed: 405
            case .requestTooLarge: 413
            case .overloaded, .notReady, .notLeader, .outcomeUnknown: 503
            default: 400
            }
        }

        /// Whether the error shows a problem of the cluster, and not of the request.
        var isCausedByServer: Bool {
            [.busy, .outcomeUnknown, .overloaded, Code(name: "SQLITE_FULL"), Code(name: "SQLITE_CORRUPT")].contains(
                self)
        }
    }

    let code: Code
    let message: String

    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Creates the error after which a client may retry. Drivers and ORMs recognise it by the start of its text.
    init(busy reason: String) { self.init(.busy, "database is locked: \(reason)") }

    /// Creates the error for a request that a proxy may have repeated, after its first copy has committed.
    init(unknownTransaction reason: String) {
        self.init(.outcomeUnknown, "the transaction may or may not have committed: \(reason); check before you retry")
    }

    init(_ error: SQLError) {
        let code: Code =
            switch error.code {
            case .busy, .conflict: .busy
            case .outcomeUnknown: .outcomeUnknown
            case .limit: .tooBig
            case .aborted: Code(name: "TRANSACTION_TIMEOUT")
            case .full: Code(name: "SQLITE_FULL")
            case .notAllowed: .notAllowed
            case .noStatement: Code(name: "SQL_NO_STATEMENT")
            case .manyStatements: Code(name: "SQL_MANY_STATEMENTS")
            default: Self.resultCodes[error.resultCode] ?? Code(name: "SQLITE_ERROR")
            }
        self.init(code, error.message)
    }

    /// The primary result codes of SQLite that a statement can cause.
    private static let resultCodes: [Int32: Code] = [
        4: Code(name: "SQLITE_ABORT"), 6: Code(name: "SQLITE_LOCKED"), 8: Code(name: "SQLITE_READONLY"),
        11: Code(name: "SQLITE_CORRUPT"), 13: Code(name: "SQLITE_FULL"), 18: .tooBig,
        19: Code(name: "SQLITE_CONSTRAINT"), 20: Code(name: "SQLITE_MISMATCH"), 23: .notAllowed,
        25: .invalidArguments,
    ]
}
#endif
