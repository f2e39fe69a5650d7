/// One operation of a client on a register or a key-value store, as the client saw it.
///
/// Values and keys are compared byte by byte. Two strings that Unicode calls equivalent but that have different bytes
/// are different values. Write other bytes as hexadecimal digits.
public struct HistoryOperation: Hashable, Sendable {
    /// An operation and its result.
    public enum Action: Hashable, Sendable {
        /// A read, with the value that it returned; `nil` when the key did not exist.
        case read(String?)
        /// A write of a value; `nil` deletes the key.
        case write(String?)
        /// A write of `new` if the value is `expected`. `succeeded` is the result; `false` means that the value was
        /// another one. It is ignored for an operation without a result.
        case compareAndSet(expected: String?, new: String?, succeeded: Bool)
    }

    /// The client that called. It only identifies the operation: calls of one process are ordered by their times.
    public var process: Int
    /// The key that was read or written.
    public var key: String
    /// The operation and its result.
    public var action: Action
    /// The time of the call, from any clock or counter that all processes share.
    public var invoked: UInt64
    /// The time of the return, from the same clock. `nil` if the outcome is unknown: the operation may take effect at
    /// any time after ``invoked``, or never.
    public var returned: UInt64?

    /// Creates an operation. Leave rejected operations out of a history, because they never took effect.
    public init(process: Int, key: String, action: Action, invoked: UInt64, returned: UInt64?) {
        self.process = process
        self.key = key
        self.action = action
        self.invoked = invoked
        self.returned = returned
    }
}

extension HistoryOperation: CustomStringConvertible {
    /// The operation as text, such as `process 3 read x = "4" at 17…21`.
    public var description: String {
        "process \(process) \(phrase) at \(span)"
    }

    /// The operation's two times.
    var span: String {
        guard let returned else { return "\(invoked)… (outcome unknown)" }
        return "\(invoked)…\(returned)"
    }

    private var phrase: String {
        let name = HistoryText.token(key)
        switch action {
        case .read(let value):
            return returned == nil ? "read \(name)" : "read \(name) = \(HistoryText.quoted(value))"
        case .write(.some(let value)):
            return "wrote \(name) = \(HistoryText.quoted(value))"
        case .write(.none):
            return "deleted \(name)"
        case .compareAndSet(let expected, let new, let succeeded):
            let call = "compared \(name) with \(HistoryText.quoted(expected)) to set \(HistoryText.quoted(new))"
            guard returned != nil else { return call }
            return call + (succeeded ? " and did" : " and found another value")
        }
    }
}
