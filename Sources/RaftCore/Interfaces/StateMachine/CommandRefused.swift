import RaftCoding

/// An error that refuses a command or a query. The state machine throws it, and the caller gets a ``RaftError`` with
/// the code `refused`.
///
/// It must depend only on the command and the state machine's state, so that it is the same on every node (rule C7).
///
/// A state machine in memory that declares a `Codable` error type, as in `throws(SeatError)`, throws its values
/// directly. The node then wraps them in this type.
public struct CommandRefused: Error, Hashable, Sendable, CustomStringConvertible {
    /// The reason, in one line.
    public var description: String
    /// The name of the value's type, and the encoded value; nil if the refusal has only a reason.
    private(set) var value: [UInt8]?
    /// The value itself, also if it is too large to be passed on. Refusals are equal if their encodings are.
    package private(set) var original: (any Codable & Error)?
    /// The reason why the output of an applied command could not be encoded; nil for a real refusal.
    ///
    /// `AnyStateMachine` reports that with this type, because any other error would halt it.
    private(set) var outputFailure: String?

    /// The largest size of `value`. Client sessions keep refusals, even when they have no capacity for outputs.
    package static var maximumValueBytes: Int { SessionResult.maximumRefusalValueBytes }

    /// Creates a refusal that has only a reason.
    public init(_ description: String) { self.description = description }

    /// Creates a refusal with a value, which the caller gets from ``RaftError/refusal(as:)``. The reason is the
    /// description of the value.
    ///
    /// A value that cannot be encoded, or that needs more than 1,024 bytes with the name of its type, is left out. The
    /// reason then says so.
    public init<Value: Codable & Error>(_ value: Value) {
        description = "\(value)"
        original = value
        var bytes = Self.label(of: Value.self)
        guard (try? BinaryCoder.append(value, to: &bytes)) != nil, bytes.count <= Self.maximumValueBytes else {
            description = "a refusal's value cannot be encoded in \(Self.maximumValueBytes) bytes: \(description)"
            return
        }
        self.value = bytes
    }

    /// Creates the error for a command that was applied, but whose output cannot be encoded.
    init(unencodableOutput error: any Error) {
        description = "the command was applied, but its output cannot be encoded: \(error)"
        outputFailure = "\(error)"
    }

    @usableFromInline
    init(undecodableQuery error: any Error, name: String, version: Int) {
        description = StateMachineRelease.reason(forUndecodable: "query", error, name: name, version: version)
    }

    public static func == (one: Self, other: Self) -> Bool {
        one.description == other.description && one.value == other.value && one.outputFailure == other.outputFailure
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(description) }

    /// Returns the bytes that precede a value of `type`: its name, with those of the types around it.
    ///
    /// The module is left out, because a client may compile the type into another one. So is the context of a private
    /// type, which is an address that differs between processes.
    fileprivate static func label(of type: Any.Type) -> [UInt8] {
        let names = String(reflecting: type).split(separator: ".").dropFirst().filter { $0.first != "(" }
        var writer = ByteWriter(capacity: 64)
        writer.writeString(names.joined(separator: "."))
        return writer.bytes
    }
}

extension RaftError {
    /// Returns the value with which the state machine refused the command or the query.
    ///
    /// ```swift
    /// if error.refusal(as: SeatError.self) == .taken { return .conflict }
    /// ```
    ///
    /// Types are told apart by their names, without the module.
    /// - Returns: Nil for any other error, and for a value of another type or one that `type` cannot decode.
    public func refusal<Value: Codable & Error>(as type: Value.Type) -> Value? {
        let label = CommandRefused.label(of: type)
        guard let refusalValue, refusalValue.starts(with: label) else { return nil }
        return try? BinaryCoder.decode(type, from: Array(refusalValue[label.count...]))
    }

    /// Creates the error for a caller whose command or query the state machine has refused with `error`.
    ///
    /// Corruption is not a refusal, because another node may have the answer (rule C18).
    package init(refusal error: any Error) {
        guard (error as? StorageError)?.code != .corrupt else {
            self.init(.unconfirmed, "the state of this node is corrupt, so ask another node: \(error)")
            return
        }
        let refusal = error as? CommandRefused
        self.init(refusal?.outputFailure == nil ? .refused : .outputLost, "\(error)")
        refusalValue = refusal?.value
    }
}
