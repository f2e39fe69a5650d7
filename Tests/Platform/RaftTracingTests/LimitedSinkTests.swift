import Testing

@testable import RaftTracing

@Suite("The limited sink")
struct LimitedSinkTests {
    private static func event(_ kind: EventKind, second: UInt64) -> TraceEvent {
        TraceEvent(level: kind.level, kind: kind, message: "", time: second * 1_000_000_000 + 5)
    }

    @Test("Each level has its own limit per second, and dropped events are counted and reported")
    func limits() {
        let inner = MemorySink()
        let sink = LimitedSink(inner, limit: 10)
        for _ in 0..<1000 { sink.record(Self.event(.requestCompleted, second: 7)) }
        sink.record(Self.event(.nodeStarted, second: 7))
        #expect(inner.events(of: .requestCompleted).count == 10 && inner.events(of: .nodeStarted).count == 1)
        #expect(sink.droppedRecords == 990 && inner.events(of: .recordsDropped).isEmpty)

        sink.record(Self.event(.requestCompleted, second: 8))
        #expect(inner.events(of: .requestCompleted).count == 11)
        #expect(inner.events(of: .recordsDropped).map(\.fields) == [[.count(990)]])

        for _ in 0..<20 { sink.record(Self.event(.requestCompleted, second: 8)) }
        sink.flush()
        sink.flush()
        #expect(inner.events(of: .recordsDropped).map(\.fields) == [[.count(990)], [.count(11)]])
    }
}
