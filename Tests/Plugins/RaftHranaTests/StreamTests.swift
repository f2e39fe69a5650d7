#if SQLite
import RaftCore
import RaftSQLite
import Synchronization
import TestHelpers
import Testing

@testable import RaftHrana

@Suite("The streams of Hrana", .timeLimit(.minutes(2)))
struct StreamTests {
    @Test("A pipeline has the wire format, and returns values as they were sent")
    func wireFormat() async throws {
        try await Cluster.run { cluster in
            let values =
                #"[{"type":"null"},{"type":"integer","value":"-7"},{"type":"float","value":1e+100},"#
                + #"{"type":"text","value":"é\"\\\n\u0001\u001f"},{"type":"blob","base64":"AP8"}]"#
            let reply = await cluster.follower.post([
                insert, execute("SELECT a FROM t"), execute("SELECT ?, ?, ?, ?, ?", #","args":\#(values)"#),
                execute("SELECT :x", #","named_args":[{"name":":x","value":{"type":"null"}}]"#),
                execute("SELECT 1", #","want_rows":false"#), #"{"type":"get_autocommit"}"#, closeStream,
            ])
            let start = #"{"type":"ok","response":{"type":"execute","result":{"cols":"#
            let end = #","last_insert_rowid":"1","rows_read":0,"rows_written":0,"query_duration_ms":0}}},"#
            #expect(
                reply.text.hasPrefix(
                    #"{"baton":null,"base_url":null,"results":[\#(start)[],"rows":[],"affected_row_count":1\#(end)"#
                        + #"\#(start)[{"name":"a","decltype":"INTEGER"}],"rows":[[{"type":"integer","value":"1"}]],"#))
            #expect(reply.text.contains(#""rows":[\#(values)]"#))
            #expect(reply.text.contains(#""rows":[[{"type":"null"}]]"#))
            #expect(reply.text.contains(#"[{"name":"1","decltype":null}],"rows":[],"#))
            #expect(reply.value(at: "results.5.response.is_autocommit") == true)
            #expect(cluster.link.requests.load(ordering: .relaxed) == 0)
        }
    }

    @Test("Infinity is a number that overflows, in both directions")
    func infinity() async throws {
        try await Cluster.run { cluster in
            let values = #"[{"type":"float","value":9e999},{"type":"float","value":-9e999}]"#
            let reply = await cluster.follower.post([execute("SELECT ?, ?", #","args":\#(values)"#), closeStream])
            #expect(reply.text.contains(#""rows":[\#(values)]"#))
        }
    }

    @Test("Each error has its code, and later requests still run")
    func errorCodes() async throws {
        try await Cluster.run { cluster in
            let cases: [(String, String?)] = [
                (insert, nil), (execute("INSERT INTO t VALUES (1, 1)"), "SQLITE_CONSTRAINT"),
                (execute("INSERT INTO t VALUES ('x', 1)"), "SQLITE_MISMATCH"), (execute("SELEC"), "SQLITE_ERROR"),
                (execute("ATTACH 'x' AS y"), "SQLITE_AUTH"), (execute("SELECT zeroblob(1e8)"), "SQLITE_TOOBIG"),
                (execute(" "), "SQL_NO_STATEMENT"), (execute("SELECT 1; SELECT 2"), "SQL_MANY_STATEMENTS"),
                (execute("SELECT ?"), "ARGS_INVALID"), (#"{"type":"sequence","sql_id":1}"#, "SQL_ID_INVALID"),
                (closeStream, nil), (insert, "STREAM_CLOSED"),
            ]
            let reply = await cluster.leader.post(cases.map(\.0))
            #expect(reply.codes == cases.map(\.1))
            #expect(reply.value(at: "results.1.error.message") == "UNIQUE constraint failed: t.a")
        }
    }

    @Test("The role read cannot write, neither directly nor through the relay")
    func roles() async throws {
        try await Cluster.run { cluster in
            #expect(await cluster.follower.post([insert], as: .read).codes == ["SQLITE_AUTH"])
            let reply = await cluster.follower.post([execute("BEGIN"), insert, execute("COMMIT")], as: .read)
            #expect(reply.codes == [nil, "SQLITE_AUTH", nil])
            #expect(await cluster.count() == "0")
        }
    }

    @Test("A lower role cannot commit with the baton of a higher one, and ends its stream")
    func batonOfHigherRole() async throws {
        try await Cluster.run { cluster in
            let first = await cluster.follower.post([execute("BEGIN")], as: .read).baton
            let second = await cluster.follower.post([insert], baton: first, as: .write)
            #expect(second.codes == [nil])
            #expect(await cluster.follower.post([execute("COMMIT")], baton: second.baton, as: .read).status == 403)
            #expect(cluster.leader.router.heldStreams == 0)
            #expect(await cluster.count() == "0")
        }
    }

    @Test("Without a leader, only a gateway for stale reads answers", arguments: [ReadGuarantee.stale, .lease])
    func reads(guarantee: ReadGuarantee) async throws {
        try await Cluster.run { cluster in
            let gateway = try HranaGateway(cluster.nodes[1], relay: Cluster.noRelay, reads: guarantee)
            await cluster.nodes[0].shutdown()
            #expect(
                await gateway.post([execute("SELECT * FROM t")]).codes == [guarantee == .stale ? nil : "SQLITE_BUSY"])
        }
    }

    @Test("A script with too many statements runs none of them")
    func longScript() async throws {
        try await Cluster.run { cluster in
            let script = "INSERT INTO t (b) VALUES (1);" + String(repeating: "1;", count: Request.maximumOperations)
            let first = await cluster.leader.post([store(script, as: 1), #"{"type":"sequence","sql_id":1}"#])
            #expect(first.codes == [nil, "SQLITE_TOOBIG"])
            #expect(await cluster.count() == "0")
        }
    }

    @Test("Each request may use a bounded amount of stored SQL")
    func expansion() async throws {
        var limits = Limits()
        limits.expandedBytes = 16
        try await Cluster.run(limits: limits) { cluster in
            let use = #"{"type":"execute","stmt":{"sql_id":1}}"#
            let first = await cluster.leader.post([store("SELECT 1", as: 1), use, use, use])
            #expect(first.codes == [nil, nil, nil, "SQLITE_TOOBIG"])
            #expect(await cluster.leader.post([use], baton: first.baton).codes == [nil])
        }
    }

    @Test("Conditions choose the steps of a batch, in a pipeline and in a cursor")
    func conditions() async throws {
        try await Cluster.run { cluster in
            let steps = batch([
                step("BEGIN"), step("INSERT INTO t (b) VALUES (1)", if: #"{"type":"ok","step":0}"#), step("SELEC"),
                step("COMMIT", if: #"{"type":"and","conds":[{"type":"ok","step":1},{"type":"ok","step":2}]}"#),
                step("SELECT 4", if: #"{"type":"or","conds":[{"type":"error","step":3},{"type":"ok","step":-1}]}"#),
                step("ROLLBACK", if: #"{"type":"not","cond":{"type":"is_autocommit"}}"#),
                step("SELECT 6", if: #"{"type":"error","step":2}"#),
            ])
            let reply = await cluster.follower.post([#"{"type":"batch",\#(steps)}"#])
            func present(in list: String) -> [Int] {
                let values: [Any] = reply.value(at: "results.0.response.result.\(list)") ?? []
                #expect(values.count == 7)
                return values.indices.filter { values[$0] is [String: Any] }
            }
            #expect(present(in: "step_results") == [0, 1, 5, 6])
            #expect(present(in: "step_errors") == [2])

            let cursor = await cluster.follower.post(body: "{\(steps)}", to: .cursor)
            let lines = cursor.text.split(separator: "\n").map { Reply(status: 200, text: String($0)) }
            let empty = ["step_begin", "step_end"]
            let types: [String?] = lines.dropFirst().map { $0.value(at: "type") }
            let expected: [[String]] = [empty, empty, ["step_error"], empty, ["step_begin", "row", "step_end"]]
            #expect(types == expected.joined().map(Optional.some))
            #expect(lines.compactMap { $0.value(at: "step") } == [0, 1, 2, 5, 6])
            #expect(lines.first?.baton?.hasPrefix("state.") == true)
            #expect(await cluster.count() == "0")
        }
    }

    @Test("A sequence stops at its first error, and describe runs nothing")
    func sequenceAndDescribe() async throws {
        try await Cluster.run { cluster in
            let reply = await cluster.follower.post([
                #"{"type":"sequence","sql":"INSERT INTO t VALUES (1, ';'); SELEC; INSERT INTO t VALUES (2, 2)"}"#,
                #"{"type":"describe","sql":"INSERT INTO t VALUES (?, :b) RETURNING b + 1 AS c"}"#,
            ])
            #expect(reply.codes == ["SQLITE_ERROR", nil])
            #expect(
                reply.text.hasSuffix(
                    #""result":{"params":[{"name":null},{"name":":b"}],"cols":[{"name":"c","decltype":null}],"#
                        + #""is_explain":false,"is_readonly":false}}}]}"#))
            #expect(await cluster.count() == "1")
        }
    }

    @Test("A sequence loads a dump with statistics and counters, and changes no text")
    func dump() async throws {
        let dump = [
            "PRAGMA foreign_keys=OFF;", "BEGIN TRANSACTION;", "CREATE TABLE child (p REFERENCES parent, text);",
            "INSERT INTO child VALUES(1,'a", "b');", "CREATE TABLE parent (id INTEGER PRIMARY KEY AUTOINCREMENT);",
            "INSERT INTO parent VALUES(1);", "ANALYZE sqlite_schema;",
            "INSERT INTO sqlite_stat1 VALUES('child',NULL,'1');",
            "PRAGMA writable_schema=ON;", "CREATE TABLE IF NOT EXISTS sqlite_sequence(name,seq);",
            "DELETE FROM sqlite_sequence;", "INSERT INTO sqlite_sequence VALUES('parent',7);",
            "PRAGMA writable_schema=OFF;", "COMMIT;", "INSERT INTO parent DEFAULT VALUES",
        ].joined(separator: #"\r\n"#)
        try await Cluster.run { cluster in
            let reply = await cluster.follower.post([
                #"{"type":"sequence","sql":"\#(dump)"}"#,
                execute("SELECT hex(text) || ' ' || (SELECT max(id) FROM parent) FROM child"),
            ])
            #expect(reply.codes == [nil, nil])
            #expect(reply.value(at: "results.1.response.result.rows.0.0.value") == "610D0A62 8")
        }
    }

    @Test("A transaction in a sequence sets the counters, and stays open at its first error, as in SQLite")
    func transactionInSequence() async throws {
        func sequence(_ body: String) -> String { #"{"type":"sequence","sql":"BEGIN; \#(body); COMMIT"}"# }
        try await Cluster.run { cluster in
            let reply = await cluster.leader.post([
                sequence("INSERT INTO t VALUES (1, 0); INSERT INTO t VALUES (2, 0), (5, 0)"),
                execute("SELECT changes() || ' ' || last_insert_rowid()"),
                sequence("INSERT INTO t VALUES (6, 0); INSERT INTO t VALUES (1, 0); INSERT INTO t VALUES (7, 0)"),
                execute("COMMIT"),
            ])
            #expect(reply.codes.map { $0 == nil } == [true, true, false, true])
            #expect(reply.value(at: "results.1.response.result.rows.0.0.value") == "2 5")
            #expect(await cluster.count() == "4")
            let denied = await cluster.leader.post([sequence("DELETE FROM t")], as: .read)
            #expect(denied.codes == ["SQLITE_AUTH"])
            #expect(await cluster.count() == "4")
        }
    }

    @Test("A stateless baton carries the row id and foreign_keys to any member, any number of times")
    func statelessBaton() async throws {
        try await Cluster.run { cluster in
            let baton = await cluster.leader.post([execute("PRAGMA foreign_keys = OFF"), insert]).baton
            #expect(cluster.leader.router.heldStreams == 0)
            for gateway in [cluster.follower, cluster.leader] {
                let reply = await gateway.post(
                    [execute("SELECT last_insert_rowid()"), execute("PRAGMA foreign_keys")], baton: baton)
                #expect(
                    (0...1).map { reply.value(at: "results.\($0).response.result.rows.0.0.value") } == [
                        "1", "0",
                    ])
            }
        }
    }

    @Test("A transaction continues through any member, and each of its batons is valid once")
    func transaction() async throws {
        try await Cluster.run { cluster in
            let first = await cluster.follower.post([execute("BEGIN"), insert]).baton
            let second = await cluster.leader.post([insert], baton: first).baton
            #expect(await cluster.follower.post([insert], baton: first).codes == ["TRANSACTION_TIMEOUT"])
            #expect(await cluster.follower.post([insert], baton: "forged").value(at: "code") == "STREAM_EXPIRED")
            #expect(await cluster.count() == "0")
            let last = await cluster.follower.post([execute("COMMIT")], baton: second)
            #expect(last.codes == [nil] && last.baton?.hasPrefix("state.") == true)
            #expect(await cluster.count() == "2")
            #expect(cluster.leader.router.heldStreams == 0)
        }
    }

    @Test("A malformed body ends its stream, and releases the write lock")
    func malformedBody() async throws {
        try await Cluster.run { cluster in
            let baton = await cluster.follower.post([execute("BEGIN"), insert]).baton
            #expect(await cluster.follower.post([execute("COMMIT"), "{}"], baton: baton).status == 400)
            #expect(cluster.leader.router.heldStreams == 0)
            #expect(await cluster.leader.post([insert]).codes == [nil])
            #expect(await cluster.count() == "1")
        }
    }

    @Test("The request of a client that has gone leaves no stream", arguments: [false, true])
    func cancellation(isRelayed: Bool) async throws {
        try await Cluster.run { cluster in
            let baton = await cluster.leader.post([execute("BEGIN"), insert]).baton
            await Task {
                withUnsafeCurrentTask { $0?.cancel() }
                _ = await (isRelayed ? cluster.follower : cluster.leader).post([insert], baton: baton)
            }.value
            #expect(cluster.leader.router.heldStreams == 0)
            #expect(await cluster.count() == "0")
        }
    }

    @Test("A cancelled task submits no write, also after the last check of its stream (N3)")
    func cancelledWrite() async throws {
        try await Cluster.run { cluster in
            await Task {
                withUnsafeCurrentTask { $0?.cancel() }
                _ = try? await ReplicatedConnection(to: cluster.nodes[0]).execute("INSERT INTO t (b) VALUES (1)")
            }.value
            #expect(await cluster.count() == "0")
        }
    }

    /// The ways in which a stream loses its transaction.
    enum Loss: CaseIterable { case unknownBaton, rejectedRelay, lostReply }

    @Test(
        "A lost transaction stays open until ROLLBACK or COMMIT, and none of its statements commits alone",
        arguments: Loss.allCases, ["ROLLBACK", "COMMIT"])
    func lostTransaction(loss: Loss, end: String) async throws {
        var limits = Limits()
        limits.leaderTimeout = .zero
        try await Cluster.run(limits: limits) { cluster in
            let baton = await cluster.follower.post([execute("PRAGMA foreign_keys = OFF"), execute("BEGIN")]).baton
            switch loss {
            case .unknownBaton: _ = await cluster.leader.post([closeStream], baton: baton)
            case .rejectedRelay: cluster.link.failure.withLock { $0 = RaftError(.unreachable, "", outcome: .rejected) }
            case .lostReply: cluster.link.failure.withLock { $0 = RaftError(.connectionLost, "", outcome: .unknown) }
            }
            let first = await cluster.follower.post([execute("SELECT 1"), getAutocommit], baton: baton)
            #expect(first.codes == [loss == .unknownBaton ? "TRANSACTION_TIMEOUT" : "SQLITE_BUSY", nil])
            #expect(first.value(at: "results.1.response.is_autocommit") == false)

            let rest = [insert, getAutocommit, execute(end), getAutocommit, execute("PRAGMA foreign_keys")]
            let second = await cluster.follower.post(rest, baton: first.baton)
            #expect(second.codes == ["TRANSACTION_TIMEOUT", nil, end == "COMMIT" ? "OUTCOME_UNKNOWN" : nil, nil, nil])
            #expect([1, 3].map { second.value(at: "results.\($0).response.is_autocommit") } == [false, true])
            #expect(second.value(at: "results.4.response.result.rows.0.0.value") == "0")
            #expect(await cluster.count() == "0")
        }
    }

    @Test(
        "After a lost reply, the outcome is unknown only if the request could commit, and the baton works",
        arguments: [
            (["BEGIN", "INSERT INTO t (b) VALUES (1)", "COMMIT"], "OUTCOME_UNKNOWN", "1"),
            (["INSERT INTO t (b) VALUES (1)", "BEGIN"], "OUTCOME_UNKNOWN", "1"),
            (["BEGIN", "ROLLBACK", "INSERT INTO t (b) VALUES (1)"], "OUTCOME_UNKNOWN", "1"),
            (["BEGIN", "INSERT INTO t (b) VALUES (1)"], "SQLITE_BUSY", "0"),
        ])
    func lostReply(statements: [String], code: String, count: String) async throws {
        try await Cluster.run { cluster in
            cluster.link.failure.withLock { $0 = RaftError(.connectionLost, "reset", outcome: .unknown) }
            let reply = await cluster.follower.post(statements.map { execute($0) } + [getAutocommit])
            #expect(reply.codes == statements.map { _ in code } + [nil])
            #expect(reply.value(at: "results.\(statements.count).response.is_autocommit") == true)
            #expect(await cluster.count() == count)
            #expect(await cluster.follower.post([execute("SELECT 1")], baton: reply.baton).codes == [nil])
        }
    }

    @Test("After a COMMIT whose reply is lost, no transaction is open")
    func lostCommit() async throws {
        try await Cluster.run { cluster in
            let baton = await cluster.follower.post([execute("BEGIN"), insert]).baton
            cluster.link.failure.withLock { $0 = RaftError(.connectionLost, "reset", outcome: .unknown) }
            let reply = await cluster.follower.post([execute("COMMIT"), getAutocommit], baton: baton)
            #expect(reply.codes == ["OUTCOME_UNKNOWN", nil])
            #expect(reply.value(at: "results.1.response.is_autocommit") == true)
        }
    }

    @Test(
        "A repeated request that has committed has an unknown outcome in each statement, also without a leader",
        arguments: [["COMMIT"], ["RELEASE s"], ["UPDATE t SET b = 2", "COMMIT"]],
        [nil, .unreachable, .overloaded, .tooLarge] as [RaftError.Code?])
    func repeatedCommit(statements: [String], relayFailure: RaftError.Code?) async throws {
        var limits = Limits()
        limits.leaderTimeout = .zero
        try await Cluster.run(limits: limits) { cluster in
            let baton = await cluster.follower.post([execute("SAVEPOINT s"), insert]).baton
            let request = statements.map { execute($0) }
            let first = await cluster.follower.post(request, baton: baton)
            #expect(first.codes == [String?](repeating: nil, count: request.count))
            cluster.link.failure.withLock { $0 = relayFailure.map { RaftError($0, "", outcome: .rejected) } }
            let second = await cluster.follower.post(request, baton: baton)
            #expect(second.codes == [String?](repeating: "OUTCOME_UNKNOWN", count: request.count))
            #expect(await cluster.count() == "1")
        }
    }

    @Test(
        "Writes that follow a failed BEGIN or an OR ROLLBACK in their request do not commit alone",
        arguments: [
            ["BEGIN WORK"], ["BEGIN", "INSERT INTO t VALUES (1, 1)", "INSERT OR ROLLBACK INTO t VALUES (1, 1)"],
        ])
    func interruptedRequest(start: [String]) async throws {
        try await Cluster.run { cluster in
            let reply = await cluster.follower.post(start.map { execute($0) } + [insert, execute("COMMIT")])
            #expect(!reply.codes.suffix(3).contains(nil))
            #expect(await cluster.count() == "0")
            #expect(await cluster.follower.post([insert], baton: reply.baton).codes == [nil])
        }
    }

    @Test("Writes that follow a missing stored text in their request do not commit alone, for it may have been BEGIN")
    func missingText() async throws {
        try await Cluster.run { cluster in
            let reply = await cluster.leader.post([#"{"type":"execute","stmt":{"sql_id":1}}"#, insert])
            #expect(reply.codes == ["SQL_ID_INVALID", "SQL_ID_INVALID"])
            #expect(await cluster.count() == "0")
        }
    }

    @Test("Stored SQL is bounded for each stream and in all, and its memory is released")
    func storedSQL() async throws {
        var limits = Limits()
        limits.storedBytesOfStream = 150
        limits.storedBytes = 200
        try await Cluster.run(limits: limits) { cluster in
            let first = await cluster.follower.post([1, 1, 2, 3].map { store("SELECT \($0)", as: $0) })
            #expect(first.codes == [nil, "SQL_ID_INVALID", nil, "SQLITE_TOOBIG"])
            #expect(await cluster.leader.post([store("SELECT 4", as: 4)]).codes == ["SQLITE_BUSY"])
            let use = #"{"type":"execute","stmt":{"sql_id":2}}"#
            let second = await cluster.follower.post(
                [use, #"{"type":"close_sql","sql_id":2}"#, use], baton: first.baton)
            #expect(second.codes == [nil, nil, "SQL_ID_INVALID"])
            #expect(await cluster.leader.post([store("SELECT 4", as: 4)]).codes == [nil])
        }
    }

    @Test("A full table of streams evicts the oldest one that has no transaction")
    func eviction() async throws {
        var limits = Limits()
        limits.streams = 3
        try await Cluster.run(limits: limits) { cluster in
            var batons = [await cluster.leader.post([execute("BEGIN")]).baton]
            for id in 1...3 { batons.append(await cluster.leader.post([store("SELECT 1", as: id)]).baton) }
            var statuses: [Int] = []
            for baton in batons { statuses.append(await cluster.leader.post([closeStream], baton: baton).status) }
            #expect(statuses == [200, 400, 200, 200])
        }
    }

    @Test("An idle stream expires")
    func expiry() async throws {
        var limits = Limits()
        limits.streamTimeout = .milliseconds(50)
        try await Cluster.run(limits: limits) { cluster in
            #expect(await cluster.leader.post([store("SELECT 1", as: 1)]).baton.flatMap { Baton($0) }?.isHeld == true)
            #expect(await eventually { cluster.leader.router.heldStreams == 0 })
        }
    }

    @Test("Rows beyond the limits of a response are an error, which invites no retry after a write", arguments: [0, 1])
    func largeResponse(limit: Int) async throws {
        var limits = Limits()
        limits.exemptBytes = 2000
        if limit == 0 { limits.responseBytes = 2000 } else { limits.bufferedBytes = 0 }
        try await Cluster.run(limits: limits) { cluster in
            let large = "SELECT zeroblob(2000)"
            let reply = await cluster.leader.post([
                execute(large), execute("INSERT INTO t (b) VALUES (1) RETURNING zeroblob(2000)"), execute("SELECT 1"),
                #"{"type":"batch",\#(batch([step(large), step("SELECT 1")]))}"#,
            ])
            let code = limit == 0 ? "SQLITE_TOOBIG" : "SQLITE_BUSY"
            #expect(reply.codes == [code, "OUTCOME_UNKNOWN", nil, nil])
            #expect(reply.value(at: "results.3.response.result.step_errors.0.code") == code)
            let cursor = await cluster.leader.post(body: "{\(batch([step(large)]))}", to: .cursor)
            #expect(cursor.text.split(separator: "\n").dropFirst().map { $0.contains(code) } == [true])
            #expect(cluster.leader.buffers.used == 0)
        }
    }
}
#endif
