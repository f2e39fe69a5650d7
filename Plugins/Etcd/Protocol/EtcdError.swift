#if Etcd
import RaftCore
import RaftKeyValue

/// The error with which a call fails. Clients compare the texts that begin with `etcdserver: `.
struct EtcdError: Error, Equatable {
    /// The status codes of gRPC.
    enum Code: Int32 {
        case unknown = 2, invalidArgument, deadlineExceeded, notFound
        case permissionDenied = 7, resourceExhausted, failedPrecondition
        case outOfRange = 11, unimplemented, internalError, unavailable
        case unauthenticated = 16

        /// The name in metrics and spans.
        var name: String {
            switch self {
            case .unknown: "UNKNOWN"
            case .invalidArgument: "INVALID_ARGUMENT"
            case .deadlineExceeded: "DEADLINE_EXCEEDED"
            case .notFound: "NOT_FOUND"
            case .permissionDenied: "PERMISSION_DENIED"
            case .resourceExhausted: "RESOURCE_EXHAUSTED"
            case .failedPrecondition: "FAILED_PRECONDITION"
            case .outOfRange: "OUT_OF_RANGE"
            case .unimplemented: "UNIMPLEMENTED"
            case .internalError: "INTERNAL"
            case .unavailable: "UNAVAILABLE"
            case .unauthenticated: "UNAUTHENTICATED"
            }
        }

        var httpStatus: Int {
            switch self {
            case .invalidArgument, .failedPrecondition, .outOfRange: 400
            case .unauthenticated: 401
            case .permissionDenied: 403
            case .notFound: 404
            case .resourceExhausted: 429
            case .unknown, .internalError: 500
            case .unimplemented: 501
            case .unavailable: 503
            case .deadlineExceeded: 504
            }
        }
    }

    let code: Code
    let message: String

    init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    static func etcd(_ code: Code, _ text: String) -> Self { Self(code, "etcdserver: " + text) }

    static let emptyKey = etcd(.invalidArgument, "key is not provided")
    static let valueProvided = etcd(.invalidArgument, "value is provided")
    static let leaseProvided = etcd(.invalidArgument, "lease is provided")
    static let keyNotFound = etcd(.invalidArgument, "key not found")
    static let tooManyOperations = etcd(.invalidArgument, "too many operations in txn request")
    static let tooLarge = etcd(.invalidArgument, "request is too large")
    static let noSpace = etcd(.resourceExhausted, "mvcc: database space exceeded")
    static let tooManyRequests = etcd(.resourceExhausted, "too many requests")
    static let compacted = etcd(.outOfRange, "mvcc: required revision has been compacted")
    /// The request had no effect.
    static let noLeader = etcd(.unavailable, "no leader")
    /// The request had no effect.
    static let stopped = etcd(.unavailable, "server stopped")
    /// The request may have had its effect.
    static let timedOut = etcd(.unavailable, "request timed out")
    static let notCaughtUp = Self(
        .unavailable, "this member has not caught up since it joined or lost data: ask another member")
    static let webPage = Self(
        .permissionDenied, "the request has the header Origin: web pages may not use this gateway")
    /// The error that sends a client to another member. After `noLeader`, etcd's client may give up its leases.
    static let cannotServe = Self(.unavailable, "this member cannot serve now: ask another member")
    /// The error that makes etcd's Go client log in again and resume its watches. After `invalidToken`, it gives up.
    static let tokenOfWatchRevoked = Self(.unavailable, "the token of this watch stream is revoked: log in again")
    static let replyTooLarge = Self(.resourceExhausted, "the reply would be too large: read the keys with a limit")

    // Clients log in again after these two.
    static let noUser = etcd(.invalidArgument, "user name is empty")
    static let invalidToken = etcd(.unauthenticated, "invalid auth token")
    static let permissionDenied = etcd(.permissionDenied, "permission denied")
    static let wrongPassword = etcd(.invalidArgument, "authentication failed, invalid user ID or password")
    static let authenticationOff = etcd(.failedPrecondition, "authentication is not enabled")

    /// Whether the caller is unknown or lacks a right.
    var concernsCaller: Bool { self == .noUser || self == .invalidToken || self == .permissionDenied }

    /// The error as gRPC for Go prints it. Clients compare the reason for the end of a watch with this.
    var cancelReason: String { "rpc error: code = \(Self.nameInGo(ofCode: code.name)) desc = \(message)" }

    /// Returns a code such as `NOT_FOUND` as gRPC for Go writes it: `NotFound`.
    static func nameInGo(ofCode name: String) -> String {
        guard name != "CANCELLED" else { return "Canceled" }
        return name.split(separator: "_").map { "\($0.prefix(1))\($0.dropFirst().lowercased())" }.joined()
    }

    /// Translates an error of the node or the state machine.
    init(_ error: any Error) {
        switch error {
        case let error as EtcdError: self = error
        case let error as KeyValueError: self = Self.translate(error)
        case let error as RaftError: self = Self.translate(error)
        // Another member can answer. This one reports the file to its operator.
        case is StorageError: self = .cannotServe
        default: self.init(.internalError, "\(error)")
        }
    }

    private static func translate(_ error: RaftError) -> Self {
        if let refusal = error.refusal(as: KeyValueError.self) { return translate(refusal) }
        guard error.outcome != .unknown else { return .timedOut }
        switch error.code {
        case .notLeader, .notFormed, .unconfirmed, .termChanged, .timedOut: return .noLeader
        // Not `noLeader`, which the gateway would retry until the client gives up.
        case .unlinked: return Self(.unavailable, error.message)
        // The gateway sets no limit of age, so there is no other cause.
        case .tooStale: return .notCaughtUp
        case .stopped, .removed, .halted, .failed, .amnesiac, .cancelled: return .stopped
        case .overloaded: return .tooManyRequests
        case .diskFull: return .noSpace
        case .tooLarge:
            return etcd(.invalidArgument, "request is too large for this member: raise raft.maximumCommandBytes")
        default: return Self(.unknown, error.message)
        }
    }

    private static func translate(_ error: KeyValueError) -> Self {
        switch error.code {
        case .emptyKey: .emptyKey
        case .keyTooLong, .valueTooLong: .tooLarge
        case .valueProvided: .valueProvided
        case .leaseProvided: .leaseProvided
        case .keyNotFound: .keyNotFound
        case .tooManyOperations: .tooManyOperations
        case .tooManyKeys: Self(.invalidArgument, error.description)
        case .duplicateKey: etcd(.invalidArgument, "duplicate key given in txn request")
        case .resultTooLarge: .replyTooLarge
        case .leaseNotFound: etcd(.notFound, "requested lease not found")
        case .leaseExists: etcd(.failedPrecondition, "lease already exists")
        case .timeToLiveTooLong: etcd(.outOfRange, "too large lease TTL")
        case .storeFull: .noSpace
        case .compacted: .compacted
        case .futureRevision: etcd(.outOfRange, "mvcc: required revision is a future revision")
        case .emptyUserName: .noUser
        case .invalidToken: .invalidToken
        case .permissionDenied: .permissionDenied
        case .wrongPassword: .wrongPassword
        case .authenticationOff: .authenticationOff
        case .emptyRoleName: etcd(.invalidArgument, "role name is empty")
        case .invalidAccessChange: etcd(.invalidArgument, "invalid auth management")
        case .rootUserMissing: etcd(.failedPrecondition, "root user does not exist")
        case .rootRoleMissing: etcd(.failedPrecondition, "root user does not have root role")
        case .userExists: etcd(.failedPrecondition, "user name already exists")
        case .userNotFound: etcd(.failedPrecondition, "user name not found")
        case .roleExists: etcd(.failedPrecondition, "role name already exists")
        case .roleNotFound: etcd(.failedPrecondition, "role name not found")
        case .roleNotGranted: etcd(.failedPrecondition, "role is not granted to the user")
        case .permissionNotGranted: etcd(.failedPrecondition, "permission is not granted to the role")
        default: Self(.unknown, error.description)
        }
    }
}
#endif
