import Synchronization

/// A thread-safe queue of items for one job, which is scheduled once for all queued items.
///
/// The queue itself has no limit. Its owner must limit the number of items.
struct WorkQueue<Item: Sendable>: ~Copyable, Sendable {
    // Not private: the compiler (6.3) fails on a private type within a generic one that cannot be copied.
    struct State {
        var items: [Item] = []
        var isScheduled = false
    }

    private let state = Mutex(State())

    /// The number of items that wait.
    var count: Int { state.withLock { $0.items.count } }

    /// A copy of the items that wait.
    var items: [Item] { state.withLock { $0.items } }

    /// Queues an item.
    /// - Returns: whether the caller must schedule the job.
    func append(_ item: Item) -> Bool {
        state.withLock { state in
            state.items.append(item)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
    }

    /// Queues several items, which the job then gets together.
    /// - Returns: whether the caller must schedule the job.
    func append(contentsOf items: [Item]) -> Bool {
        state.withLock { state in
            state.items += items
            return !exchange(&state.isScheduled, with: true)
        }
    }

    /// Queues drained items again, before all others. The job remains scheduled.
    func putBack(_ items: [Item]) { state.withLock { $0.items = items + $0.items } }

    /// Removes and returns all waiting items if each satisfies `condition`. The job remains scheduled in either case.
    func drain(ifAll condition: (Item) -> Bool) -> [Item]? {
        state.withLock { $0.items.allSatisfy(condition) ? exchange(&$0.items, with: []) : nil }
    }

    /// Ends the job and returns true if no item waits. The next item then schedules it again.
    func endIfEmpty() -> Bool {
        state.withLock { state in
            state.isScheduled = !state.items.isEmpty
            return state.items.isEmpty
        }
    }

    /// Removes and returns all waiting items. Returns nil if there are none: the job must then end, and the next item
    /// schedules it again.
    func drain() -> [Item]? {
        state.withLock { state in
            let items = state.items
            state.items = []
            if items.isEmpty {
                state.isScheduled = false
                return nil
            }
            return items
        }
    }
}
