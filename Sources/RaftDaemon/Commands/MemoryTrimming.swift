import RaftFiles
import RaftPlatform
import ServiceLifecycle

/// Returns free memory to the system from time to time.
///
/// glibc returns only the end of its heap by itself. So a process would stay at its peak after many deletions, or after
/// it has held two states while it restored a snapshot. Threads also have heaps of their own, so their peaks add up.
///
/// A busy node soon needs that memory again, and writes would then wait for a page fault for each page. So it returns
/// memory only seldom, or when it has grown much. A low `M_MMAP_THRESHOLD` would halve the speed of large reads.
struct MemoryTrimming: Service {
    /// The last time that memory was returned.
    struct Trim {
        var duration = Duration.zero
        /// The least memory of the process since then, in bytes.
        var leastBytes: UInt64

        /// Returns whether memory is returned again now.
        /// - Parameter load: The number of cores that the process has used in the last second.
        func isDueAgain(after age: Duration, load: Double, bytes: UInt64) -> Bool {
            // Other threads may wait for the heap meanwhile, so this takes only a small share of the time.
            if bytes > leastBytes + max(128 << 20, leastBytes / 4) { return age >= duration * 20 }
            return age >= max(.seconds(load < 0.1 ? 15 : 600), duration * 1000)
        }
    }

    func run() async throws {
        let thread = WorkerThread(name: "raft-trim")
        defer { thread.stop() }
        try? await cancelWhenGracefulShutdown {
            var last = Trim(leastBytes: MemoryLimits.anonymousBytes)
            var time = ContinuousClock.now
            while true {
                let before = clock()
                try await Task.sleep(for: .seconds(1))
                // The unit of `clock` is a microsecond.
                let load = Double(clock() - before) / 1e6
                let bytes = MemoryLimits.anonymousBytes
                last.leastBytes = min(last.leastBytes, bytes)
                guard last.isDueAgain(after: .now - time, load: load, bytes: bytes) else { continue }
                time = .now
                let duration = await withCheckedContinuation { continuation in
                    _ = thread.schedule {
                        continuation.resume(returning: ContinuousClock().measure(Platform.releaseFreeMemory))
                    }
                }
                last = Trim(duration: duration, leastBytes: MemoryLimits.anonymousBytes)
            }
        }
    }
}
