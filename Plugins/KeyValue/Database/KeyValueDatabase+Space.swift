import RaftCore
import RaftFiles
import Synchronization

// With too little disk or memory, the store rejects puts and grants, and nothing else (rule D15).
extension KeyValueDatabase {
    /// The size of the history that a cluster keeps while it is low on disk space or memory.
    private static var shortHistoryBytes: Int { 4 << 20 }

    /// Whether the log's time advances while space is low. Always true: leases can be renewed, so they expire as usual.
    public var keepsTimeWhileLowOnSpace: Bool { true }

    /// A compaction that leaves at most 4 MiB of history. Without it, a delete would free nothing for an hour.
    public var commandToFreeSpace: KeyValueCommand? {
        withMachine { machine in
            let keys = machine.state.keys
            var replacedBytes = 0
            var keyBytes = 0
            var oldest = keys.compactedRevision
            for position in (keys.history.first..<keys.history.end).reversed() {
                let change = keys.history[position]
                guard change.revision >= oldest else { break }
                // The changes of the compacted revision stay for watches, though without the values that they replaced.
                keyBytes += change.replaced.sizeOfKey
                if keyBytes > Self.shortHistoryBytes { return .compactThrough(change.revision) }
                replacedBytes += change.replaced.size
                if replacedBytes > Self.shortHistoryBytes { oldest = change.revision }
            }
            return oldest > keys.compactedRevision ? .compact(oldest) : nil
        }
    }

    /// Returns whether keys and leases take a sixth of the process's memory limit, or a quarter with the history. The
    /// condition clears when a quarter more would fit.
    ///
    /// Half of the limit is for that, for a delete of all keys, and for the parts of the tree that readers still hold.
    /// The other half is for requests and for fragmentation: the history pins the heap around the nodes that a delete
    /// frees, and longer keys do not fit into those holes.
    public func isLowOnMemory(wasLow: Bool) -> Bool {
        let needed = withMachine { machine in
            let present = machine.state.keys.treeBytes + machine.state.leases.memoryBytes
            return max(6 * present, 4 * (present + machine.state.keys.history.memoryBytes))
        }
        return checkpointer.memory.check(wasLow ? needed + needed / 4 : needed)
    }

    /// A problem while the keys take too much memory.
    var memoryProblems: [RaftProblem] {
        guard checkpointer.memory.isExceeded else { return [] }
        return [
            RaftProblem(
                "the keys take a sixth of the memory limit, or a quarter of it with their history",
                advice: "raise the limit, or delete a fifth of the keys")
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

    /// The limit; the largest number if there is none.
    var bytes: Int {
        let now = ContinuousClock.now
        return last.withLock { last in
            if last.map({ now - $0.at >= .seconds(1) }) ?? true { last = (measure(), now) }
            return last?.limit ?? .max
        }
    }

    /// Returns whether `needed` bytes exceed the limit.
    func check(_ needed: Int) -> Bool {
        let isExceeded = needed > bytes
        exceeded.store(isExceeded, ordering: .relaxed)
        return isExceeded
    }
}
