import Synchronization

/// A stream of events of one kind, in order, for one reader.
///
/// It begins with the present state, and ends with the node, or with the task that reads. A slow reader does not block
/// the node: if more than `capacity` events wait, the oldest are dropped, and `missed` of the next event contains their
/// number. Each task needs its own stream.
struct RaftEvents<Event: Sendable>: AsyncSequence, Sendable {
    typealias Element = Event
    typealias Failure = Never

    /// The most events that wait for their reader.
    static var capacity: Int { 256 }

    /// The number of events that were handed out or dropped, by all iterators together.
    private final class Position: Sendable {
        let next = Atomic<UInt64>(0)
    }

    private let stream: AsyncStream<NumberedEvent<Event>>
    private let position = Position()
    private let missed: any WritableKeyPath<Event, Int> & Sendable

    /// Creates a stream of events.
    /// - Parameter missed: The property of an event for the number of events that its reader missed before it.
    init(_ stream: AsyncStream<NumberedEvent<Event>>, missed: any WritableKeyPath<Event, Int> & Sendable) {
        self.stream = stream
        self.missed = missed
    }

    func makeAsyncIterator() -> Iterator {
        Iterator(events: self, iterator: stream.makeAsyncIterator())
    }

    struct Iterator: AsyncIteratorProtocol {
        typealias Failure = Never

        let events: RaftEvents
        var iterator: AsyncStream<NumberedEvent<Event>>.Iterator

        mutating func next() async -> Event? { await next(isolation: nil) }

        mutating func next(isolation actor: isolated (any Actor)?) async -> Event? {
            guard let next = await iterator.next(isolation: actor) else { return nil }
            return events.take(next)
        }
    }

    private func take(_ numbered: NumberedEvent<Event>) -> Event {
        let expected = position.next.exchange(numbered.number + 1, ordering: .relaxed)
        guard numbered.number > expected else { return numbered.event }
        var event = numbered.event
        event[keyPath: missed] = Int(numbered.number - expected)
        return event
    }
}

/// An event with its number in a stream, from 0 on, so that the reader notices gaps.
struct NumberedEvent<Event: Sendable>: Sendable {
    var number: UInt64
    var event: Event
}

/// The driver's end of a stream of events.
struct EventReader<Event: Sendable>: Sendable {
    let id: UInt64
    let continuation: AsyncStream<NumberedEvent<Event>>.Continuation
    private var next: UInt64 = 0

    init(id: UInt64, _ continuation: AsyncStream<NumberedEvent<Event>>.Continuation) {
        self.id = id
        self.continuation = continuation
    }

    /// Adds an event without waiting. If the buffer is full, the oldest event is dropped.
    mutating func yield(_ event: Event) {
        continuation.yield(NumberedEvent(number: next, event: event))
        next += 1
    }
}
