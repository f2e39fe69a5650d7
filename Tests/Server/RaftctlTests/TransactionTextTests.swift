import RaftKeyValue
import Testing

@testable import raftctl

@Suite("raftctl txn reads a transaction from words")
struct TransactionTextTests {
    private func parse(_ text: String) throws(Failure) -> KeyValueTransaction {
        try TransactionText(text: text).transaction()
    }

    @Test("Each condition and each operation has its meaning")
    func meaning() throws {
        let a = Array("a".utf8)
        let b = Array("b".utf8)
        let text = """
            if exists a and missing b and value a != b and version a > 1  # a comment
            and created a < 2 and modified a = 3 and lease a = 1f and lease b = none
            then put a b lease 1f put b a get a delete b
            else get-prefix "" delete-prefix a
            """
        let comparisons: [([UInt8], KeyValueComparison.Relation, KeyValueComparison.Target)] = [
            (a, .greater, .version(0)), (b, .equal, .version(0)), (a, .notEqual, .value(b)), (a, .greater, .version(1)),
            (a, .less, .createRevision(2)), (a, .equal, .modRevision(3)), (a, .equal, .lease(31)),
            (b, .equal, .lease(nil)),
        ]
        let expected = KeyValueTransaction(
            if: comparisons.map { KeyValueComparison(.key($0), $1, to: $2) },
            then: [.put(key: a, value: b, lease: 31), .put(key: b, value: a), .get(key: a), .delete(key: b)],
            else: [.range(RangeRequest(.all)), .delete(DeleteRequest(.prefix(a)))])
        #expect(try parse(text) == expected)
    }

    @Test("A key or a value may be a keyword, or any bytes in quotes")
    func words() throws {
        #expect(try parse("put else then").success == [.put(key: Array("else".utf8), value: Array("then".utf8))])
        #expect(
            try parse(#"put "\xfF\\\" #" "\t\n\r""#).success == [.put(key: [255, 92, 34, 32, 35], value: [9, 10, 13])])
        let arguments = try TransactionText(arguments: ["put", "# \"", ""]).transaction()
        #expect(arguments.success == [.put(key: [35, 32, 34], value: [])])
    }

    @Test(
        "An error names its place, and what was expected",
        arguments: [
            ("# nothing", "the transaction is empty"),
            ("put a", "line 1: expected a value after 'a', but the text ends"),
            ("get a\n\nput b c d", "line 3: expected an operation"), ("get a else get b", "but found 'else'"),
            ("if exists a put a 1", "expected 'and' or 'then', but found 'put'"), ("if a = 1", "expected a condition"),
            ("if value a == 1 then", "expected =, !=, < or >"), ("if version a = x then", "expected a number"),
            ("put a b lease 0", "expected a lease"), (#"delete-prefix """#, "expected a prefix that is not empty"),
            (#"get "a"#, "a quote is not closed"), (#"get "a\"#, "unknown escape"), (#"get "\x4""#, "unknown escape"),
            (#"get "a"b"#, "goes on after its closing quote"),
        ])
    func errors(text: String, message: String) {
        let failure = #expect(throws: Failure.self) { try parse(text) }
        #expect(failure?.status == .usage && failure?.message.contains(message) == true)
    }
}
