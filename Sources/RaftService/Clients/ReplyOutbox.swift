import NIOCore
import RaftClient
import Synchronization

/// Passes answers to the event loop. On the loop itself they run immediately. From other threads, one wake-up is enough
/// for many answers in a row. The number of answers is limited by the requests that are pending.
final class ReplyOutbox: Sendable {
    private struct State {
        var waiting: [(response: ClientResponse, call: ClientCall)] = []
        var isClosed = false
    }

    private let eventLoop: any EventLoop
    private let state = Mutex(State())

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Passes the response to the connection of the call.
    func send(_ response: ClientResponse, to call: ClientCall) {
        if eventLoop.inEventLoop { return call.connection.respond(response, to: call) }
        state.withLock { state in
            guard !state.isClosed else { return }
            state.waiting.append((response, call))
            if state.waiting.count == 1 { eventLoop.execute { [self] in deliver() } }
        }
    }

    /// Runs `task` on the event loop; immediately, if called there.
    func run(_ task: @escaping @Sendable () -> Void) {
        if eventLoop.inEventLoop { return task() }
        state.withLock { if !$0.isClosed { eventLoop.execute(task) } }
    }

    /// Drops all further answers, because every connection has ended. NIO reports an error when a task is passed to an
    /// event loop that was shut down. So tasks are passed on under the lock, and none after this call.
    func close() { state.withLock { $0.isClosed = true } }

    private func deliver() {
        let replies = state.withLock { state in
            defer { state.waiting = [] }
            return state.waiting
        }
        for (response, call) in replies { call.connection.respond(response, to: call) }
    }
}
