@testable import RaftHrana

/// The JSON that a client posts to the gateway `hrana`.
struct HranaRequests: FuzzTarget {
    /// The comparisons of strings are not instrumented, so the samples have every key and every type.
    func samples() -> [[UInt8]] {
        let operations = [
            #"{"type":"execute","stmt":{"sql":"BEGIN","want_rows":false}},{"type":"get_autocommit"},{"type":"close"}"#,
            #"{"type":"store_sql","sql_id":1,"sql":"SELECT ?"},{"type":"close_sql","sql_id":1}"#,
            #"{"type":"describe","sql_id":1},{"type":"sequence","sql_id":1,"other":[{"a":null},true]}"#,
            #"{"type":"sequence","sql":"SAVEPOINT a; /* ; */ INSERT INTO [t] VALUES (';'); RELEASE a; -- ;\nCOMMIT"}"#,
            #"{"type":"sequence","sql":"CREATE TRIGGER g AFTER INSERT ON t BEGIN SELECT 1; END; ROLLBACK TO a"}"#,
            """
            {"type":"execute","stmt":{"sql_id":1,"args":[{"type":"null"},{"type":"integer","value":"-7"},\
            {"type":"float","value":1.5e+3},{"type":"blob","base64":"AP8="}],\
            "named_args":[{"name":":x","value":{"type":"text","value":"é\\ud83d\\ude00"}}]}}
            """,
            """
            {"type":"batch","batch":{"steps":[{"stmt":{"sql":"WITH a AS (SELECT 1) DELETE FROM t"},"condition":\
            {"type":"and","conds":[{"type":"ok","step":0},{"type":"not","cond":{"type":"is_autocommit"}},\
            {"type":"or","conds":[{"type":"error","step":1}]}]}}]}}
            """,
        ]
        let cursor = #"{"baton":"\#(Baton(key: 1).text)","batch":{"steps":[{"stmt":{"sql":"COMMIT"}}]}}"#
        return (operations.map { #"{"requests":[\#($0)]}"# } + [cursor]).map { Array($0.utf8) }
    }

    func decode(_ input: [UInt8]) {
        for endpoint in [Endpoint.pipeline, .cursor] {
            let request = Request(input, to: endpoint)
            _ = (request.needsLeader, request.mayCommit, request.mayRepeatCommit)
            if let baton = request.baton { precondition(Baton(baton.text) == baton) }
        }
    }
}
