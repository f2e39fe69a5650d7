#if SQLite
import GRDBSQLite
import RaftCore

/// The watch over the running query of one connection: its time, its cancellation, and SQLite's memory.
final class QueryWatch {
    /// The steps between two calls of the progress handler.
    static let interval = 50
    /// The calls of that handler for each look at the memory, which takes a lock that all connections share.
    private static let checksOfMemory = 20

    private struct Query {
        let start = ContinuousClock.now
        let cancellation: QueryCancellation?
        let maximumSteps: Int
        var checks = 0
        var isSlow = false
    }

    private let limits: SQLConnection.Limits
    private let slot = SlowQueries.Slot()
    private var query: Query?

    init(_ limits: SQLConnection.Limits) {
        self.limits = limits
        limits.slowQueries?.add(slot)
    }

    deinit { limits.slowQueries?.remove(slot) }

    /// - Parameter budget: The budget of the command whose queries are tried out; nil for an ordinary query.
    func begin(_ sql: String, cancellation: QueryCancellation? = nil, budget: CommandBudget? = nil) {
        query = Query(cancellation: cancellation, maximumSteps: budget?.steps ?? .max)
        slot.begin(sql)
    }

    func finish() {
        guard let query = query.take() else { return }
        slot.finish()
        if query.isSlow {
            limits.slowQueries?.release(slot)
        }
    }

    /// Returns the reason to stop the query; nil if it may continue. Each call counts as ``interval`` steps.
    func check() -> SQLError? {
        guard var query else { return nil }
        defer { self.query = query }
        let elapsed = ContinuousClock.now - query.start
        if elapsed > limits.queryTime { return SQLError(.limit, "the query takes more than \(limits.queryTime)") }
        if query.cancellation?.isCancelled == true { return SQLError(.limit, "the query was cancelled") }
        if let slow = limits.slowQueries, !query.isSlow, elapsed >= slow.limit.time {
            query.isSlow = true
            if let error = slow.admit(slot) { return error }
        }
        query.checks += 1
        if query.checks * Self.interval > query.maximumSteps { return CommandBudget.exceeded }
        guard let memory = limits.memory, query.checks % Self.checksOfMemory == 1 else { return nil }
        return sqlite3_memory_used() > memory / 2 ? SQLConnection.noMemory : nil
    }
}
#endif
