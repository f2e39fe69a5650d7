internal import RaftPlatform
internal import Synchronization

/// The state that a ``RaftTracer`` shares with all tracers that were derived from it.
final class TracerCore: Sendable {
    let sink: any TraceSink
    let recorder: FlightRecorder?
    let spans: SpanSource?
    /// The clock, or nil for the time of day, which avoids a closure call.
    private let clock: (@Sendable () -> UInt64)?
    /// The scope of each module. Events without a module have a scope with an empty name.
    private let scopes = Mutex<[TracerScope]>([])

    init(
        sink: any TraceSink, recorder: FlightRecorder?, spans: SpanSource?, clock: (@Sendable () -> UInt64)?
    ) {
        self.sink = sink
        self.recorder = recorder
        self.spans = spans
        self.clock = clock
    }

    func now() -> UInt64 { if let clock { clock() } else { WallClock.nanoseconds() } }

    /// Returns the scope of a module, and creates it with `level` if there is none.
    func scope(_ module: String, level: UInt8) -> TracerScope {
        scopes.withLock { scopes in
            if let scope = scopes.first(where: { $0.module == module }) { return scope }
            let scope = TracerScope(module: module, level: level, isRecorded: recorder != nil)
            scopes.append(scope)
            return scope
        }
    }

    var all: [TracerScope] { scopes.withLock { $0 } }
}
