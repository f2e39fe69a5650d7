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

/// Runs `work` until it returns or the task is cancelled. Its errors are logged.
/// - Parameter name: The name of the work in the log.
func retry(
    _ name: String, after pause: Duration, logger: Logger, metadata: Logger.Metadata? = nil,
    work: () async throws -> Void
) async {
    while !Task.isCancelled {
        do {
            return try await work()
        } catch {
            if Task.isCancelled { return }
            logger.warning("\(name) failed, and restarts in \(pause): \(error)", metadata: metadata)
            // A much longer time would overflow the clock.
            try? await Task.sleep(for: min(pause, .seconds(1_000_000_000)))
        }
    }
}
