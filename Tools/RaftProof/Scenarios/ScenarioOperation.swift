/// An operation on the key-value state machine of a scenario. Keys and values are strings.
package enum ScenarioOperation: Hashable, Sendable, Codable {
    case get(String)
    case put(String, String)
    case delete(String)
    /// Sets `key` to `new` if its value is `expected`; nil means that the key is absent.
    case compareAndSet(String, expected: String?, new: String)

    package var key: String {
        switch self {
        case .get(let key), .put(let key, _), .delete(let key), .compareAndSet(let key, _, _): key
        }
    }

    /// Whether the operation may change something, so that its outcome can be unknown.
    package var isWrite: Bool {
        if case .get = self { false } else { true }
    }
}

/// The outcome of an operation: a result, rejected, or unknown (rule W1).
package enum ScenarioOutcome: Hashable, Sendable {
    /// The result of a `get`: the value, or nil if the key is absent.
    case value(String?)
    /// The write took effect. This includes a `delete` of an absent key.
    case done
    /// The operation was committed but changed nothing, because the value was not the expected one.
    case refused
    /// The operation did not take effect and never will. The text is the reason, in one line.
    case rejected(String)
    /// The operation may have taken effect, or may still do so. A `get` had no answer. The text is the reason, in one
    /// line.
    case unknown(String)

    /// Whether the client got a result.
    package var isAnswer: Bool {
        switch self {
        case .value, .done, .refused: true
        case .rejected, .unknown: false
        }
    }
}
