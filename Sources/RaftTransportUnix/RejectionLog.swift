import RaftNetwork
public import RaftTracing
import Synchronization

/// The log of the connections that a transport rejects, with a rate limit, so that strangers cannot flood it.
public final class RejectionLog: Sendable {
    private let tracer: RaftTracer
    private let limit = Mutex(RejectionLogLimit())

    /// Creates a log that records the event `raft.handshake.failed`.
    public init(tracer: RaftTracer) { self.tracer = tracer }

    /// Records a rejection, unless its sender, or all senders, have exceeded their quota for this minute.
    /// - Parameters:
    ///   - reason: One line, which quotes no credentials.
    ///   - sender: The IP address of the other end; nil if it is unknown.
    public func record(_ reason: String, from sender: String?) {
        guard let unlogged = limit.withLock({ $0.next(reason, from: sender) }) else { return }
        let source = sender.map { " from \($0)" } ?? ""
        let others = unlogged == 0 ? "" : " (\(unlogged) earlier connections were not logged)"
        tracer.warning(
            .handshakeFailed, "a connection\(source) was rejected: \(reason)\(others)", fields: [.reason(reason)])
    }
}
