#if SQLite
import RaftSQLite
import Testing

@testable import RaftHrana

@Suite("Encoding the responses of Hrana")
struct ResponseWriterTests {
    private static let escaped = String(repeating: "\u{1}", count: 9000)

    @Test(
        "A result that exceeds the limit is rejected before it takes the memory",
        arguments: 0..<4)
    func largeResult(number: Int) {
        let results = [
            SQLResult(columns: ["a"], rows: [[.text(Self.escaped)]]),
            SQLResult(columns: ["a"], rows: [[.blob([UInt8](repeating: 0, count: 50_000))]]),
            SQLResult(columns: ["a"], rows: [[SQLValue](repeating: .null, count: 3000)]),
            SQLResult(columns: [Self.escaped]),
        ]
        let memory = MemoryBudget.Share(of: MemoryBudget(limit: .max))
        var writer = ResponseWriter(for: .pipeline, limit: 10_000, memory: memory)
        #expect(throws: HranaError.self) { try writer.write(results[number]) }
        #expect(writer.finish(baton: nil).body.capacity < 30_000)
    }
}
#endif
