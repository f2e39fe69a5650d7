/// The reason why a value could not be encoded or bytes could not be decoded. The description is one line.
public struct BinaryCodingError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of a coding error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public let description: String

        /// The bytes are not in the format of ``BinaryCoder``.
        public static var malformed: Code { Code(description: "malformed") }
        /// The bytes contain a value of another type.
        public static var mismatch: Code { Code(description: "mismatch") }
        /// A required field is missing.
        public static var missing: Code { Code(description: "missing") }
        /// The bytes contain a field or an enum case that the type does not have.
        public static var unknown: Code { Code(description: "unknown") }
        /// Values are nested more than 64 deep, or in a state more than 256.
        public static var tooDeep: Code { Code(description: "too deep") }
        /// A part is 4 GiB or larger.
        public static var tooLarge: Code { Code(description: "too large") }
        /// A type's `encode(to:)` or `init(from:)` breaks the rules of `Encoder` and `Decoder`.
        public static var misuse: Code { Code(description: "misuse") }
        /// The type itself rejected the value.
        public static var rejected: Code { Code(description: "rejected") }
    }

    public let code: Code
    public let description: String
    private var namesField = false

    init(code: Code, _ description: String) {
        self.code = code
        self.description = String(description.map { $0.isNewline ? " " : $0 })
    }

    /// Returns this error with the name of the innermost field, if it is a mismatch.
    func inField(_ name: String) -> BinaryCodingError {
        guard code == .mismatch, !namesField else { return self }
        var named = BinaryCodingError(code: code, "\(description), in the field \"\(name.prefix(100))\"")
        named.namesField = true
        return named
    }

    static func malformed(_ what: String, at offset: Int) -> BinaryCodingError {
        BinaryCodingError(code: .malformed, "\(what) at byte \(offset)")
    }

    static func truncated(at offset: Int) -> BinaryCodingError { malformed("ends early", at: offset) }

    static func unknownTag(_ tag: UInt8, at offset: Int) -> BinaryCodingError {
        malformed("holds the unknown tag \(tag)", at: offset)
    }

    static func mismatch(_ wanted: String, tag: UInt8, at offset: Int) -> BinaryCodingError {
        BinaryCodingError(code: .mismatch, "holds \(BinaryTag.name(of: tag)) instead of \(wanted) at byte \(offset)")
    }

    static func mismatch(_ type: Any.Type, tag: UInt8, at offset: Int) -> BinaryCodingError {
        mismatch(String(describing: type), tag: tag, at: offset)
    }

    static func missing(_ name: String) -> BinaryCodingError {
        BinaryCodingError(code: .missing, "lacks the field \"\(name)\"")
    }

    static func unread(_ path: String, by type: Any.Type) -> BinaryCodingError {
        BinaryCodingError(code: .unknown, "has the field \"\(path.prefix(100))\", which \(type) does not read")
    }

    static func unknownCase(_ name: String, of type: Any.Type) -> BinaryCodingError {
        BinaryCodingError(code: .unknown, "has the case \"\(name.prefix(100))\", which \(type) does not have")
    }

    /// The ways to make stored data with this error readable; nil if no change of a type explains the error.
    package var remedy: String? {
        switch code {
        case .unknown:
            "if this release has renamed or removed it, undo that or declare it with `EvolvedCodable`; if a newer "
                + "release has added it without a new `version`, upgrade this node"
        case .missing:
            "if this release has added it, make it optional; if this release has renamed it, declare that with "
                + "`EvolvedCodable`"
        case .mismatch: "keep the type of a stored field, and add a new field for another type"
        default: nil
        }
    }

    static var ended: BinaryCodingError { BinaryCodingError(code: .missing, "holds a sequence that is too short") }

    static func tooDeep(limit: Int) -> BinaryCodingError {
        BinaryCodingError(code: .tooDeep, "is nested more than \(limit) deep")
    }

    static var tooLarge: BinaryCodingError { BinaryCodingError(code: .tooLarge, "holds a part of 4 GiB or more") }

    static func misuse(_ what: String) -> BinaryCodingError { BinaryCodingError(code: .misuse, what) }

    /// Converts an error that generated `init(from:)` functions and the standard library's collections throw.
    init(_ error: DecodingError) {
        switch error {
        case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
            self.init(code: .rejected, "was refused: \(context.debugDescription)")
        case .keyNotFound(let key, _): self = .missing(key.stringValue)
        @unknown default: self.init(code: .rejected, "was refused")
        }
    }

    init(_ error: EncodingError) {
        switch error {
        case .invalidValue(_, let context): self.init(code: .rejected, "was refused: \(context.debugDescription)")
        @unknown default: self.init(code: .rejected, "was refused")
        }
    }
}
