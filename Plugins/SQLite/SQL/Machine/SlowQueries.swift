#if SQLite
import RaftCore
import Synchronization

/// The queries of one member that have run for long. Any thread may use this object.
///
/// Their number is limited, so that some of the node's 16 readers stay free for quick queries.
final class SlowQueries: Sendable {
    /// The time after which a query is slow, and the number of slow queries that may run at once.
    struct Limit {
        var time = Duration.seconds(1)
        /// A node gives one client connection as many readers, so a single client's queries wait instead of failing.
        var count = 12
    }

    private struct State {
        /// The start and the text of each slow query, by its connection.
        var running: [ObjectIdentifier: (start: ContinuousClock.Instant, text: String)] = [:]
        var total = 0
        var rejected = 0
    }

    let limit: Limit
    private let state = Mutex(State())

    init(_ limit: Limit) { self.limit = limit }

    /// Registers a query that has become slow. Returns the error with which it must stop; nil if it may continue.
    func add(_ statements: [SQLStatement], of connection: ObjectIdentifier, since start: ContinuousClock.Instant)
        -> SQLError?
    {
        let text = StatementOutline.withoutValues(statements.first?.sql ?? "", atMost: 200)
        return state.withLock { state in
            state.total += 1
            guard state.running.count >= limit.count else {
                state.running[connection] = (start, text.split(whereSeparator: \.isNewline).joined(separator: " "))
                return nil
            }
            state.rejected += 1
            return SQLError(
                .busy,
                "the query takes more than \(limit.time), and this node already runs \(limit.count) such queries: "
                    + "retry later, or add an index")
        }
    }

    func remove(of connection: ObjectIdentifier) { state.withLock { $0.running[connection] = nil } }

    /// A notice while a slow query runs, and a warning while further ones are rejected.
    var problems: [RaftProblem] {
        let running = state.withLock { Array($0.running.values) }
        guard let oldest = running.min(by: { $0.start < $1.start }) else { return [] }
        let isFull = running.count >= limit.count
        let message =
            "\(running.count) slow \(running.count == 1 ? "query is" : "queries are") running"
            + "\(isFull ? ", and further ones are rejected" : ""); the oldest for "
            + "\(oldest.start.duration(to: .now).components.seconds) s: \(oldest.text)"
        let advice = "check the query with EXPLAIN QUERY PLAN, and add an index or run ANALYZE"
        return [RaftProblem(message, advice: advice, severity: isFull ? .warning : .notice)]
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
