import DequeModule
package import RaftMembership

/// A proposal that waits for its log entry to be applied, and the ID of that entry.
package struct Waiter: Sendable {
    package let id: LogID
    package let proposal: Proposal
}

/// A FIFO queue of waiters in log order. They are dequeued as their entries are applied.
struct WaiterQueue: Sendable {
    private var storage: Deque<Waiter>
    /// The number of waiters at the start of `storage` that were dequeued. An applier shares the storage with its
    /// request, so removing them there would copy it.
    private var dequeued = 0

    init() { storage = Deque() }
    init(_ waiters: some Sequence<Waiter>) { storage = Deque(waiters) }

    var all: Slice<Deque<Waiter>> { storage[dequeued...] }
    var count: Int { storage.count - dequeued }

    /// The log index of the first waiter; nil if the queue is empty.
    var firstIndex: LogIndex? { count == 0 ? nil : storage[dequeued].id.index }

    mutating func append(_ proposals: some Collection<Proposal>, from first: LogIndex, term: Term) {
        compact()
        if storage.isEmpty {
            storage.reserveCapacity(proposals.count)
        }
        var index = first
        for proposal in proposals {
            storage.append(Waiter(id: LogID(term: term, index: index), proposal: proposal))
            index = index.next
        }
    }

    /// Appends waiters for later entries.
    mutating func append(_ later: WaiterQueue) {
        compact()
        storage.append(contentsOf: later.all)
    }

    /// Removes and returns the first waiter if its entry is the one at `index`.
    @inline(__always)
    mutating func remove(at index: LogIndex) -> Waiter? {
        guard firstIndex == index else { return nil }
        dequeued += 1
        return storage[dequeued - 1]
    }

    /// Removes and returns the waiters for entries up to `index`.
    mutating func remove(through index: LogIndex) -> WaiterQueue {
        guard count > 0, storage[storage.count - 1].id.index > index else {
            return exchange(&self, with: WaiterQueue())
        }
        let taken = WaiterQueue(all.prefix { $0.id.index <= index })
        dequeued += taken.count
        compact()
        return taken
    }

    /// Removes and returns the waiters for entries after `index`.
    mutating func remove(after index: LogIndex) -> [Waiter] {
        let taken = Array(all.drop { $0.id.index <= index })
        storage.removeLast(taken.count)
        return taken
    }

    /// Releases the waiters that were dequeued.
    mutating func compact() {
        if dequeued > 0 {
            storage.removeFirst(exchange(&dequeued, with: 0))
        }
    }
}
