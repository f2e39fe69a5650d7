package import RaftSimulation

/// One line of a recorded history: the call of an operation, or its outcome.
package struct HistoryEvent: Hashable, Sendable {
    /// The kind of an event.
    package enum Kind: String, Hashable, Sendable, CaseIterable {
        /// The operation was called.
        case invoke
        /// The operation returned. This includes a compare-and-set that found another value.
        case ok
        /// The operation was refused. It did not take effect and never will.
        case fail
        /// The outcome is unknown. The operation may take effect at any time after its call, or never.
        case unknown
    }

    /// The kind of the event.
    package var kind: Kind
    /// The client. It has at most one operation in progress.
    package var process: Int
    /// The key.
    package var key: String
    /// The operation. Its result matters only if `kind` is `ok`.
    package var action: HistoryOperation.Action
    /// The time, from a clock that all processes share, in any unit. If it is `nil`, the order of the lines counts.
    /// Either all events of a history have times or none.
    package var time: UInt64?

    /// Creates an event.
    package init(_ kind: Kind, process: Int, key: String, action: HistoryOperation.Action, time: UInt64? = nil) {
        self.kind = kind
        self.process = process
        self.key = key
        self.action = action
        self.time = time
    }

    /// The event as a line of a history file, without the line break. It is printable ASCII for any key and value.
    package var line: String {
        var words: [String]
        switch action {
        case .read(let value):
            words = [kind.rawValue, "\(process)", "read", HistoryText.token(key)]
            if kind == .ok { words.append(HistoryText.token(value)) }
        case .write(.some(let value)):
            words = [kind.rawValue, "\(process)", "write", HistoryText.token(key), HistoryText.token(value)]
        case .write(.none):
            words = [kind.rawValue, "\(process)", "delete", HistoryText.token(key)]
        case .compareAndSet(let expected, let new, let succeeded):
            let word = kind == .ok && !succeeded ? HistoryWord.mismatch : kind.rawValue
            words = [word, "\(process)", "cas", HistoryText.token(key)]
            words += [HistoryText.token(expected), HistoryText.token(new)]
        }
        if let time { words.append("@\(time)") }
        return words.joined(separator: " ")
    }
}

/// Words of the line format that are not cases of an enumeration.
enum HistoryWord {
    /// The result of a compare-and-set that found another value.
    static let mismatch = "mismatch"
}
