#if SQLite
import Dispatch
import RaftCore
import RaftDaemon
import RaftSQLite
import RaftTesting
import Synchronization
import TestHelpers
import Testing

@testable import RaftHrana

@Suite("Batches that are whole transactions", .timeLimit(.minutes(2)))
struct BatchTests {
    private static let write = "INSERT INTO t (b) VALUES (1)"

    /// Returns a batch with the conditions of libSQL's driver for JavaScript, or without any.
    private func transaction(_ body: [String], begin: String = "BEGIN", isChained: Bool = true) -> String {
        var steps = ([begin] + body + ["COMMIT"]).enumerated().map { index, sql in
            let conditions = #"{"type":"ok","step":\#(index - 1)},{"type":"not","cond":{"type":"is_autocommit"}}"#
            return step(sql, if: index > 0 && isChained ? #"{"type":"and","conds":[\#(conditions)]}"# : "null")
        }
        steps.append(step("ROLLBACK", if: #"{"type":"not","cond":{"type":"ok","step":\#(steps.count - 1)}}"#))
        return #"{"type":"batch",\#(batch(steps))}"#
    }

    /// Returns `ok`, `-` or the error's code for each step.
    private func outcomes(_ reply: Reply, at position: Int = 0) -> String {
        let result = "results.\(position).response.result"
        let steps: [Any] = reply.value(at: "\(result).step_results") ?? []
        return steps.indices.map {
            reply.value(at: "\(result).step_errors.\($0).code") ?? (steps[$0] is [String: Any] ? "ok" : "-")
        }.joined(separator: " ")
    }

    /// Serves a request on this node, even if it cannot get the write lock there.
    private func post(_ operations: [String], on node: any RaftNode<SQLiteMachine>) async throws -> Reply {
        let gateway = try HranaGateway(node, relay: Cluster.noRelay)
        let request = [Endpoint.pipeline.rawValue] + pipeline(operations).utf8
        let response = await gateway.router.serveRelayed(request, as: .write, memory: gateway.makeShare())
        return Reply(status: response.status, text: String(decoding: response.body, as: UTF8.self))
    }

    /// Counts how often its tasks are resumed.
    private final class CountingExecutor: TaskExecutor {
        let jobs = Atomic(0)

        func enqueue(_ job: consuming ExecutorJob) {
            jobs.add(1, ordering: .relaxed)
            let job = UnownedJob(job)
            DispatchQueue.global().async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
        }
    }

    @Test("A batch in an open transaction does not switch threads for each step")
    func withinTransaction() async throws {
        try await Cluster.run { cluster in
            let baton = await cluster.leader.post([execute("BEGIN"), insert]).baton
            let steps = Array(repeating: step(Self.write), count: 200) + [step("COMMIT"), step(Self.write)]
            let executor = CountingExecutor()
            let reply = await withTaskExecutorPreference(executor) {
                await cluster.leader.post([#"{"type":"batch",\#(batch(steps))}"#], baton: baton)
            }
            let jobs = executor.jobs.load(ordering: .relaxed)
            #expect(jobs < 50)
            #expect(reply.codes == [nil])
            #expect(await cluster.count() == "202")
        }
    }

    @Test("A chained batch needs no write lock, also with stored SQL, and the stream continues with its counters")
    func withoutLock() async throws {
        try await Cluster.run { cluster in
            let whole = transaction(["WITH n AS (SELECT 7) INSERT INTO t (a) SELECT * FROM n", "?", "SELECT 1"])
                .replacing(#""sql":"?""#, with: #""sql_id":1"#)
            let counters = execute("SELECT last_insert_rowid() * 10 + changes()")
            let reply = try await post([store(Self.write, as: 1), whole, counters], on: cluster.nodes[1])
            #expect(outcomes(reply, at: 1) == "ok ok ok ok ok -")
            #expect(reply.value(at: "results.2.response.result.rows.0.0.value") == "81")
        }
    }

    @Test(
        "A batch that is no command has the results of its single steps",
        arguments: [
            ("INSERT INTO t VALUES (1, 1)", "ok ok SQLITE_CONSTRAINT - ok", "0"),
            ("SELECT 1; SELECT 2", "ok ok SQL_MANY_STATEMENTS - ok", "0"),
            ("SELECT zeroblob(3000000), zeroblob(3000000)", "ok ok ok ok -", "1"),
            ("SELECT * FROM sqlite_master", "ok ok ok ok -", "1"), ("SAVEPOINT x", "ok ok ok ok -", "1"),
        ])
    func fallback(sql: String, expected: String, rows: String) async throws {
        try await Cluster.run { cluster in
            #expect(outcomes(await cluster.follower.post([transaction([Self.write, sql])])) == expected)
            #expect(await cluster.count() == rows)
        }
    }

    @Test("Concurrent batches that read and then write never conflict", arguments: [true, false])
    func concurrent(isChained: Bool) async throws {
        try await Cluster.run { cluster in
            let whole = transaction(["SELECT count(*) FROM t", Self.write], isChained: isChained)
            let tasks = (0..<100).map { _ in Task { await cluster.leader.post([whole]) } }
            var counts: Set<String?> = []
            for task in tasks {
                #expect(outcomes(await task.value) == "ok ok ok ok -")
                counts.insert(await task.value.value(at: "results.0.response.result.step_results.1.rows.0.0.value"))
            }
            #expect(counts.count == 100)
        }
    }

    @Test("A batch that only reads or may not write needs neither the log nor the lock")
    func readOnly() async throws {
        try await Cluster.run { cluster in
            let lock = try await cluster.nodes[0].acquireWriteLock()
            defer { lock.release() }
            let query = transaction(["WITH n AS (SELECT 1) SELECT * FROM n"])
            #expect(outcomes(await cluster.leader.post([query])) == "ok ok ok -")
            #expect(
                outcomes(await cluster.leader.post([transaction([Self.write])], as: .read)) == "ok SQLITE_AUTH - ok")
            let readOnly = transaction([Self.write], begin: "BEGIN TRANSACTION READONLY")
            #expect(outcomes(await cluster.leader.post([readOnly])) == "ok SQLITE_AUTH - ok")
            #expect(lock.failure == nil)
        }
    }

    @Test("After an unknown outcome, a batch does not run again")
    func unknown() async throws {
        let directory = try TemporaryDirectory()
        let cluster = TestCluster(SQLiteMachine(at: directory.path + "/db"))
        defer { withExtendedLifetime(directory) { cluster.close() } }
        cluster.failure = RaftError(.unknown, "the leadership was lost")
        #expect(
            outcomes(try await post([transaction([Self.write])], on: cluster)) == "OUTCOME_UNKNOWN - - SQLITE_ERROR")
    }

    @Test("A result that does not fit into the response does not make a committed batch look failed")
    func lostResult() async throws {
        var limits = Limits()
        limits.responseBytes = 10_000
        try await Cluster.run(limits: limits) { cluster in
            let reply = await cluster.leader.post([transaction([Self.write, "SELECT zeroblob(20000)"])])
            #expect(outcomes(reply) == "ok ok OUTCOME_UNKNOWN ok -")
            #expect(await cluster.count() == "1")
        }
    }
}
#endif
