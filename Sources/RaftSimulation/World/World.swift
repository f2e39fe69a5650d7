package import RaftCore

/// Simulated time: the queue of future events and the first violation.
///
/// A simulation uses one thread, so nothing here is shared. The seed decides everything, so every run can be
/// repeated.
package final class World {
    enum Event {
        /// A job that a process has scheduled on one of its queues.
        case job(SimulatedProcess, any Job)
        case timer(SimulatedProcess, any Job, generation: UInt64)
        case delivery(Delivery)
        case call(() -> Void)
    }

    package private(set) var now = Instant(nanoseconds: 1_000_000_000)
    private var queue = EventQueue<Event>()
    /// The first property that did not hold. No events follow it.
    package private(set) var violation: Violation?
    /// Whether restored voters have begun another history, so that the properties of the first no longer count.
    private(set) var isForked = false
    package let trace: TraceRecorder
    package var coverage = Coverage()
    var deliver: (Delivery) -> Void = { _ in }
    /// The number of past events.
    private(set) var eventCount = 0
    /// Whether the present event is a job of a process, which may have taken calls out of their queues.
    private(set) var isRunningJob = false

    init(trace: TraceRecorder) { self.trace = trace }

    func insert(_ event: Event, at instant: Instant) { queue.insert(event, at: max(instant, now)) }

    package func after(_ span: UInt64, _ body: @escaping () -> Void) { queue.insert(.call(body), at: now + span) }

    func at(_ instant: Instant, _ body: @escaping () -> Void) { insert(.call(body), at: instant) }

    /// Stops the simulation and releases all events.
    func end() {
        queue = EventQueue()
        deliver = { _ in }
    }

    /// Reports a property that does not hold. Only the first report counts.
    package func fail(_ property: String, _ what: String) {
        guard violation == nil, !isForked else { return }
        violation = Violation(property: property, what: what, at: now)
        trace.record(now, .violation(property, what))
    }

    /// Withdraws the violation, and ignores all later ones.
    func fork() {
        violation = nil
        isForked = true
    }

    /// Runs events until `span` nanoseconds have passed or until `isDone`. Returns whether it was done.
    @discardableResult
    func run(for span: UInt64, until isDone: () -> Bool = { false }) throws(Violation) -> Bool {
        let end = now + span
        while let next = queue.next, next <= end {
            if isDone() { return true }
            guard let first = queue.removeFirst() else { break }
            now = first.at
            eventCount += 1
            happen(first.event)
            if let violation { throw violation }
        }
        if isDone() { return true }
        now = end
        return false
    }

    private func happen(_ event: Event) {
        switch event {
        case .job(let process, let job):
            guard !process.isDead else { return }
            if let until = process.node.pausedUntil, until > now {
                queue.insert(event, at: until)
            } else {
                run(job)
            }
        case .timer(let process, let job, let generation):
            guard !process.isDead else { return }
            if let until = process.node.pausedUntil, until > now {
                queue.insert(event, at: until)
            } else if process.timers.isCurrent(job, generation) {
                run(job)
            }
        case .delivery(let delivery): deliver(delivery)
        case .call(let body): body()
        }
    }

    private func run(_ job: any Job) {
        isRunningJob = true
        job.run()
        isRunningJob = false
    }
}

/// A property that did not hold.
package struct Violation: Error, Hashable, Sendable, CustomStringConvertible {
    /// The rule's id or the paper's name of the property.
    var property: String
    var what: String
    var at: Instant

    package init(property: String, what: String, at: Instant) {
        self.property = property
        self.what = what
        self.at = at
    }

    package var description: String { "\(property): \(what), at \(at.rawValue / 1000) µs" }
}
