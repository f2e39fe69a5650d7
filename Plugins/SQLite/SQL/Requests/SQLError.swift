#if SQLite
import GRDBSQLite

/// The reason why a command or a query was refused. Nothing has changed.
///
/// Get it from a `RaftError` with `refusal(as: SQLError.self)`.
public struct SQLError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The kind of an error. Later releases may add more.
    public struct Code: RawRepresentable, Hashable, Sendable, Codable {
        public let rawValue: String

        public init(rawValue: String) { self.rawValue = rawValue }

        /// The statement has invalid syntax, or an invalid name, parameter or value.
        public static let invalid = Code(rawValue: "invalid")
        /// A constraint has failed, or a trigger has called `RAISE`.
        public static let constraint = Code(rawValue: "constraint")
        /// The statement could have different effects on different members.
        public static let notAllowed = Code(rawValue: "notAllowed")
        /// A query has a statement that may write. Send it as a command.
        public static let notReadOnly = Code(rawValue: "notReadOnly")
        /// The work, a value or the result exceeds a limit.
        public static let limit = Code(rawValue: "limit")
        /// The writes do not fit on the disks of the voters. The message names the space that they need.
        public static let full = Code(rawValue: "full")
        /// Another write has changed what the transaction has read. Retry the whole transaction.
        public static let conflict = Code(rawValue: "conflict")
        /// The write lock, the leader or capacity was not available in time. Retry.
        public static let busy = Code(rawValue: "busy")
        /// This member's database is corrupt. Retry on another member, or after this one has repaired itself.
        public static let corrupt = Code(rawValue: "corrupt")
        /// The transaction was rolled back after a timeout, or a leader change. Retry the whole transaction.
        public static let aborted = Code(rawValue: "aborted")
        /// The write may or may not be applied. This is the only code after which something may have changed.
        public static let outcomeUnknown = Code(rawValue: "outcomeUnknown")
        /// The text has no statement, where a ``ReplicatedConnection`` needs one.
        public static let noStatement = Code(rawValue: "noStatement")
        /// The text has several statements, where a ``ReplicatedConnection`` needs one.
        public static let manyStatements = Code(rawValue: "manyStatements")
    }

    public let code: Code
    /// The reason, in one line.
    public let message: String
    /// The number of the statement that has failed, counted from 1; nil if no single statement has.
    public internal(set) var statement: Int?
    /// SQLite's primary result code, such as 19 for `SQLITE_CONSTRAINT`, or the closest one if SQLite has not failed.
    ///
    /// It is `SQLITE_RANGE` if the values do not match the parameters.
    public let resultCode: Int32

    init(arguments message: String) { self.init(.invalid, message, resultCode: SQLITE_RANGE) }

    init(_ code: Code, _ message: String, resultCode: Int32? = nil) {
        self.code = code
        self.resultCode = resultCode ?? code.resultCode
        // A refusal is limited to 1,024 bytes, and messages quote names and values of any length.
        let start = String(decoding: message.utf8.prefix(700), as: UTF8.self)
        self.message = start.split(whereSeparator: \.isNewline).joined(separator: " ")
    }

    /// Creates an error after which a retry may succeed. Drivers recognise it by SQLite's words at its start.
    init(busy reason: String) { self.init(.busy, "database is locked: \(reason)") }

    init(aborted reason: String) { self.init(.aborted, "the transaction was rolled back: \(reason); retry it") }

    /// Creates the error of a query whose results take too much memory. With a cursor, only one row counts at a time.
    init(resultsExceed limit: Int, hasCursor: Bool) {
        let advice = hasCursor ? "select smaller rows" : "stream them with raftctl sql, /v3/cursor or openCursor"
        self.init(
            .limit, "the results have more than \(limit) bytes: \(advice), or raise machine.sql.maximumResultBytes")
    }

    static let conflict = SQLError(
        .conflict, "database is locked: another write has changed what the transaction has read; retry it")

    public var description: String { statement.map { "statement \($0): \(message)" } ?? message }
}

extension SQLError.Code {
    /// The command exceeds its ``CommandBudget``. The leader then runs it in a draft, so no caller sees this code.
    static let heavy = Self(rawValue: "heavy")

    fileprivate var resultCode: Int32 {
        switch self {
        case .constraint: SQLITE_CONSTRAINT
        case .notAllowed: SQLITE_AUTH
        case .notReadOnly: SQLITE_READONLY
        case .limit: SQLITE_TOOBIG
        case .full: SQLITE_FULL
        case .busy, .conflict: SQLITE_BUSY
        case .corrupt: SQLITE_CORRUPT
        case .aborted: SQLITE_ABORT
        default: SQLITE_ERROR
        }
    }
}
#endif
