import NIOCore
public import RaftCore
package import RaftNetwork
public import RaftTracing
import Synchronization

/// Logs the failed logins, denied calls and operator's actions of one client, with its identity and address.
///
/// The member to which the client is connected logs them, also if it relays the call. All texts are truncated, and
/// the sinks escape them, but never pass a password, a token or a stored value. Any thread may use it.
public final class AuditLog: Sendable {
    /// The state that the clients of one listener share.
    private final class Shared: Sendable {
        let tracer: RaftTracer
        /// The rate limits by the name of the event, so that a flood of one kind does not hide the others.
        let limits = Mutex<[String: RejectionLogLimit]>([:])

        init(_ tracer: RaftTracer) { self.tracer = tracer }
    }

    private let shared: Shared
    private let caller: String
    private let address: String
    /// The owner of a quota. Unlike `address`, it is the same for all processes of a user.
    private let sender: String

    /// Creates the log of an anonymous client, for tests of a gateway.
    public convenience init(tracer: RaftTracer = .silent) {
        // An operator must not hide later calls by raising the trace level.
        self.init(Shared(tracer.keepingEnabled(.notice)), caller: "anonymous", address: "unknown", sender: "")
    }

    private init(_ shared: Shared, caller: String, address: String, sender: String) {
        self.shared = shared
        self.caller = caller
        self.address = address
        self.sender = sender
    }

    /// Returns the log of a connection's client, which shares this log's rate limits. Call it on the event loop of the
    /// open connection.
    package func forClient(of connection: Listener.Connection) -> AuditLog {
        let host = connection.channel.remoteAddress?.ipAddress
        var process: PeerCredentials?
        if host == nil {
            // On the event loop, the future is complete at once.
            PeerCredentials.of(connection.channel).assumeIsolated().whenSuccess { process = $0 }
        }
        let account = process.map { "uid \($0.userID)" }
        let names = [connection.owner?.description, connection.commonName.map { "CN \($0)" }, account].compactMap { $0 }
        return AuditLog(
            shared, caller: names.isEmpty ? caller : names.joined(separator: ", "),
            address: host ?? process.map { "pid \($0.processID)" } ?? address, sender: host ?? account ?? sender)
    }

    /// Logs a wrong password or an unknown token. Rate limited.
    /// - Parameters:
    ///   - user: The user, but only if it exists: an unknown name may be a password in the wrong field.
    ///   - reason: A short phrase.
    public func recordFailedLogin(user: String? = nil, reason: String) {
        record(.loginFailed, title: "login failed", Record(user: user, reason: reason))
    }

    /// Logs a call for which the client lacks a role or a permission. Rate limited.
    /// - Parameters:
    ///   - operation: The name of the call.
    ///   - user: The user or token that the gateway has authenticated, if any.
    ///   - reason: A short phrase.
    public func recordDenial(of operation: String, user: String? = nil, reason: String) {
        record(.callDenied, title: "call denied", Record(user: user, operation: operation, reason: reason))
    }

    /// Logs an operator's change or backup. Only rejections are rate limited, so authorize the client first.
    /// - Parameters:
    ///   - operation: The call and its arguments, such as `delete user alice`.
    ///   - user: The user or token that the gateway has authenticated, if any.
    ///   - failure: Whether the failed call may have taken effect, and why it has failed; nil for a success.
    public func recordOperation(
        _ operation: String, user: String? = nil, failure: (isUnknown: Bool, reason: String)? = nil
    ) {
        let outcome = failure.map { $0.isUnknown ? "unknown" : "rejected" } ?? "done"
        record(
            .operationCompleted, title: failure?.isUnknown == true ? "operation in doubt" : "operation \(outcome)",
            Record(user: user, operation: operation, outcome: outcome, reason: failure?.reason),
            isLimited: failure?.isUnknown == false)
    }

    /// Logs an operator's change or backup with the result of a call to the node.
    /// - Parameters:
    ///   - operation: The call and its arguments.
    ///   - user: The user or token that the gateway has authenticated, if any.
    ///   - error: The error of the call. A refusal's text is not logged, because it may quote data.
    public func recordOperation(_ operation: String, user: String? = nil, failedWith error: RaftError) {
        guard error.code != .outputLost else { return recordOperation(operation, user: user) }
        recordOperation(operation, user: user, failure: (error.outcome == .unknown, error.reasonForSpan))
    }

    // MARK: Writing

    private struct Record {
        var user: String?
        var operation: String?
        var outcome: String?
        var reason: String?
    }

    private func record(_ kind: EventKind, title: String, _ record: Record, isLimited: Bool = true) {
        var unlogged = 0
        if isLimited {
            let key = [caller, record.user, record.operation, record.reason].compactMap { $0 }.joined(separator: "\n")
            let count = shared.limits.withLock { $0[kind.name, default: RejectionLogLimit()].next(key, from: sender) }
            guard let count else { return }
            unlogged = count
        }
        // The texts that a client chooses come last, so that they can neither displace nor precede its identity.
        let texts: [(key: String, text: String?)] = [
            ("caller", caller), ("address", address), ("user", record.user), ("outcome", record.outcome),
            ("reason", record.reason), ("operation", record.operation),
        ]
        let fields = texts.compactMap { key, text in
            text.map { TraceField("raft.\(key)", .string(Self.truncated($0, to: key == "operation" ? 2048 : 256))) }
        }
        let client = "\(address) (\(caller))" + (record.user.map { " as \($0)" } ?? "")
        let parts = [title, client, record.operation, record.reason].compactMap { $0 }.joined(separator: ": ")
        // In a line of text, the fields follow the message as key=value.
        let message = Self.truncated(parts, to: 512).unicodeScalars.map { $0 == "=" ? "%3D" : String($0) }
        shared.tracer.event(kind, message.joined(), fields: (unlogged > 0 ? [.count(unlogged)] : []) + fields)
    }

    /// Returns the start of a text that fits into `bytes`. A character counts as its escape sequence, because a sink
    /// cuts a long line, and with it the client's identity.
    private static func truncated(_ text: String, to bytes: Int) -> String {
        var left = bytes
        let start = text.unicodeScalars.prefix { scalar in
            left -= EscapedText.line(String(scalar)).utf8.count
            return left >= 0
        }
        return left >= 0 ? text : String(start) + "…"
    }
}
