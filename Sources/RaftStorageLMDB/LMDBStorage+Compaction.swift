import RaftCore
import RaftFiles
import RaftPlatform
import RaftTracing
import Synchronization

// LMDB's file never shrinks: pages that are free stay in it. So a log that was long once would take its space for ever
// (rule D14).
extension LMDBStorage {
    /// The time between two compactions. A log that grows again and again needs the space again soon.
    private static let pause = Duration.seconds(600)

    /// Gives disk space back if most of a large file is free, and removes all purged entries. Call this after a commit,
    /// on the same thread.
    ///
    /// The file must be at least four times as large as the reserve, and its content no larger than the reserve. So a
    /// compaction takes little time and space.
    /// - Throws: `StorageError`, if the storage has failed (rule D2).
    func compactIfUseful(at now: ContinuousClock.Instant = ContinuousClock.now) throws {
        try compactForSnapshot()
        let (environment, _) = try usable()
        try collectGarbage(through: environment)
        let used = environment.usedBytes
        guard used >= 4 * reserve, now >= nextCompaction.withLock({ $0 }) else { return }
        guard try used - directory.translating({ try environment.freeBytes() }) <= reserve else { return }
        nextCompaction.withLock { $0 = now + Self.pause }
        try compact()
    }

    /// Gives disk space back at once if the next snapshot needs it: the file has grown while the state was smaller.
    /// Call this after a commit, on the same thread.
    func compactForSnapshot() throws {
        let (environment, _) = try usable()
        let available = options.space(around: environment).available
        // A node takes its next snapshot at the latest when new entries fill a quarter of the log's space.
        let growth = Int(logCapacity() ?? 0) / 4
        guard available < (isStateOnDisk ? growth : spaceForSnapshots(growingBy: growth)) else { return }
        try collectGarbage(through: environment)
        let free = try directory.translating { try environment.freeBytes() }
        let live = environment.usedBytes - free
        // It must be worth it, be quick, leave the reserve whole, and help.
        guard free >= reserve, live <= 4 * reserve, available >= live + reserve + reserve / 4,
            available + free >= spaceForSnapshots(growingBy: 0)
        else { return }
        try compact()
    }

    /// Writes the content to a new file, and continues with that.
    ///
    /// The new file is complete and durable before it gets the name of the old one. After a crash, either file may be
    /// there, and both have the same content. If the new file cannot be written, for example because the disk is full,
    /// the old one stays in use.
    func compact() throws {
        let (old, _) = try usable()
        var isRenamed = false
        do {
            let opening = DirectoryOpening(directory: directory, options: options, tracer: tracer, progressed: {})
            let next = try opening.compact(old)
            let log = try directory.translating { try opening.state(in: next) }
            var allocated = DiskReserve(
                descriptor: next.descriptor, fileSize: next.usedBytes, usedBytes: next.usedBytes)
            // On a disk that is nearly full, a quarter of the reserve is enough until the old file is gone.
            let errorNumber = allocated.extend(
                to: next.usedBytes + reserve / 4, step: reserve, fault: options.faults?(.allocate),
                growingBy: { options.space(around: next).available })
            guard errorNumber == 0 else {
                throw StorageError(system: errorNumber, "allocate space in", directory.fresh)
            }
            try directory.checkNotReplaced(directory.environment, openAs: old.descriptor)
            try replaceEnvironment(with: next, log) {
                try directory.rename(directory.fresh, to: directory.environment)
                isRenamed = true
                try directory.synchronize()
            }
            disk.withLock { $0 = allocated }
            tracer.info(
                .storageCompacted,
                "\(old.path) was compacted: \(next.usedBytes) bytes are in use instead of \(old.usedBytes)",
                fields: [.path(old.path), .bytes(UInt64(next.usedBytes))])
        } catch {
            // It is unknown which file the next start will find, so nothing may be written to either.
            if isRenamed { throw fail(with: StorageError(.io, "\(error)")) }
            try? directory.remove(directory.fresh)
            tracer.info(
                .storageCompacted, "\(old.path) could not be compacted, and stays in use: \(error)",
                fields: [.path(old.path), .reason("\(error)")])
        }
    }
}
