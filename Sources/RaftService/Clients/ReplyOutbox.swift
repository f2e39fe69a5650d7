import NIOCore
import RaftClient
import RaftCore
import Synchronization

/// Passes answers to the event loop. On the loop itself they run immediately. From other threads, one wake-up is enough
/// for many answers in a row. The number of answers is limited by the requests that are pending.
final class ReplyOutbox: Sendable {
    private let eventLoop: any EventLoop
    private let wakeUps: WakeUps
    /// The answers for the event loop; nil after `close`.
    private let waiting = Mutex<[(response: ClientResponse, call: ClientCall)]?>([])
    /// It has a lock of its own, because the event loop may run before the thread that wakes it has unlocked.
    private let isClosed = Mutex(false)

    init(eventLoop: any EventLoop, wakeUps: WakeUps) {
        self.eventLoop = eventLoop
        self.wakeUps = wakeUps
    }

    /// Passes the response to the connection of the call.
    func send(_ response: ClientResponse, to call: ClientCall) {
        if eventLoop.inEventLoop { return call.connection.respond(response, to: call) }
        let isFirst = waiting.withLock { waiting in
            waiting?.append((response, call))
            return waiting?.count == 1
        }
        switch response.kind {
        case .output, .bytes: if isFirst { wakeUps.afterAnswers { [self] in wake() } }
        // An operator gets a reply even while the state machine hangs in a query.
        default: wake()
        }
    }

    /// Runs `task` on the event loop; immediately, if called there.
    func run(_ task: @escaping @Sendable () -> Void) {
        if eventLoop.inEventLoop { return task() }
        isClosed.withLock { if !$0 { eventLoop.execute(task) } }
    }

    /// Drops all further answers, because every connection has closed. NIO reports an error when a task is passed to an
    /// event loop that was shut down. So tasks are passed on under the lock, and none after this call.
    func close() {
        isClosed.withLock { $0 = true }
        waiting.withLock { $0 = nil }
    }

    private func wake() { run { [self] in deliver() } }

    private func deliver() {
        let replies = waiting.withLock { $0 == nil ? nil : exchange(&$0, with: []) }
        for (response, call) in replies ?? [] { call.connection.respond(response, to: call) }
    }
}
