import RaftPlatform
import Synchronization

/// Sends messages to the service manager in order. Callers never wait: a thread of the node sends the messages, and
/// retries if the manager does not read. The queue is bounded: of a status and similar messages, only the newest waits.
final class ServiceNotifier: Sendable {
    enum Kind: Sendable {
        /// A change of the node's state. Every one is sent.
        case state
        case status, watchdog, timeout
    }

    private struct Message {
        var number: UInt64
        var kind: Kind
        var text: String
    }

    private struct Queue {
        var messages: [Message] = []
        var last: UInt64 = 0
    }

    /// The maximum number of waiting messages about states. A manager that does not read them has failed.
    private static let most = 64
    /// The time between two attempts, in nanoseconds.
    private static let pause: UInt64 = 50_000_000

    private let socket: NotifySocket
    private let alarms: AlarmThread
    private let queue = Mutex(Queue())
    private let sending = Mutex(())

    init(_ socket: NotifySocket, _ alarms: AlarmThread) {
        self.socket = socket
        self.alarms = alarms
    }

    /// Adds a message to the queue.
    /// - Parameter lines: Assignments such as `READY=1`.
    func post(_ kind: Kind, _ lines: String...) {
        queue.withLock { queue in
            if kind != .state { queue.messages.removeAll { $0.kind == kind } }
            guard queue.messages.count < Self.most else { return }
            queue.last += 1
            queue.messages.append(Message(number: queue.last, kind: kind, text: lines.joined(separator: "\n")))
        }
        send(at: 0)
    }

    /// Sends the waiting messages, as far as the manager accepts them now. Call this last.
    func flush() { _ = sendAll() }

    private func send(at time: UInt64) {
        alarms.set(ServiceAlarm.send, at: time) { [weak self] in
            guard let self, !sendAll() else { return }
            send(at: MonotonicClock.nanoseconds() + Self.pause)
        }
    }

    /// Sends the waiting messages.
    /// - Returns: false if the manager does not accept more at the moment.
    private func sendAll() -> Bool {
        // The lock is held while sending, so that each message is sent once and in order.
        sending.withLock { _ in
            while let message = queue.withLock({ $0.messages.first }) {
                if case .full = socket.send(message.text) { return false }
                // A newer message may have replaced this one in the meantime.
                queue.withLock { $0.messages.removeAll { $0.number == message.number } }
            }
            return true
        }
    }
}

/// The alarms of the node's service thread.
enum ServiceAlarm {
    static let send: UInt64 = 1
    static let timeout: UInt64 = 2
    static let watchdog: UInt64 = 3
    static let status: UInt64 = 4
}
