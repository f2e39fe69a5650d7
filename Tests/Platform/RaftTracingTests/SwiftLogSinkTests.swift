import Logging
import RaftTracing
import Synchronization
import Testing

@Suite("The swift-log sink")
struct SwiftLogSinkTests {
    @Test("The logger receives the level, message, fields and source location")
    func passesOn() {
        let log = CapturedLog()
        var logger = Logger(label: "test") { _ in CapturingHandler(log: log) }
        logger.logLevel = .trace
        let tracer = RaftTracer(sink: SwiftLogSink(logger), level: .trace, fields: [.node(1)])
        for level in TraceLevel.allCases { tracer.event(.sample(level), "node 1 leads", fields: [.term(3)]) }
        let lines = log.lines.withLock { $0 }
        #expect(
            lines
                == TraceLevel.allCases.map {
                    "\($0) node 1 leads raft.event=sample.level.\($0) raft.node=1 raft.term=3 "
                        + "RaftTracingTests passesOn()"
                })
    }

    @Test("A peer's text cannot forge a line, in the message or in a field (N9)")
    func forgery() {
        let log = CapturedLog()
        let sink = SwiftLogSink(Logger(label: "test") { _ in CapturingHandler(log: log) })
        let text = "x\nFORGED\u{1B}"
        sink.record(TraceEvent(level: .info, kind: .leaderLost, message: text, fields: [.reason(text)], time: 0))
        let expected = #"info x\nFORGED\u{1b} raft.event=raft.leader.lost raft.reason=x\nFORGED\u{1b} "#
        #expect(log.lines.withLock { $0 }.map { $0.hasPrefix(expected) } == [true])
    }
}

private final class CapturedLog: Sendable {
    let lines = Mutex<[String]>([])
}

private struct CapturingHandler: LogHandler {
    let log: CapturedLog
    var logLevel = Logger.Level.trace
    var metadata: Logger.Metadata = [:]

    init(log: CapturedLog) {
        self.log = log
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let fields = (event.metadata ?? [:]).map { "\($0.key)=\($0.value)" }.sorted().joined(separator: " ")
        log.lines.withLock { $0.append("\(event.level) \(event.message) \(fields) \(event.source) \(event.function)") }
    }
}
