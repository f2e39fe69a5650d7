public import RaftCore
import RaftFiles
import Synchronization

// With too little disk or memory, the store refuses puts and grants, and nothing else (rule D15).
extension KeyValueDatabase {
    /// The size of the history that a cluster keeps while it is short of room.
    private static var shortHistoryBytes: Int { 4 << 20 }

    /// Always true: leases can be renewed, so they end as usual.
    public static var keepsTimeWhileShort: Bool { true }

    /// A compaction that leaves at most 4 MiB of history. Without it, a delete would free nothing for an hour.
    public var commandForRoom: KeyValueCommand? {
        withMachine { machine in
            let keys = machine.state.keys
            var bytes = 0
            for position in (keys.firstCounted..<keys.history.end).reversed() {
                let change = keys.history[position]
                guard change.revision > keys.compactedRevision else { break }
                bytes += change.replaced.size
                if bytes > Self.shortHistoryBytes { return .compact(change.revision) }
            }
            return nil
        }
    }

    /// Returns whether the keys take a third of the process's memory limit. That ends with a quarter more room.
    ///
    /// The rest is for the history, requests, and the parts of the tree that readers still hold.
    public func isShortOfMemory(wasShort: Bool) -> Bool {
        let needed = 3 * withMachine { $0.state.keys.treeBytes }
        return saver.memory.check(wasShort ? needed + needed / 4 : needed)
    }

    /// A problem while the keys take too much memory.
    public var problems: [RaftProblem] {
        guard saver.memory.isExceeded else { return [] }
        return [
            RaftProblem(
                "the keys take a third of the memory limit", advice: "raise the limit, or delete a fifth of the keys")
        ]
    }
}

/// The memory limit of the process. An operator can raise it at any time, so it is read again each second.
final class MemoryLimit: Sendable {
    private let measure: @Sendable () -> Int?
    private let last = Mutex<(limit: Int?, at: ContinuousClock.Instant)?>(nil)
    private let exceeded = Atomic(false)

    init(measure: @escaping @Sendable () -> Int? = { File.memoryLimit }) { self.measure = measure }

    /// The result of the last ``check(_:)``.
    var isExceeded: Bool { exceeded.load(ordering: .relaxed) }

    /// Returns whether `bytes` exceed the limit.
    func check(_ bytes: Int) -> Bool {
        let now = ContinuousClock.now
        let limit = last.withLock { last in
            if last.map({ now - $0.at >= .seconds(1) }) ?? true { last = (measure(), now) }
            return last?.limit ?? .max
        }
        exceeded.store(bytes > limit, ordering: .relaxed)
        return bytes > limit
    }
}
