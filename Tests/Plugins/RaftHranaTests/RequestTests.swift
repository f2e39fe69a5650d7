#if SQLite
import Foundation
import RaftSQLite
import RaftTesting
import Testing

@testable import RaftHrana

@Suite("Decoding the requests of Hrana")
struct RequestTests {
    private func decode(_ body: String) throws(HranaError) -> [Request.Operation] {
        try Request(Array(body.utf8), to: .pipeline).operations.get()
    }

    private func value(_ json: String) throws -> SQLValue? {
        guard case .execute(let statement)? = try decode(pipeline([execute("", #","args":[\#(json)]"#)])).first
        else { return nil }
        return statement.parameters.first
    }

    @Test(
        "Values are decoded exactly, with their keys in any order",
        arguments: [
            (#"{"type":"null"}"#, SQLValue.null),
            (#"{"value":"-9223372036854775808","type":"integer"}"#, .integer(.min)),
            (#"{"type":"float","value":-1.5E+3}"#, .real(-1500)),
            (#"{ "type" : "float" , "value" : 2 , "other" : [ { "a" : null } , true , "" ] }"#, .real(2)),
            (#"{"type":"text","value":"a\"\\\/\b\f\n\r\t\u0000\u00e9é"}"#, .text("a\"\\/\u{8}\u{C}\n\r\t\0éé")),
            (#"{"type":"text","value":"\ud83d\ude00\ud83d\u0041\ude00\ud83d"}"#, .text("😀\u{FFFD}A\u{FFFD}\u{FFFD}")),
            (#"{"type":"blob","base64":"AP8="}"#, .blob([0, 255])),
            (#"{"type":"blob","base64":"AP8"}"#, .blob([0, 255])),
            (#"{"type":"blob","base64":""}"#, .blob([])),
        ])
    func values(json: String, expected: SQLValue) throws { #expect(try value(json) == expected) }

    @Test(
        "A wrong value is rejected",
        arguments: [
            #"{"type":"integer","value":"9223372036854775808"}"#, #"{"type":"integer","value":1.5}"#,
            #"{"type":"float","value":null}"#, #"{"type":"float","value":01}"#, #"{"type":"float","value":1.}"#,
            #"{"type":"float","value":NaN}"#, #"{"type":"text"}"#, #"{"type":"text","value":"\x"}"#,
            #"{"type":"text","value":"\u12"}"#, "{\"type\":\"text\",\"value\":\"\n\"}", #"{"type":"date"}"#,
            #"{"type":"blob","base64":"A"}"#, #"{"type":"blob","base64":"A=A="}"#, "null", "1", "{}",
        ])
    func wrongValues(json: String) {
        #expect(#expect(throws: HranaError.self) { try value(json) }?.code == .malformed)
    }

    @Test(
        "A malformed body is rejected with its position and the reason",
        arguments: [
            ("", "0: expected '{'"),
            ("{}", "2: the object that ends here lacks 'requests'"),
            (#"{"requests":[]}x"#, "15: expected the end of the body"),
            (#"{"requests":[],}"#, "15: expected a string"),
            (#"{"requests":[{"type":"x"}]}"#, "25: 'x' is not a type of request"),
            (#"{"requests":[{"sql_id":2147483648}]}"#, "33: expected an integer of 32 bits"),
            (#"{"requests":[{"type":"describe"}]}"#, "32: the object that ends here needs either 'sql' or 'sql_id'"),
        ])
    func malformed(body: String, problem: String) {
        #expect(throws: HranaError(.malformed, "the request is malformed at byte \(problem)")) { try decode(body) }
    }

    @Test("Deep nesting, too many steps and invalid UTF-8 are rejected")
    func bounds() throws {
        let conditions = String(repeating: #"{"type":"not","cond":"#, count: 10_000)
        for body in [
            #"{"x":"# + String(repeating: "[", count: 100_000), pipeline(["{\(batch([step("", if: conditions)]))}"]),
        ] {
            #expect(#expect(throws: HranaError.self) { try decode(body) }?.message.hasSuffix("levels deep") == true)
        }
        let many = pipeline(Array(repeating: closeStream, count: Request.maximumOperations + 1))
        #expect(#expect(throws: HranaError.self) { try decode(many) }?.code == .requestTooLarge)
        let bytes = Array(#"{"requests":[],""#.utf8) + [0xC3] + Array(#"":1}"#.utf8)
        #expect(throws: HranaError.self) { try Request(bytes, to: .pipeline).operations.get() }
    }

    @Test("No change of a request makes the decoder trap, or accept what is not JSON")
    func mutations() {
        let arguments =
            #","args":[{"type":"float","value":-1.5e3},{"type":"blob","base64":"AP8="}],"want_rows":false,"#
            + #""named_args":[{"name":"a","value":{"type":"text","value":"\u00e9\n"}}]"#
        let condition = #"{"type":"or","conds":[{"type":"not","cond":{"type":"ok","step":0}}]}"#
        let operations = [execute("BEGIN", arguments), #"{"type":"batch",\#(batch([step("", if: condition)]))}"#]
        let valid = Array(pipeline(operations, baton: "state.true.false.false.5.1").utf8)
        for length in valid.indices {
            #expect(throws: HranaError.self) { try Request(Array(valid[..<length]), to: .pipeline).operations.get() }
        }
        var random = SeededRandom(seed: 73)
        for _ in 0..<2000 {
            var bytes = valid
            for _ in 0...random.index(below: 2) {
                let byte =
                    random.chance(800) ? valid[random.index(below: valid.count)] : UInt8(random.index(below: 256))
                let start = random.index(below: bytes.count)
                bytes.replaceSubrange(start..<start + random.index(below: 2), with: random.chance(700) ? [byte] : [])
            }
            let request = Request(bytes, to: .pipeline)
            _ = request.needsLeader
            guard case .success = request.operations else { continue }
            let isJSON = (try? JSONDecoder().decode([String: Skipped].self, from: Data(bytes))) != nil
            #expect(isJSON, "\(String(decoding: bytes, as: UTF8.self))")
        }
    }

    private struct Skipped: Decodable {
        init(from decoder: any Decoder) {}
    }

    @Test("Base64 is Foundation's, without the padding", arguments: 0...4)
    func base64(length: Int) {
        let bytes = (0..<length + 252).map { UInt8($0) }
        let expected = Data(bytes).base64EncodedString()
        var text: [UInt8] = []
        Base64.encode(bytes, into: &text)
        #expect(text == Array(expected.prefix { $0 != "=" }.utf8))
        #expect(Base64.decode(expected) == bytes)
    }

    @Test("A baton survives its encoding")
    func batons() {
        var state = Baton().state
        state.lastRowID = .min
        state.changes = 3
        state.foreignKeys = false
        state.hasLostTransaction = true
        for baton in [Baton(key: .max), Baton(key: 0, state: state), Baton(state: state)] {
            #expect(Baton(baton.text) == baton)
        }
        for text in ["", ".", "state.true", "x.true.true.true.1.2", "state.true.true.true.1.2.3"] {
            #expect(Baton(text) == nil)
        }
    }
}
#endif
