import RaftPlatform
import Synchronization

/// Functions that run blocking measurements on separate threads.
enum ProbeThreads {
    /// Runs each function on its own thread at the same time, and waits until all have ended.
    static func run(_ bodies: [@Sendable () -> Void]) {
        let threads = bodies.indices.map { WorkerThread(name: "probe-\($0)") }
        for (thread, body) in zip(threads, bodies) { thread.schedule(body) }
        for thread in threads { thread.stopAndJoin() }
    }

    /// Measures round trips between two threads.
    ///
    /// - Parameters:
    ///   - request: Makes one round trip, and returns false if that failed.
    ///   - respond: Responds to requests until the connection ends.
    ///   - finish: Ends the connection.
    /// - Returns: The seconds for one round trip, or nil if none succeeded.
    static func pingPong(
        seconds: Double, request: @escaping @Sendable () -> Bool, respond: @escaping @Sendable () -> Void,
        finish: @escaping @Sendable () -> Void
    ) -> Double? {
        let result = Mutex<Double?>(nil)
        run([
            {
                // The first round trip is not measured, because it starts the threads and fills the caches.
                var isConnected = request()
                let start = MonotonicClock.nanoseconds()
                let end = start + UInt64(seconds * 1e9)
                var rounds = 0
                while isConnected, MonotonicClock.nanoseconds() < end {
                    isConnected = request()
                    rounds += 1
                }
                let elapsed = Double(MonotonicClock.nanoseconds() - start) / 1e9
                if rounds > 0 { result.withLock { $0 = elapsed / Double(rounds) } }
                finish()
            },
            respond,
        ])
        return result.withLock { $0 }
    }
}
