import RaftPlatform
import Synchronization

/// A measurement of durable writes while all nodes of a cluster write to the same disk.
struct SyncProbe: Sendable {
    let directory: String
    /// The number of threads that write at the same time, each to its own file.
    let writers: Int
    /// The size of a batch.
    let bytes: Int

    /// The way in which a batch is written.
    enum Mode: Sendable {
        /// Overwrite a part of a preallocated file, as a write-ahead log does that reuses its blocks.
        case overwrite
        /// Commit like a copy-on-write tree: write pages at several places, call `fdatasync`, and then synchronously
        /// write the page that refers to them.
        case pagedCommit
    }

    /// The number of pages in a small commit: a leaf, the branches above it, the main tree and the list of free pages.
    private static let pagesPerCommit = 5
    private static let pageSize = 4096

    /// Returns the seconds for one batch, as the mean of all writers.
    func run(_ mode: Mode, seconds: Double) throws(BenchError) -> Double {
        let means = Mutex<[Double]>([])
        let failure = Mutex<String?>(nil)
        ProbeThreads.run(
            (0..<writers).map { writer in
                { [self] in
                    do {
                        let mean = try write(to: "\(directory)/probe-\(writer)", mode, seconds: seconds)
                        means.withLock { $0.append(mean) }
                    } catch {
                        failure.withLock { $0 = "\(error)" }
                    }
                }
            })
        if let failure = failure.withLock({ $0 }) { throw BenchError(failure) }
        return means.withLock { $0.reduce(0, +) / Double(max(1, $0.count)) }
    }

    /// The number of batches for which a file has room.
    private static let blocks = 64

    private func write(to path: String, _ mode: Mode, seconds: Double) throws(BenchError) -> Double {
        let file = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw Self.error("create", path) }
        defer {
            close(file)
            unlink(path)
        }
        if mode == .pagedCommit { return try commitPages(to: file, path, seconds: seconds) }
        let block = [UInt8](repeating: 0x5A, count: bytes)
        for position in 0..<Self.blocks { try Self.write(block, to: file, at: position * bytes, path: path) }
        guard fsync(file) == 0 else { throw Self.error("sync", path) }
        let start = MonotonicClock.nanoseconds()
        let end = start + UInt64(seconds * 1e9)
        var batches = 0
        repeat {
            try Self.write(block, to: file, at: batches % Self.blocks * bytes, path: path)
            guard fdatasync(file) == 0 else { throw Self.error("sync", path) }
            batches += 1
        } while MonotonicClock.nanoseconds() < end
        return Double(MonotonicClock.nanoseconds() - start) / 1e9 / Double(batches)
    }

    private func commitPages(to file: Int32, _ path: String, seconds: Double) throws(BenchError) -> Double {
        let synchronous = open(path, O_WRONLY | O_DSYNC | O_CLOEXEC)
        guard synchronous >= 0 else { throw Self.error("open", path) }
        defer { close(synchronous) }
        let page = [UInt8](repeating: 0x5A, count: Self.pageSize)
        let count = max(Self.pagesPerCommit, bytes / Self.pageSize + Self.pagesPerCommit - 1)
        let pages = max(64, 4 * count)
        for number in 0..<pages { try Self.write(page, to: file, at: number * Self.pageSize, path: path) }
        guard fsync(file) == 0 else { throw Self.error("sync", path) }
        let start = MonotonicClock.nanoseconds()
        let end = start + UInt64(seconds * 1e9)
        var commits = 0
        var next = 2
        repeat {
            for _ in 0..<count {
                // Write every third page, so that the pages are not adjacent.
                next = next + 3 < pages ? next + 3 : 2 + (next + 3) % 3
                try Self.write(page, to: file, at: next * Self.pageSize, path: path)
            }
            guard fdatasync(file) == 0 else { throw Self.error("sync", path) }
            try Self.write(Array(page.prefix(120)), to: synchronous, at: commits % 2 * Self.pageSize, path: path)
            commits += 1
        } while MonotonicClock.nanoseconds() < end
        return Double(MonotonicClock.nanoseconds() - start) / 1e9 / Double(commits)
    }

    private static func write(
        _ block: [UInt8], to file: Int32, at offset: Int, path: String
    ) throws(BenchError) {
        let written = block.withUnsafeBytes { pwrite(file, $0.baseAddress, $0.count, off_t(offset)) }
        guard written == block.count else { throw error("write to", path) }
    }

    private static func error(_ action: String, _ path: String) -> BenchError {
        BenchError("cannot \(action) \(path): \(String(cString: strerror(errno)))")
    }
}
