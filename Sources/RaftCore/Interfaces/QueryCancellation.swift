import Synchronization

/// A signal that the client of a running query has disconnected, so that its work can stop.
///
/// A node sets ``current`` while it answers a slow query of a remote client, and a gateway can do the same with
/// ``run(_:)``. A state machine whose queries may take long calls ``check()`` about once a millisecond. No signal is
/// set while a command is applied, because all members must finish it. Any thread may use this object.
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
}
