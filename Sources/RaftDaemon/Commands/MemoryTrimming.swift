import Glibc
import RaftPlatform
import ServiceLifecycle

/// Returns free memory to the system from time to time.
///
/// glibc returns only the end of its heap by itself. So a process would stay at its peak after many deletions, or after
/// it has held two states while it restored a snapshot.
struct MemoryTrimming: Service {
    func run() async throws {
        let thread = WorkerThread(name: "raft-trim")
        defer { thread.stop() }
        try? await cancelWhenGracefulShutdown {
            var pause = Duration.seconds(15)
            while true {
                try await Task.sleep(for: pause)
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
