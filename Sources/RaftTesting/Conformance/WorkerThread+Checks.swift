package import RaftPlatform

extension WorkerThread {
    /// Starts a thread that runs `body`. `stopAndJoin` waits for its end.
    package convenience init(running body: @escaping @Sendable () -> Void) {
        self.init(name: "raft-check")
        schedule(body)
    }

    /// Runs `body`, which may block, on a thread of its own: Swift concurrency has only few threads.
    static func run(_ body: @escaping @Sendable () throws -> Void) async throws {
        try await withCheckedThrowingContinuation { continuation in
            WorkerThread { continuation.resume(with: Result { try body() }) }.stop()
        }
    }
}
