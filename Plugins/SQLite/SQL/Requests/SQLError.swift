#if SQLite
/// The reason why a command or a query was refused. Nothing has changed.
///
/// Get it from a `RaftError` with `refusal(as: SQLError.self)`.
public struct SQLError: Error, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The kind of an error. Later releases may add more.
    public struct Code: RawRepresentable, Hashable, Sendable, Codable {
        public let rawValue: String

        public init(rawValue: String) { self.rawValue = rawValue }

        /// The statement is wrong: its syntax, a name, a parameter or a value.
        public static let invalid = Code(rawValue: "invalid")
        /// A constraint has failed, or a trigger has called `RAISE`.
        public static let constraint = Code(rawValue: "constraint")
        /// The statement could have different effects on different members.
        public static let notAllowed = Code(rawValue: "notAllowed")
        /// A query has a statement that may write. Send it as a command.
        public static let notReadOnly = Code(rawValue: "notReadOnly")
        /// The work, a value or the result is over a limit.
        public static let limit = Code(rawValue: "limit")
    }

    public let code: Code
    /// The reason, in one line.
    public let message: String
    /// The number of the statement that has failed, counted from 1; nil if no single statement has.
    public internal(set) var statement: Int?

    init(_ code: Code, _ message: String) {
        self.code = code
        // A refusal has room for 1,024 bytes, and messages quote names and values of any length.
        let start = String(decoding: message.utf8.prefix(700), as: UTF8.self)
        self.message = start.split(whereSeparator: \.isNewline).joined(separator: " ")
    }

    public var description: String { statement.map { "statement \($0): \(message)" } ?? message }
}
#endif
