/// A problem that a state machine or a gateway shows to operators, for as long as it lasts.
///
/// It appears in `raftctl status`, on the page for operators, in the log, and in the metric `raft_problems`. It has no
/// effect on the probes. A node shows the four worst problems of its state machine, and the four worst of its gateways.
public struct RaftProblem: Hashable, Codable, Sendable {
    /// The urgency of a problem, the highest first.
    @frozen public enum Severity: String, CaseIterable, Codable, Sendable {
        /// Calls fail until an operator acts.
        case critical
        /// An operator should act soon.
        case warning
        /// The cluster is healthy despite the problem.
        case notice
    }

    /// The size at which a message or an advice is cut off.
    package static let maximumTextBytes = 1000

    /// The description of what is wrong, in one line.
    public var message: String
    /// The recommended action, in one line.
    ///
    /// Problems with equal advice and severity are deduplicated and logged once, so numbers that change belong in the
    /// message.
    public var advice: String
    /// The urgency. A cluster with a warning or a critical problem is *degraded*.
    public var severity: Severity

    /// Creates a problem. Its texts must not contain secrets, because they are logged.
    public init(_ message: String, advice: String, severity: Severity = .warning) {
        self.message = message
        self.advice = advice
        self.severity = severity
    }
}

/// A gateway, or a server with its own sockets, that reports problems to the daemon that runs it.
///
/// A state machine uses ``StateMachineMetric/problem`` instead.
public protocol ProblemReporter: Sendable {
    /// The current problems.
    ///
    /// Read about once a second on any thread, also before the gateway runs and after it has stopped. It must not
    /// block.
    var problems: [RaftProblem] { get }
}
