import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// One thread that commits, and two that read the same storage.
final class ConcurrentReads: Sendable {
    /// The entries that readers must find.
    private struct Progress {
        /// The last entry of the commits that have returned.
        var committed: LogIndex = 0
        /// The last entry that may have been purged.
        var purging: LogIndex = 0
        var isOver = false
        var reads = 0
        var failure: ConformanceFailure?
    }

    private let storage: any LogStorage
    private let seed: UInt64
    private let all = StorageSamples.commands(1, 1200, size: 120)
    private let progress = Mutex(Progress())

    init(of storage: any LogStorage, seed: UInt64) {
        self.storage = storage
        self.seed = seed
    }

    private func failure(_ message: String) -> ConformanceFailure {
        ConformanceFailure(
            .concurrentReaders, message, history: ["commit entries, 20 at a time", "read them on two other threads"])
    }

    /// Commits on the calling thread and reads on two new ones.
    func run() throws {
        let readers = (0..<2).map { reader in WorkerThread { self.read(as: reader) } }
        defer {
            progress.withLock { $0.isOver = true }
            for reader in readers { reader.stopAndJoin() }
        }
        try commitAll()
        progress.withLock { $0.isOver = true }
        for reader in readers { reader.stopAndJoin() }
        if let failure = progress.withLock({ $0.failure }) { throw failure }
    }

    private func commitAll() throws {
        for first in stride(from: 1, through: 1181, by: 20) {
            let entries = all.slice(from: LogIndex(UInt64(first)), maxCount: 20)
            do {
                try storage.commit([StorageBatch(entries: entries)])
                progress.withLock { $0.committed = entries.lastIndex }
                if first % 100 == 1, first > 200 {
                    let index = LogIndex(UInt64(first - 150))
                    progress.withLock { $0.purging = index }
                    try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: index))])
                }
            } catch {
                throw failure("a commit threw while others read: \(error)")
            }
            // Waits for a reader: a fast storage would commit everything before the first read.
            let reads = progress.withLock { $0.reads }
            while progress.withLock({ $0.reads == reads && $0.failure == nil }) { sched_yield() }
        }
    }

    private func read(as reader: Int) {
        var random = SeededRandom(seed: seed &+ UInt64(reader))
        while true {
            let now = progress.withLock { $0 }
            if now.isOver || now.failure != nil { return }
            guard now.committed > now.purging else {
                sched_yield()
                continue
            }
            let index = LogIndex(random.next(in: now.purging.next.rawValue...now.committed.rawValue))
            let problem = refusal(of: index)
            progress.withLock { progress in
                progress.reads += 1
                if let problem { progress.failure = failure(problem) }
            }
        }
    }

    /// Reads the entry at `index` and returns what is wrong, in words.
    private func refusal(of index: LogIndex) -> String? {
        do {
            let found = try storage.entries(in: index..<1201, maxBytes: 2000)
            guard !found.isEmpty, found.firstIndex == index, found == all.slice(from: index, maxCount: found.count)
            else { return "entries from \(index) on differ from what was committed" }
            return nil
        } catch let error as StorageError where error.code == .missing {
            if index <= progress.withLock({ $0.purging }) { return nil }
            return "entry \(index), committed before, was missing during a commit: \(error)"
        } catch {
            return "reading entry \(index) during a commit threw: \(error)"
        }
    }
}
