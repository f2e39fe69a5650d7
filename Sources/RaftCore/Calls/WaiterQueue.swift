package import RaftMembership

/// A proposal, and the ID of its log entry.
package struct Waiter: Sendable {
    package let id: LogID
    package let proposal: Proposal
}

/// Waiters in the order of their entries. They leave at the front as entries are applied.
struct WaiterQueue: Sendable {
    private var waiters: [Waiter]
    /// The position of the first waiter that is still in the queue.
    private var head = 0

    init(_ waiters: [Waiter] = []) { self.waiters = waiters }

    var count: Int { waiters.count - head }

    /// The log index of the first waiter; nil if the queue is empty.
    var firstIndex: LogIndex? { head < waiters.count ? waiters[head].id.index : nil }

    /// All waiters in the queue.
    var all: ArraySlice<Waiter> { waiters[head...] }

    mutating func append(_ proposals: some Sequence<Proposal>, from first: LogIndex, term: Term) {
        dropTaken()
        var index = first
        for proposal in proposals {
            waiters.append(Waiter(id: LogID(term: term, index: index), proposal: proposal))
            index = index.next
        }
    }

    /// Appends waiters for later entries.
    mutating func append(_ later: WaiterQueue) {
        dropTaken()
        waiters += later.all
    }

    /// Removes and returns the first waiter if its entry is the one at `index`.
    mutating func take(at index: LogIndex) -> Waiter? {
        guard head < waiters.count, waiters[head].id.index == index else { return nil }
        guard head + 1 == waiters.count else {
            head += 1
            return waiters[head - 1]
        }
        // This was the last waiter. Empty the array, and keep its memory.
        let last = waiters.removeLast()
        if head > 0 {
            waiters.removeAll(keepingCapacity: true)
            head = 0
        }
        return last
    }

    /// Removes and returns the waiters for entries up to `index`.
    mutating func take(through index: LogIndex) -> WaiterQueue {
        var end = head
        while end < waiters.count, waiters[end].id.index <= index { end += 1 }
        guard end < waiters.count else {
            defer { self = WaiterQueue() }
            return self
        }
        defer { head = end }
        return WaiterQueue(Array(waiters[head..<end]))
    }

    /// Removes and returns the waiters for entries after `index`.
    mutating func take(after index: LogIndex) -> [Waiter] {
        var start = waiters.count
        while start > head, waiters[start - 1].id.index > index { start -= 1 }
        let taken = Array(waiters[start...])
        waiters.removeLast(taken.count)
        return taken
    }

    /// Frees removed waiters once they fill half of the array, so that each waiter is moved once on average.
    private mutating func dropTaken() {
        guard head > 0, head >= count else { return }
        waiters.removeFirst(head)
        head = 0
    }
}
