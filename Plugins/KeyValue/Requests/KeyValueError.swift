/// The reason why a request was rejected, or cannot be encoded or decoded. The description is one line.
///
/// A refusal carries it as its value: ask a `RaftError` for `refusal(as: KeyValueError.self)`. A request that is too
/// long to be encoded is rejected with the description alone; `encoded()` throws the value.
public struct KeyValueError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The kind of an error.
    public struct Code: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        public let rawValue: String

        public init(rawValue: String) { self.rawValue = rawValue }

        public var description: String { rawValue }

        /// A key is empty.
        public static var emptyKey: Code { Code(rawValue: "emptyKey") }
        /// A key is longer than ``KeyValueLimits/keyBytes``.
        public static var keyTooLong: Code { Code(rawValue: "keyTooLong") }
        /// A value is longer than ``KeyValueLimits/requestBytes``.
        public static var valueTooLong: Code { Code(rawValue: "valueTooLong") }
        /// A put that keeps the value has a value.
        public static var valueProvided: Code { Code(rawValue: "valueProvided") }
        /// A put that keeps the lease has a lease.
        public static var leaseProvided: Code { Code(rawValue: "leaseProvided") }
        /// A put keeps the value or the lease of a key that does not exist.
        public static var keyNotFound: Code { Code(rawValue: "keyNotFound") }
        /// A transaction or another list is longer or deeper than ``KeyValueLimits`` allow.
        public static var tooManyOperations: Code { Code(rawValue: "tooManyOperations") }
        /// A request causes more work than ``KeyValueLimits`` allow, or users and roles are too large.
        public static var tooManyKeys: Code { Code(rawValue: "tooManyKeys") }
        /// A branch of a transaction puts a key twice, or puts a key that it deletes.
        public static var duplicateKey: Code { Code(rawValue: "duplicateKey") }
        /// A transaction in a query has a put or a delete.
        public static var notReadOnly: Code { Code(rawValue: "notReadOnly") }
        /// The result would be larger than ``KeyValueLimits/resultBytes``.
        public static var resultTooLarge: Code { Code(rawValue: "resultTooLarge") }
        /// The lease does not exist, or has expired or was revoked.
        public static var leaseNotFound: Code { Code(rawValue: "leaseNotFound") }
        /// A lease with this ID exists.
        public static var leaseExists: Code { Code(rawValue: "leaseExists") }
        /// A time to live is above ``KeyValueLimits/timeToLive``.
        public static var timeToLiveTooLong: Code { Code(rawValue: "timeToLiveTooLong") }
        /// The store is larger than ``KeyValueLimits/sizeBytes``, or too many members lack disk space or memory.
        public static var storeFull: Code { Code(rawValue: "storeFull") }
        /// The revision was compacted. ``KeyValueError/revision`` is the compacted revision.
        public static var compacted: Code { Code(rawValue: "compacted") }
        /// The revision is not reached yet. ``KeyValueError/revision`` is the current revision.
        public static var futureRevision: Code { Code(rawValue: "futureRevision") }
        /// Authentication is on and the caller is anonymous, or the name of a new user is empty.
        public static var emptyUserName: Code { Code(rawValue: "emptyUserName") }
        /// The name of a new role is empty.
        public static var emptyRoleName: Code { Code(rawValue: "emptyRoleName") }
        /// The caller's token is unknown, or has expired or was revoked.
        public static var invalidToken: Code { Code(rawValue: "invalidToken") }
        /// The caller lacks a permission.
        public static var permissionDenied: Code { Code(rawValue: "permissionDenied") }
        /// A login names a user or a password that does not exist.
        public static var wrongPassword: Code { Code(rawValue: "wrongPassword") }
        /// A login has come while authentication is off.
        public static var authenticationOff: Code { Code(rawValue: "authenticationOff") }
        /// Authentication cannot be turned on without the user `root`.
        public static var rootUserMissing: Code { Code(rawValue: "rootUserMissing") }
        /// Authentication cannot be turned on until the user `root` has the role `root`.
        public static var rootRoleMissing: Code { Code(rawValue: "rootRoleMissing") }
        /// A user with this name exists.
        public static var userExists: Code { Code(rawValue: "userExists") }
        /// The user does not exist.
        public static var userNotFound: Code { Code(rawValue: "userNotFound") }
        /// A role with this name exists.
        public static var roleExists: Code { Code(rawValue: "roleExists") }
        /// The role does not exist.
        public static var roleNotFound: Code { Code(rawValue: "roleNotFound") }
        /// The user does not have the role.
        public static var roleNotGranted: Code { Code(rawValue: "roleNotGranted") }
        /// The role has no permission with this span.
        public static var permissionNotGranted: Code { Code(rawValue: "permissionNotGranted") }
        /// A change would lock `root` out, or a permission covers no key.
        public static var invalidAccessChange: Code { Code(rawValue: "invalidAccessChange") }
        /// The format is unknown to this build.
        public static var unknownVersion: Code { Code(rawValue: "unknownVersion") }
        /// The bytes are not in the format.
        public static var malformed: Code { Code(rawValue: "malformed") }
    }

    public let code: Code
    public let description: String
    /// The revision that the code names, if it names one.
    public let revision: Revision?

    init(_ code: Code, _ description: String, revision: Revision? = nil) {
        self.code = code
        self.description = description
        self.revision = revision
    }
}

extension KeyValueError {
    static var emptyKey: Self { Self(.emptyKey, "the key is empty") }
    static var permissionDenied: Self { Self(.permissionDenied, "the caller lacks a right; root can grant it") }
    static var twoCallers: Self { malformed("has more than one caller") }

    static var resultTooLarge: Self {
        Self(.resultTooLarge, "the result is larger than the limits of the store allow; read the keys in pages")
    }

    static func compacted(_ wanted: Revision, at compacted: Revision) -> Self {
        Self(.compacted, "revision \(wanted) is compacted; the history begins at \(compacted)", revision: compacted)
    }

    static func futureRevision(_ wanted: Revision, present: Revision) -> Self {
        Self(.futureRevision, "revision \(wanted) is in the future; the store is at \(present)", revision: present)
    }

    static func leaseNotFound(_ id: LeaseID) -> Self {
        Self(.leaseNotFound, "lease \(id) does not exist or has ended; ask for a new one")
    }

    static func valueTooLong(_ count: Int, limit: Int) -> Self {
        Self(
            .valueTooLong,
            "the value has \(count) bytes; at most \(limit) are allowed: see 'raftctl store limits --request-size'")
    }

    static func tooMany(_ count: Int, _ things: String, limit: Int) -> Self {
        Self(.tooManyOperations, "the request has \(count) \(things); at most \(limit) are allowed")
    }

    static func unknownKind(_ kind: UInt8) -> Self { malformed("has the unknown kind \(kind)") }

    static func malformed(_ why: String) -> Self { Self(.malformed, "the message \(why)") }
}
