import NIOCore
import RaftCore
import Synchronization

/// Limits the time that the TLS handshakes of all listeners take on one event loop (rule P6).
///
/// Hundreds of sockets can become readable at once, and the event loop would serve them all before the driver. So the
/// steps of handshakes run in time slices, with a pause after each. Listeners are served round robin: a member does not
/// wait behind the queue of the clients' port. Used on its event loop.
final class HandshakeScheduler {
    /// The limits of a time slice. The step that reaches one of them is the last.
    static let timeSlice = (duration: TimeAmount.milliseconds(5), steps: 16)

    /// The schedulers by their event loop. Each exists from its first step until a pause after which none waits.
    private static let active = Mutex<[ObjectIdentifier: NIOLoopBound<HandshakeScheduler>]>([:])

    private let eventLoop: any EventLoop
    private var used = (duration: TimeAmount.zero, steps: 0)
    /// The waiting steps of each listener, in the order in which the listeners are served. No queue is empty.
    private var queues: [(listener: ObjectIdentifier, steps: CircularBuffer<() -> Void>)] = []

    private init(on eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    /// Runs a step now if the time slice allows it, and otherwise in a later one. Call it on `eventLoop`.
    static func run(on eventLoop: any EventLoop, for listener: TLSListener, _ step: @escaping () -> Void) {
        let scheduler = active.withLock { $0[ObjectIdentifier(eventLoop)] }?.value ?? start(on: eventLoop)
        if scheduler.queues.isEmpty, scheduler.hasTime { return scheduler.measure(step) }
        let id = ObjectIdentifier(listener.handshakes)
        if let index = scheduler.queues.firstIndex(where: { $0.listener == id }) {
            scheduler.queues[index].steps.append(step)
        } else {
            scheduler.queues.append((id, [step]))
        }
    }

    private static func start(on eventLoop: any EventLoop) -> HandshakeScheduler {
        let bound = NIOLoopBound(HandshakeScheduler(on: eventLoop), eventLoop: eventLoop)
        active.withLock { $0[ObjectIdentifier(eventLoop)] = bound }
        bound.value.pause()
        return bound.value
    }

    private static func stop(on eventLoop: any EventLoop) { active.withLock { $0[ObjectIdentifier(eventLoop)] = nil } }

    private var hasTime: Bool { used.duration < Self.timeSlice.duration && used.steps < Self.timeSlice.steps }

    private func measure(_ step: () -> Void) {
        let start = eventLoop.now
        step()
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
        while hasTime, !queues.isEmpty {
            var queue = queues.removeFirst()
            let step = queue.steps.removeFirst()
            if !queue.steps.isEmpty {
                queues.append(queue)
            }
            measure(step)
        }
        pause()
    }
}

/// The handler of a listening socket that accepts further connections only after the waiting handshakes have run.
///
/// A burst then waits in the kernel. Otherwise its last connections would evict the first before these are served.
final class AcceptThrottle: ChannelOutboundHandler {
    typealias OutboundIn = Never

    private let listener: TLSListener

    init(_ listener: TLSListener) { self.listener = listener }

    func read(context: ChannelHandlerContext) {
        HandshakeScheduler.run(on: context.eventLoop, for: listener) { context.read() }
    }
}
