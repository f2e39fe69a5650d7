/// The importance of an event, from `trace` (the lowest) to `critical`.
public enum TraceLevel: UInt8, Comparable, CaseIterable, Codable, Sendable {
    /// Each step of the protocol, for example each message.
    case trace
    /// Details for developers.
    case debug
    /// Events for operators, such as elections, connections and snapshots.
    case info
    /// Rare but normal events, such as the start of a node or a membership change.
    case notice
    /// A problem that the node handles itself.
    case warning
    /// A failure that needs attention.
    case error
    /// A failure that stops the node or endangers its data.
    case critical

    @inlinable
    public static func < (lhs: TraceLevel, rhs: TraceLevel) -> Bool { lhs.rawValue < rhs.rawValue }

    /// The name of the level, such as `debug`.
    public var name: String {
        switch self {
        case .trace: "trace"
        case .debug: "debug"
        case .info: "info"
        case .notice: "notice"
        case .warning: "warning"
        case .error: "error"
        case .critical: "critical"
        }
    }

    /// Creates a level from its name in any case, or from `warn`, `err` or `crit`. Returns nil for other text.
    public init?(_ text: some StringProtocol) {
        let text = text.lowercased()
        switch text {
        case "warn": self = .warning
        case "err": self = .error
        case "crit": self = .critical
        default:
            guard let level = Self.allCases.first(where: { $0.name == text }) else { return nil }
            self = level
        }
    }

    /// The syslog priority of the level. It is 7 for `debug` and for `trace`, because syslog has no lower priority.
    package var syslogPriority: Int {
        switch self {
        case .trace, .debug: 7
        case .info: 6
        case .notice: 5
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }
}

extension TraceLevel: CustomStringConvertible {
    public var description: String { name }
}
