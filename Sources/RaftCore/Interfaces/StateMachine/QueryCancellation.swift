import Synchronization

/// A signal that the caller of a running query has disconnected or was cancelled, so that its work can stop.
///
/// A node sets ``current`` while it answers a slow query of a remote client, and while a reader's thread works for a
/// task. A gateway can do the same with ``run(_:)``. A state machine whose queries may take long calls ``check()``
/// about once a millisecond. No signal is set while a command is applied, because all members must finish it. Any
/// thread may use this object.
public final class QueryCancellation: Sendable {
    private static let bound = TaskLocal<QueryCancellation?>(wrappedValue: nil)
    private let flag = Atomic(false)

    public init() {}

    /// The signal of the query that runs on this thread; nil if the work cannot be cancelled.
    public static var current: QueryCancellation? { bound.get() }

    /// Throws `CancellationError` if the query that runs on this thread was cancelled.
    public static func check() throws { if current?.isCancelled == true { throw CancellationError() } }

    /// Whether ``cancel()`` was called.
    public var isCancelled: Bool { flag.load(ordering: .relaxed) }

    /// Asks the queries that run with this signal to stop.
    public func cancel() { flag.store(true, ordering: .relaxed) }

    /// Calls `body` with this signal as ``current``.
    public func run<Value>(_ body: () throws -> Value) rethrows -> Value {
        try Self.bound.withValue(self, operation: body)
    }

    /// Calls `read` with a signal that is cancelled with the current task.
    /// - Throws: `RaftError` of code `cancelled` if the read has failed after that; otherwise the error of `read`.
    package static func followingTask<Value>(
        _ read: (QueryCancellation) async throws(RaftError) -> Result<Value, any Error>
    ) async throws(RaftError) -> Result<Value, any Error> {
        let cancellation = QueryCancellation()
        let outcome: Result<Result<Value, any Error>, RaftError> = await withTaskCancellationHandler {
            do throws(RaftError) { return .success(try await read(cancellation)) } catch { return .failure(error) }
        } onCancel: {
            cancellation.cancel()
        }
        let result = try outcome.get()
        guard case .failure = result, cancellation.isCancelled else { return result }
        throw RaftError(.cancelled, "the task that waited for the read was cancelled", outcome: .rejected)
    }
}
