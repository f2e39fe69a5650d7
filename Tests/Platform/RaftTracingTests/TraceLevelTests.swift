import RaftTracing
import Testing

@Suite("Trace levels")
struct TraceLevelTests {
    @Test("Levels are ordered from trace to critical")
    func order() {
        #expect(TraceLevel.allCases == [.trace, .debug, .info, .notice, .warning, .error, .critical])
        #expect(TraceLevel.allCases == TraceLevel.allCases.sorted())
    }

    @Test("A level can be created from its name in any case", arguments: TraceLevel.allCases)
    func ownName(level: TraceLevel) {
        #expect(TraceLevel(level.name) == level)
        #expect(TraceLevel(level.name.uppercased()) == level)
        #expect("\(level)" == level.name)
    }

    @Test(
        "A level can be created from a common short name",
        arguments: [("warn", TraceLevel.warning), ("Err", .error), ("CRIT", .critical)])
    func shortForms(text: String, level: TraceLevel) {
        #expect(TraceLevel(text) == level)
    }

    @Test("Other text is not a level", arguments: ["", "information", " info", "6", "trace\n"])
    func unknown(text: String) {
        #expect(TraceLevel(text) == nil)
    }

    @Test("Each level has a syslog priority")
    func priorities() {
        #expect(TraceLevel.allCases.map(\.syslogPriority) == [7, 7, 6, 5, 4, 3, 2])
    }
}
