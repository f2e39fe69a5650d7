import DequeModule
import RaftCore

/// A queue of events, sorted by time and then by insertion.
///
/// It is a heap with four children per node. Its keys are plain numbers, and the events stay in slot until they are
/// removed. Events for the current time need no heap: they follow all earlier events of that time, in insertion
/// order.
struct EventQueue<Event> {
    private struct Key {
        var at: UInt64
        var order: UInt64
        /// The slot where the event is stored.
        var slot: Int

        func isBefore(_ other: Key) -> Bool { at != other.at ? at < other.at : order < other.order }
    }

    private var heap: [Key] = []
    private var events: [Event?] = []
    private var freeSlots: [Int] = []
    private var inserted: UInt64 = 0
    /// The time of the last removed event.
    private var now: UInt64 = 0
    /// The events at `now`.
    private var immediate = Deque<Event>()

    init() {}

    /// The time of the next event.
    var next: Instant? {
        if !immediate.isEmpty { return Instant(nanoseconds: now) }
        return heap.isEmpty ? nil : Instant(nanoseconds: heap[0].at)
    }

    /// Inserts an event.
    /// - Parameter instant: not before the time of the last removed event.
    mutating func insert(_ event: Event, at instant: Instant) {
        if instant.rawValue <= now {
            immediate.append(event)
            return
        }
        inserted += 1
        let slot: Int
        if let free = freeSlots.popLast() {
            slot = free
            events[slot] = event
        } else {
            slot = events.count
            events.append(event)
        }
        let key = Key(at: instant.rawValue, order: inserted, slot: slot)
        heap.append(key)
        heap.withUnsafeMutableBufferPointer { heap in
            var child = heap.count - 1
            while child > 0 {
                let parent = (child - 1) / 4
                guard key.isBefore(heap[parent]) else { break }
                heap[child] = heap[parent]
                child = parent
            }
            heap[child] = key
        }
    }

    mutating func removeFirst() -> (at: Instant, event: Event)? {
        // Events in the heap for this time were inserted before the immediate ones.
        if heap.isEmpty || heap[0].at > now, let event = immediate.popFirst() {
            return (Instant(nanoseconds: now), event)
        }
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        if !heap.isEmpty { sink(last) }
        now = first.at
        freeSlots.append(first.slot)
        return events[first.slot].take().map { (Instant(nanoseconds: first.at), $0) }
    }

    /// Replaces the first key with `key` and restores the heap.
    private mutating func sink(_ key: Key) {
        heap.withUnsafeMutableBufferPointer { heap in
            var parent = 0
            while true {
                let first = 4 * parent + 1
                guard first < heap.count else { break }
                var least = first
                for child in first + 1..<max(first + 1, min(first + 4, heap.count))
                where heap[child].isBefore(heap[least]) { least = child }
                guard heap[least].isBefore(key) else { break }
                heap[parent] = heap[least]
                parent = least
            }
            heap[parent] = key
        }
    }
}
