import RaftMembership
import RaftTracing

/// The log lines of work on a whole state, which may take minutes. Only one thread at a time uses it.
final class ProgressLog {
    /// The time between two lines about progress, in nanoseconds.
    static var interval: UInt64 { 2_000_000_000 }

    private let kind: EventKind
    private let index: LogIndex
    private let tracer: RaftTracer
    private let clock: @Sendable () -> UInt64
    private let start: Instant
    private var lastLine: Instant

    /// Logs the beginning of the work on the state at `index`.
    init(
        _ kind: EventKind, _ message: String, at index: LogIndex, tracer: RaftTracer,
        clock: @escaping @Sendable () -> UInt64
    ) {
        self.kind = kind
        self.index = index
        self.tracer = tracer
        self.clock = clock
        start = Instant(nanoseconds: clock())
        lastLine = start
        log(message)
    }

    /// Logs `message`, unless the last line is recent.
    func update(_ message: @autoclosure () -> String) {
        let now = Instant(nanoseconds: clock())
        guard now - lastLine >= Self.interval else { return }
        lastLine = now
        log(message())
    }

    /// Logs the share of `total` bytes that is done, unless the last line is recent.
    func update(_ activity: @autoclosure () -> String, remaining: UInt64, of total: UInt64) {
        update("\(activity()): \((total - remaining) * 100 / max(total, 1)) %")
    }

    /// Logs the end of the work, with its duration.
    func finish(_ message: String) { log("\(message) in \((Instant(nanoseconds: clock()) - start) / 1_000_000) ms") }

    private func log(_ message: String) { tracer.info(kind, message, fields: [.index(index.rawValue)]) }
}
