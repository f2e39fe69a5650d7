import RaftCore
import RaftKeyValue
import Testing

@Suite("The store reports that it is full")
struct StoreProblemTests {
    @Test("It warns before it refuses puts, and its history does not count")
    func filling() throws {
        var store = try DrivenMachine(KeyValueLimits(sizeBytes: 10_000))
        func severities() -> [RaftProblem.Severity] { store.machine.metrics.compactMap { $0.problem?.severity } }
        for _ in 0..<8 { try store.put(0, size: 1000) }
        #expect(store.machine.status.bytes > 8000 && severities() == [])
        try store.put(1, size: 7500)
        #expect(severities() == [.warning])
        try store.put(2, size: 3000)
        #expect(severities() == [.critical])
        #expect(store.machine.metrics.compactMap(\.gauge).last == .init("size", limit: 10_000, isInMemory: true))
        try store.apply(.setLimits(KeyValueLimits(sizeBytes: 0)))
        #expect(severities() == [])
    }
}
