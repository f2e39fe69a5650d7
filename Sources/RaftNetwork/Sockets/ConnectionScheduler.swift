package import NIOCore
import RaftCore
import Synchronization

/// Limits the time that opening and closing the connections of all listeners takes on one event loop (rule P6).
///
/// Thousands of sockets can become readable at once, and the event loop would serve them all before the driver. So
/// accepts, handshakes, timeouts and closes run as steps in time slices, with a pause after each. The queues of steps
/// are served round robin: a member does not wait behind the queue of the clients' port. Used on its event loop.
package final class ConnectionScheduler {
    /// The limits of a time slice. The step that reaches one of them is the last.
    package static let timeSlice = (duration: TimeAmount.milliseconds(5), steps: 16)

    /// The schedulers by their event loop. Each exists from its first step until a pause after which none waits.
    private static let active = Mutex<[ObjectIdentifier: NIOLoopBound<ConnectionScheduler>]>([:])

    private let eventLoop: any EventLoop
    private var used = (duration: TimeAmount.zero, steps: 0)
    private var isInStep = false
    /// The waiting steps. No queue is empty, and `order` has each of them once, the next one to be served first.
    private var queues: [Queue.ID: CircularBuffer<() -> Void>] = [:]
    private var order = CircularBuffer<Queue.ID>()

    private init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    private static func current(on eventLoop: any EventLoop) -> ConnectionScheduler? {
        active.withLock { $0[ObjectIdentifier(eventLoop)] }?.value
    }

    private static func start(on eventLoop: any EventLoop) -> ConnectionScheduler {
        let bound = NIOLoopBound(ConnectionScheduler(on: eventLoop), eventLoop: eventLoop)
        active.withLock { $0[ObjectIdentifier(eventLoop)] = bound }
        bound.value.pause()
        return bound.value
    }

    private static func stop(on eventLoop: any EventLoop) { active.withLock { $0[ObjectIdentifier(eventLoop)] = nil } }

    private var hasTime: Bool { used.duration < Self.timeSlice.duration && used.steps < Self.timeSlice.steps }

    private func run(_ step: @escaping () -> Void, in queue: Queue.ID) {
        // What a step causes is measured as a part of it.
        if isInStep { return step() }
        if queues.isEmpty, hasTime { return measure(step) }
        if queues[queue] == nil {
            order.append(queue)
        }
        queues[queue, default: []].append(step)
    }

    private func measure(_ step: () -> Void) {
        let start = eventLoop.now
        isInStep = true
        step()
        isInStep = false
        used.duration += eventLoop.now - start
        used.steps += 1
    }

    private func pause() {
        afterHalfPause { [self] in afterHalfPause { [self] in resume() } }
    }

    private func afterHalfPause(_ body: @escaping () -> Void) {
        let timer = eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(Int64(TimeBudget.halfPause)), body)
        // A timer fails when its event loop shuts down.
        timer.futureResult.whenFailure { [eventLoop] _ in Self.stop(on: eventLoop) }
    }

    private func resume() {
        guard !queues.isEmpty else { return Self.stop(on: eventLoop) }
        used = (.zero, 0)
        while hasTime, let queue = order.popFirst(), let step = queues[queue]?.popFirst() {
            if queues[queue]?.isEmpty == true {
                queues[queue] = nil
            } else {
                order.append(queue)
            }
            measure(step)
        }
        pause()
    }
}

extension ConnectionScheduler {
    /// A handle to the steps of one port, or of one host at a port, which run in order. Used on its event loop.
    package struct Queue {
        struct ID: Hashable {
            let port: ObjectIdentifier
            let host: String?
        }

        private let eventLoop: any EventLoop
        /// Nil if steps run at once.
        private let id: ID?

        /// - Parameter port: The listening socket.
        package init(port: AnyObject, host: String? = nil, on eventLoop: any EventLoop) {
            self.eventLoop = eventLoop
            id = ID(port: ObjectIdentifier(port), host: host)
        }

        /// Creates the queue of a connection in its handshake. Without a ``HandshakeThrottle``, as in a connection that
        /// this process has made, its steps run at once.
        package init(of channel: any Channel) {
            eventLoop = channel.eventLoop
            id = HandshakeThrottle.of(channel)?.queue.id
        }

        /// The number of waiting steps.
        var count: Int { id.flatMap { current(on: eventLoop)?.queues[$0]?.count } ?? 0 }

        /// Runs a step now if the time slice allows it, and otherwise in a later one.
        package func run(_ step: @escaping () -> Void) {
            guard let id else { return step() }
            (current(on: eventLoop) ?? start(on: eventLoop)).run(step, in: id)
        }

        /// Runs a step after some time, unless the timer is cancelled before.
        package func schedule(in time: TimeAmount, _ step: @escaping () -> Void) -> Timer {
            let timer = Timer(in: self)
            timer.task = eventLoop.assumeIsolated().scheduleTask(in: time) {
                run { if timer.task.take() != nil { step() } }
            }
            return timer
        }
    }

    /// A timer of a connection, whose expiry and cancellation are steps.
    package final class Timer {
        private let queue: Queue
        /// Nil after the timer's step has begun, or was cancelled.
        fileprivate var task: Scheduled<Void>?

        fileprivate init(in queue: Queue) { self.queue = queue }

        /// Keeps the timer's step from running.
        ///
        /// To cancel a task, SwiftNIO searches all tasks of the event loop, so thousands of connections that are reset
        /// together would take quadratic time. The task also retains the handlers, so they are freed in that step too.
        package func cancel() {
            guard let task = task.take() else { return }
            queue.run { task.cancel() }
        }
    }
}

/// The handler of a listening socket that accepts further connections only after the waiting steps of its queue.
///
/// A burst then waits in the kernel. Otherwise its last connections would evict the first before these are served.
final class AcceptThrottle: ChannelOutboundHandler {
    typealias OutboundIn = Never

    func read(context: ChannelHandlerContext) {
        ConnectionScheduler.Queue(port: context.channel, on: context.eventLoop).run { context.read() }
    }
}
