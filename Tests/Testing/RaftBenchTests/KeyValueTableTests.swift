import TestHelpers
import Testing

@testable import raft_bench

@Suite("raft-bench measures the key-value store")
struct KeyValueTableTests {
    @Test(
        "Each row runs with real processes and a tiny store, and gives a number", .slow,
        arguments: KeyValueTable.Row.allCases.filter { $0 != .puts })
    func tiny(row: KeyValueTable.Row) async throws {
        let results = try await KeyValueTable(keys: 100, duration: 0.05).measure(row)
        #expect(results.count == 1 && results[0].value.isFinite)
    }

    @Test("A row says whether it has reached its goal")
    func printing() throws {
        let result = TableRow("a case", 1234.5, unit: "ms", goal: .atMost(50), details: [("other_mb", -0.126)])
        #expect(result.text == "| a case | 1,235 ms | at most 50: MISSED | other_mb -0.13 |")
        #expect(
            try result.json(of: "read-all").line()
                == #"{"at_most":50,"details":{"other_mb":-0.126},"row":"read-all","unit":"ms","#
                + #""value":1234.5,"workload":"a case"}"#)
        #expect(
            TableRow("a case", 0.95, unit: "×", goal: .atLeast(0.9), details: []).text.contains("0.9: reached"))
    }
}
