import RaftCore
import Synchronization

/// Counts the traffic of a transport. Written on the event loop, read from any thread.
final class TransportCounters: Sendable {
    private let sent = Atomic(0)
    private let received = Atomic(0)
    private let dropped = Atomic(0)
    private let writes = Atomic(0)
    private let sentBytes = Atomic(0)
    private let receivedBytes = Atomic(0)
    private let connections = Atomic(0)

    /// Counts one write of `count` envelopes.
    func countWrite(of count: Int, bytes: Int) {
        sent.wrappingAdd(count, ordering: .relaxed)
        sentBytes.wrappingAdd(bytes, ordering: .relaxed)
        writes.wrappingAdd(1, ordering: .relaxed)
    }

    /// Counts the bytes of a hello or a rejection, which are not envelopes.
    func countHandshake(bytes: Int) { sentBytes.wrappingAdd(bytes, ordering: .relaxed) }

    func countReceived(_ count: Int) { received.wrappingAdd(count, ordering: .relaxed) }

    func countReceived(bytes: Int) { receivedBytes.wrappingAdd(bytes, ordering: .relaxed) }

    func countDropped(_ count: Int) {
        if count > 0 { dropped.wrappingAdd(count, ordering: .relaxed) }
    }

    func countConnections(_ change: Int) { connections.wrappingAdd(change, ordering: .relaxed) }

    var statistics: TransportStatistics {
        TransportStatistics(
            sent: sent.load(ordering: .relaxed), received: received.load(ordering: .relaxed),
            dropped: dropped.load(ordering: .relaxed), writes: writes.load(ordering: .relaxed),
            sentBytes: sentBytes.load(ordering: .relaxed), receivedBytes: receivedBytes.load(ordering: .relaxed),
            connections: connections.load(ordering: .relaxed))
    }
}
