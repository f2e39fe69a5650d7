#if Etcd
import NIOCore
import Synchronization

/// The sums over the connections of all threads.
struct Totals: Sendable {
    let calls: SharedLimit
    let commandBytes: SharedLimit
    let readBytes: SharedLimit
    let unauthenticatedBytes: SharedLimit
    let commandWeight: SharedLimit
    let unsentBytes: SharedLimit
    let watchBytes: SharedLimit
    /// The number of snapshots that are being sent. Each keeps an old state in memory.
    let snapshots: SharedLimit
    /// The slot for a step of a large reply. One step at a time bounds the memory.
    let workers = SharedLimit(1)
    let unfinishedLists: UnfinishedLists
    /// The slot for HashKV. One hash at a time leaves the other cores to the node.
    let hashes = SharedLimit(1)

    init(_ limits: Limits) {
        calls = SharedLimit(limits.calls)
        commandBytes = SharedLimit(limits.commandBytes)
        readBytes = SharedLimit(limits.readBytes)
        unauthenticatedBytes = SharedLimit(limits.unauthenticatedBytes)
        commandWeight = SharedLimit(limits.commandWeight)
        unsentBytes = SharedLimit(limits.unsentBytes)
        watchBytes = SharedLimit(limits.watchBytes)
        snapshots = SharedLimit(limits.snapshots)
        unfinishedLists = UnfinishedLists(limits)
    }

    func requestBytes(of kind: RequestBytes.Kind) -> SharedLimit { kind == .commands ? commandBytes : readBytes }
}

/// A sum that several event loops change, and its limit. It takes a lock only while an event loop waits for capacity.
final class SharedLimit: Sendable {
    private struct Waiter {
        let amount: Int
        let resume: NIOLoopBound<() -> Void>
    }

    let limit: Int

    // `add` writes `sum` and then reads `hasWaiters`, and `waitForCapacity` does the opposite. With sequential
    // consistency at least one of them sees the other's write, so no wakeup is lost.
    private let sum = Atomic<Int>(0)
    private let hasWaiters = Atomic<Bool>(false)
    private let waiters = Mutex<[Waiter]>([])

    init(_ limit: Int) { self.limit = limit }

    var used: Int { sum.load(ordering: .sequentiallyConsistent) }
    var hasCapacity: Bool { used < limit }

    /// Changes the sum, also beyond the limit. A negative amount may wake event loops.
    func add(_ amount: Int) {
        guard amount != 0 else { return }
        let new = sum.add(amount, ordering: .sequentiallyConsistent).newValue
        if amount < 0, new < limit, hasWaiters.load(ordering: .sequentiallyConsistent) { wake() }
    }

    /// Adds `amount`, or returns false if that would exceed the limit.
    /// - Parameter held: The bytes that the connection has already, which decide its share. Nil for the whole limit.
    func reserve(_ amount: Int, holding held: Int? = nil) -> Bool {
        let share = held.map { Limits.share(of: limit, holding: $0, adding: amount) } ?? limit
        while case let old = used, old + amount <= share {
            if sum.compareExchange(expected: old, desired: old + amount, ordering: .sequentiallyConsistent).exchanged {
                return true
            }
        }
        return false
    }

    /// Adds `amount` as soon as it fits, and then calls `resume` on the event loop. Waiters keep their order.
    ///
    /// An event loop must have only one wait at a time, which bounds the queue.
    func waitForCapacity(on loop: any EventLoop, adding amount: Int = 0, then resume: @escaping () -> Void) {
        let waiter = Waiter(amount: amount, resume: NIOLoopBound(resume, eventLoop: loop))
        waiters.withLock { waiters in
            waiters.append(waiter)
            hasWaiters.store(true, ordering: .sequentiallyConsistent)
        }
        wake()
    }

    private func wake() {
        let woken = waiters.withLock { waiters in
            var woken: [Waiter] = []
            while let first = waiters.first, hasCapacity {
                sum.add(first.amount, ordering: .sequentiallyConsistent)
                woken.append(waiters.removeFirst())
            }
            hasWaiters.store(!waiters.isEmpty, ordering: .sequentiallyConsistent)
            return woken
        }
        for waiter in woken { waiter.resume.eventLoop.execute { waiter.resume.value() } }
    }
}
#endif
