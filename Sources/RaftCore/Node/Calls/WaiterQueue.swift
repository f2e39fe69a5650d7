import DequeModule
package import RaftMembership

/// A proposal that waits for its log entry to be applied, and the ID of that entry.
package struct Waiter: Sendable {
    package let id: LogID
    package let proposal: Proposal
}

/// A FIFO queue of waiters in log order. They are dequeued as their entries are applied.
struct WaiterQueue: Sendable {
    private(set) var all: Deque<Waiter>

    init() { all = Deque() }
    init(_ waiters: some Sequence<Waiter>) { all = Deque(waiters) }

    var count: Int { all.count }

    /// The log index of the first waiter; nil if the queue is empty.
    var firstIndex: LogIndex? { all.isEmpty ? nil : all[0].id.index }

    mutating func append(_ proposals: some Sequence<Proposal>, from first: LogIndex, term: Term) {
        var index = first
        for proposal in proposals {
            all.append(Waiter(id: LogID(term: term, index: index), proposal: proposal))
            index = index.next
        }
    }

    /// Appends waiters for later entries.
    mutating func append(_ later: WaiterQueue) { all.append(contentsOf: later.all) }

    /// Removes and returns the first waiter if its entry is the one at `index`.
    mutating func remove(at index: LogIndex) -> Waiter? { firstIndex == index ? all.popFirst() : nil }

    /// Removes and returns the waiters for entries up to `index`.
    mutating func remove(through index: LogIndex) -> WaiterQueue {
        guard let last = all.last, last.id.index > index else {
            defer { self = WaiterQueue() }
            return self
        }
        let taken = WaiterQueue(all.prefix { $0.id.index <= index })
        all.removeFirst(taken.count)
        return taken
    }

    /// Removes and returns the waiters for entries after `index`.
    mutating func remove(after index: LogIndex) -> [Waiter] {
        let taken = Array(all.drop { $0.id.index <= index })
        all.removeLast(taken.count)
        return taken
    }
}
