public import Logging
import RaftCore
public import ServiceLifecycle

extension KeyValueStore {
    /// Returns a service that runs `service` on only one instance: the one that holds a lock.
    ///
    /// If the lock is lost, `service` is cancelled, and this instance waits for the lock again. So its `run()` must be
    /// able to run more than once. If it throws, the error is logged and the lock released, so that another instance
    /// can try. If it returns, so does this service.
    ///
    /// At a graceful shutdown a waiting instance leaves the queue. The holder lets `service` shut down, and then
    /// releases the lock, so that the next instance begins at once.
    /// - Parameter pause: The time between an error and the next wait for the lock.
    public func whileLocked(
        _ name: some KeyValueBytes, timeToLive: Duration = .seconds(10), retryingAfter pause: Duration = .seconds(1),
        logger: Logger = Logger(label: "raft"), run service: some Service
    ) -> any Service {
        LockService(store: self, name: name.keyValueBytes, timeToLive: timeToLive, pause: pause, logger: logger) { _ in
            try await service.run()
        }
    }

    /// Returns a service that runs `work`, with its lock, on only one instance.
    ///
    /// It behaves like ``whileLocked(_:timeToLive:retryingAfter:logger:run:)``, but a graceful shutdown cancels `work`.
    public func whileLocked(
        _ name: some KeyValueBytes, timeToLive: Duration = .seconds(10), retryingAfter pause: Duration = .seconds(1),
        logger: Logger = Logger(label: "raft"), _ work: @escaping @Sendable (KeyValueLock) async throws -> Void
    ) -> any Service {
        LockService(store: self, name: name.keyValueBytes, timeToLive: timeToLive, pause: pause, logger: logger) {
            lock in try await cancelWhenGracefulShutdown { try await work(lock) }
        }
    }
}

private struct LockService: Service {
    let store: KeyValueStore
    let name: [UInt8]
    let timeToLive: Duration
    let pause: Duration
    let logger: Logger
    let work: @Sendable (KeyValueLock) async throws -> Void

    private var isEnding: Bool { Task.isCancelled || Task.isShuttingDownGracefully }

    /// Errors do not stop the service: calls fail at each change of leader, and would then stop every instance in turn.
    func run() async {
        var logger = logger
        logger[metadataKey: "lock"] = "\(String(decoding: name, as: UTF8.self))"
        while !isEnding {
            do {
                return try await hold(logger)
            } catch {
                if isEnding, error is CancellationError || (error as? RaftError)?.code == .cancelled { return }
                logger.warning("the work under a lock has stopped", metadata: ["error": "\(error)"])
            }
            try? await cancelWhenGracefulShutdown { try await store.clock.sleepUntil(store.clock.now() + pause) }
        }
    }

    private func hold(_ logger: Logger) async throws {
        let prefix = LockHolder.prefix(of: name)
        let holder = LockHolder(prefix: prefix, timeToLive: timeToLive, seed: .seed)
        let driver = LockDriver(holder, store: store) { token, lease in
            logger.info("this instance holds the lock", metadata: ["token": "\(token)"])
            try await work(KeyValueLock(prefix: prefix, lease: lease, token: token))
        }
        try await withGracefulShutdownHandler {
            try await driver.run()
        } onGracefulShutdown: {
            driver.stopWaiting()
        }
    }
}
