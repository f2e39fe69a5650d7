import RaftPlatform
import ServiceLifecycle

/// Returns free memory to the system from time to time.
///
/// glibc returns only the end of its heap by itself. So a process would stay at its peak after many deletions, or after
/// it has held two states while it restored a snapshot.
///
/// A busy node needs that memory again at its next snapshot, and writes would then wait for a page fault for each page.
/// So it returns memory only seldom.
struct MemoryTrimming: Service {
    /// Returns whether memory is returned now.
    /// - Parameters:
    ///   - load: The number of cores that the process has used since the last call, on average.
    ///   - age: The time since memory was last returned.
    static func isDue(load: Double, age: Duration) -> Bool { load < 0.1 || age >= .seconds(600) }

    func run() async throws {
        let thread = WorkerThread(name: "raft-trim")
        defer { thread.stop() }
        try? await cancelWhenGracefulShutdown {
            var pause = Duration.seconds(15)
            var last = ContinuousClock.now
            while true {
                let before = clock()
                try await Task.sleep(for: pause)
                // The unit of `clock` is a microsecond.
                guard Self.isDue(load: .microseconds(clock() - before) / pause, age: .now - last) else { continue }
                last = .now
                let time = await withCheckedContinuation { continuation in
                    _ = thread.schedule { continuation.resume(returning: ContinuousClock().measure(Self.trim)) }
                }
                // Other threads may wait for the heap meanwhile, so this takes at most a thousandth of the time.
                pause = max(.seconds(15), time * 1000)
            }
        }
    }

    static func trim() {
        // The module Glibc does not declare this function.
        guard let function = dlsym(nil, "malloc_trim") else { return }
        _ = unsafeBitCast(function, to: (@convention(c) (Int) -> CInt).self)(0)
    }
}
