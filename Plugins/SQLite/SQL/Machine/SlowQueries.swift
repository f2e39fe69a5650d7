#if SQLite
import RaftCore
import Synchronization

/// The queries of one member that have run for long. Any thread may use this object.
///
/// Their number is limited, so that some of the node's 16 readers stay free for quick queries. But SQLite can neither
/// interrupt nor report a single step or a compilation, so the problems depend only on the start time of each query.
final class SlowQueries: Sendable {
    /// The time after which a query is slow, and the number of slow queries that may run at once.
    struct Limit {
        var time = Duration.seconds(1)
        /// A node gives one client connection as many readers, so a single client's queries wait instead of failing.
        var count = 12
    }

    /// The running query of one connection. It has its own lock, so that quick queries do not contend.
    final class Slot: Sendable {
        fileprivate let query = Mutex<(start: ContinuousClock.Instant, sql: String)?>(nil)

        func begin(_ sql: String) { query.withLock { $0 = (.now, sql) } }
        func finish() { query.withLock { $0 = nil } }
    }

    private struct State {
        var slots: [ObjectIdentifier: Slot] = [:]
        /// The slots whose queries count towards the limit.
        var admitted: Set<ObjectIdentifier> = []
        var total = 0
        var rejected = 0
    }

    let limit: Limit
    private let timeout: Duration
    private let state = Mutex(State())

    init(_ limit: Limit, timeout: Duration) {
        self.limit = limit
        self.timeout = timeout
    }

    func add(_ slot: Slot) { state.withLock { $0.slots[ObjectIdentifier(slot)] = slot } }
    func remove(_ slot: Slot) { state.withLock { $0.slots[ObjectIdentifier(slot)] = nil } }

    /// Counts a query that has become slow. Returns the error with which it must stop; nil if it may continue.
    func admit(_ slot: Slot) -> SQLError? {
        state.withLock { state in
            state.total += 1
            guard state.admitted.count >= limit.count else {
                state.admitted.insert(ObjectIdentifier(slot))
                return nil
            }
            state.rejected += 1
            return SQLError(
                .busy,
                "the query takes more than \(limit.time), and this node already runs \(limit.count) such queries: "
                    + "retry later, or add an index")
        }
    }

    /// Stops counting a slow query that has finished.
    func release(_ slot: Slot) { state.withLock { _ = $0.admitted.remove(ObjectIdentifier(slot)) } }

    /// A notice while a slow query runs, and a warning while their number is at the limit or one is overdue.
    var problems: [RaftProblem] {
        let (running, isFull) = state.withLock { state in
            (state.slots.values.compactMap { $0.query.withLock { $0 } }, state.admitted.count >= limit.count)
        }
        let now = ContinuousClock.now
        let slow = running.map { (age: now - $0.start, sql: $0.sql) }.filter { $0.age >= limit.time }
        guard let oldest = slow.max(by: { $0.age < $1.age }) else { return [] }
        // A query needs a moment to notice its timeout.
        let overdue = slow.count { $0.age - limit.time > timeout }
        let start = String(decoding: oldest.sql.utf8.prefix(4096), as: UTF8.self)
        let text = StatementOutline.withoutValues(start, atMost: 200).split(whereSeparator: \.isNewline)
        let message =
            "\(slow.count) slow \(slow.count == 1 ? "query is" : "queries are") running"
            + (overdue > 0 ? ", \(overdue) overdue" : "")
            + "\(isFull ? ", and further ones are rejected" : ""); the oldest for "
            + "\(oldest.age.components.seconds) s: \(text.joined(separator: " "))"
        let advice =
            overdue > 0
            ? "SQLite cannot interrupt an overdue query: stop its client, and restart the node if other queries wait"
            : "check the query with EXPLAIN QUERY PLAN, and add an index or run ANALYZE"
        return [
            RaftProblem(
                message, advice: advice, severity: overdue > 0 || slow.count >= limit.count ? .warning : .notice)
        ]
    }

    var metrics: [StateMachineMetric] {
        let (total, rejected) = state.withLock { ($0.total, $0.rejected) }
        return [
            StateMachineMetric(
                "sqlite_slow_queries_total", Double(total), meaning: "The queries that have run for more than a second."
            ),
            StateMachineMetric(
                "sqlite_slow_queries_rejected_total", Double(rejected),
                meaning: "The slow queries that were rejected, because too many others were running."),
        ]
    }
}
#endif
