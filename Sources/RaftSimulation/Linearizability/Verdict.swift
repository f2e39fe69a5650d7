/// The result of ``LinearizabilityChecker`` for a history.
public enum Verdict: Hashable, Sendable {
    /// Every key's history is linearizable.
    case linearizable
    /// The history of one key is not linearizable.
    case violation(LinearizabilityViolation)
    /// No violation was found, but the budget ran out before a key's history was decided.
    case undecided(Undecided)

    /// The point at which the budget ran out.
    public struct Undecided: Hashable, Sendable {
        /// The first key whose history is undecided.
        package let key: String
        /// The number of search steps for that key.
        package let steps: Int
    }

    /// Whether the history was shown to be linearizable.
    public var isLinearizable: Bool { self == .linearizable }
}

extension Verdict: CustomStringConvertible {
    /// One line, and for a violation the operations that conflict.
    public var description: String {
        switch self {
        case .linearizable: "linearizable"
        case .violation(let violation): "not linearizable: \(violation)"
        case .undecided(let undecided):
            "undecided: key \(HistoryText.quoted(undecided.key)) takes more than \(undecided.steps) steps"
        }
    }
}
