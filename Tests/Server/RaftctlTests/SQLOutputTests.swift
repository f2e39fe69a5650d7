#if SQLite
import RaftClient
import RaftSQLite
import Testing

@testable import raftctl

@Suite("The output of raftctl sql")
struct SQLOutputTests {
    /// Returns what is written, with a `|` for each fetch of a page if `marksFetches` is set.
    private func text(
        of results: [SQLResult], as format: OutputFormat, pages: [[[SQLValue]]] = [], marksFetches: Bool = false
    ) async throws -> String {
        var text = ""
        var output = SQLOutput(format: format)
        output.write = { text += String(decoding: $0, as: UTF8.self) }
        output.fetch = { page in
            if marksFetches { text += "|" }
            return pages[page]
        }
        try await output.show(results, index: 7)
        return text
    }

    @Test("JSON is what the encoder writes for the whole results")
    func json() async throws {
        let texts = (0..<0xA1).map { SQLValue.text("a\(Character(Unicode.Scalar(UInt8($0))))") }
        let reals = [0, -0.0, 2, 0.1, -1e15, 1e16, 1e-7, 1.5e300, .infinity, -.infinity].map(SQLValue.real)
        let others: [SQLValue] = [.null, .integer(.min), "\u{2028}\u{202E}😀", "", .blob([]), .blob([0, 0xAF])]
        let rows = (texts + reals + others).map { [$0, 1] }
        let results = [SQLResult(columns: ["a\"", "b"], rows: rows), SQLResult(changes: 2, lastRowID: -3)]
        let expected = try JSON.text(["index": 7, "results": results] as JSON) + "\n"
        #expect(try await text(of: results, as: .json) == expected)

        var paged = results
        paged[0].rows = []
        paged[0].pages = 0..<2
        #expect(try await text(of: paged, as: .json, pages: [Array(rows[..<5]), Array(rows[5...])]) == expected)
    }

    @Test("Tables align by characters, escape line ends, and have an empty line between them")
    func tables() async throws {
        let results = [
            SQLResult(columns: ["a", "b"], rows: [["e\u{301}ä", .null], ["x\ny", .blob([1])], ["", ""]]),
            SQLResult(changes: 1), SQLResult(columns: ["c"]),
        ]
        #expect(try await text(of: results, as: .text) == "a     b\ne\u{301}ä    NULL\nx\\ny  x'01'\n      \n\nc\n")
    }

    @Test("Each page is written before the next is fetched, and columns only widen")
    func pages() async throws {
        var result = SQLResult(columns: ["a", "b"], rows: [[1, 1]])
        result.pages = 0..<3
        let pages: [[[SQLValue]]] = [[[22, 2]], [[333, 3]], [[4, 4]]]
        #expect(
            try await text(of: [result], as: .text, pages: pages, marksFetches: true)
                == "|a   b\n1   1\n22  2\n|333  3\n|4    4\n")
        #expect(
            try await text(of: [result], as: .json, pages: pages, marksFetches: true)
                .hasSuffix("[[1,1]|,[22,2]|,[333,3]|,[4,4]]}]}\n"))
    }
}
#endif
