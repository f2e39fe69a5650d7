/// An error from encoding or decoding a command, query, output or answer. The description is one line.
public struct KeyValueCodingError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of a coding error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// A key is empty.
        public static var emptyKey: Code { Code(description: "empty key") }
        /// A key is longer than `KeyValueLimits.keyBytes`.
        public static var keyTooLong: Code { Code(description: "key too long") }
        /// A value is longer than `KeyValueLimits.valueBytes`.
        public static var valueTooLong: Code { Code(description: "value too long") }
        /// A command or an answer has more entries than `KeyValueLimits` allow.
        public static var tooManyEntries: Code { Code(description: "too many entries") }
        /// The format is unknown to this build.
        public static var unknownVersion: Code { Code(description: "unknown version") }
        /// The bytes are not in the format.
        public static var malformed: Code { Code(description: "malformed") }
    }

    public let code: Code
    public let description: String

    static var emptyKey: KeyValueCodingError { KeyValueCodingError(code: .emptyKey, description: "the key is empty") }

    static func keyTooLong(_ count: Int) -> KeyValueCodingError {
        KeyValueCodingError(
            code: .keyTooLong,
            description: "the key has \(count) bytes; at most \(KeyValueLimits.keyBytes) are allowed")
    }

    static func valueTooLong(_ count: Int) -> KeyValueCodingError {
        KeyValueCodingError(
            code: .valueTooLong,
            description: "the value has \(count) bytes; at most \(KeyValueLimits.valueBytes) are allowed")
    }

    static func tooManyEntries(_ count: Int, limit: Int) -> KeyValueCodingError {
        KeyValueCodingError(
            code: .tooManyEntries, description: "the message has \(count) entries; at most \(limit) are allowed")
    }

    static func unknownVersion(_ version: UInt8) -> KeyValueCodingError {
        KeyValueCodingError(
            code: .unknownVersion,
            description: "format version \(version) is not supported; this release supports "
                + "only version 1")
    }

    static func unknownKind(_ kind: UInt8) -> KeyValueCodingError { malformed("has the unknown kind \(kind)") }

    static func malformed(_ why: String) -> KeyValueCodingError {
        KeyValueCodingError(code: .malformed, description: "the message \(why)")
    }
}
