import CoreMetrics
import FoundationEssentials
import Logging
import RaftDaemon
import Tracing

/// The state machine of `CounterDaemon` with a mistake: it crashes when the total becomes too large.
struct Counter: StateMachine, Codable {
    /// The amount that a faulty release does not add.
    private static let ignored = ProcessInfo.processInfo.environment["IGNORED_AMOUNT"].flatMap { Int($0) }

    private(set) var total = 0

    mutating func apply(_ amount: Int, at entry: EntryPosition) throws -> Int {
        total += amount == Self.ignored ? 0 : amount
        withSpan("counter.add") { _ in
            Logger(label: "counter").notice("added \(amount)")
            CoreMetrics.Counter(label: "counter_additions_total").increment()
        }
        return total
    }
}

@main struct FragileDaemon: Daemon {
    static var bootstrapsLogging: Bool { ProcessInfo.processInfo.environment["OWN_BACKENDS"] != nil }

    static let modules: [RaftModule] = {
        if let spans = ProcessInfo.processInfo.environment["OWN_BACKENDS"] {
            // This handler cannot be told from the default one.
            LoggingSystem.bootstrap { StreamLogHandler.standardError(label: $0) }
            if let recorder = try? SpanRecorder(file: spans, oneIn: 1) { InstrumentationSystem.bootstrap(recorder) }
        }
        return [.machine("counter") { _ in Counter() }, Release.current.module]
    }()
}
