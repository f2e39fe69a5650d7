import Logging

/// A service whose work never stops the server. The work is cancelled at a graceful shutdown.
struct BackgroundService: Service {
    let work: @Sendable () async -> Void

    func run() async {
        await withTaskGroup { group in
            group.addTask { await work() }
            // Also if the node has stopped. Otherwise a `ServiceGroup` might report the end of this service, and not
            // the error of the node.
            try? await gracefulShutdown()
            group.cancelAll()
        }
    }
}

/// Runs `work` until it returns or the task is cancelled. Its errors are logged, and retried with backoff.
/// - Parameter name: The name of the work in the log.
func retry(
    _ name: String, after pause: Duration, logger: Logger, metadata: Logger.Metadata? = nil,
    work: () async throws -> Void
) async {
    // A much longer time would overflow the clock.
    let initial = min(pause, .seconds(1_000_000_000))
    let maximum = max(initial, .seconds(60))
    var backoff = initial
    while !Task.isCancelled {
        let start = ContinuousClock.now
        do {
            return try await work()
        } catch {
            if Task.isCancelled { return }
            if .now - start > maximum {
                backoff = initial
            }
            logger.warning("\(name) failed, and restarts in \(backoff): \(error)", metadata: metadata)
            try? await Task.sleep(for: backoff)
            backoff = min(backoff * 2, maximum)
        }
    }
}
