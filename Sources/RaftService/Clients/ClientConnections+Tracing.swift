import NIOCore
import RaftClient
import RaftCore
import RaftTracing

// Requests about the node's trace levels and recording.
extension ClientConnections {
    /// The maximum number of bytes of a recording in one answer.
    private static let recordingBytes = 1 << 16

    /// Changes trace levels, or only returns them.
    /// - Parameters:
    ///   - level: The new level; nil to change nothing.
    ///   - module: The module to change; empty for all modules.
    func setTraceLevel(_ level: TraceLevel?, of module: String) -> ClientResponse.Kind {
        if let level {
            let former = tracer.levels
            if module.isEmpty {
                tracer.setLevel(level)
            } else if !tracer.setLevel(level, of: module) {
                let names = tracer.levels.map(\.module).filter { !$0.isEmpty }.joined(separator: ", ")
                return .error(RaftError(.refused, "unknown module “\(module)”; accepted: \(names)", outcome: .rejected))
            }
            tracer.notice(
                .levelChanged,
                "\(module.isEmpty ? "all modules record" : "module \(module) records") \(level) and above now",
                fields: [.level(level), .module(module)])
            scheduleReturn(to: former)
        }
        return .traceLevels(
            TraceLevels(
                compiledIn: RaftTracer.compiledLevel,
                modules: tracer.levels.map { TraceLevels.Module(name: $0.module, level: $0.level) }))
    }

    /// Limits how long a client can raise a trace level. A forgotten one would flood the log.
    private func scheduleReturn(to levels: [(module: String, level: TraceLevel)]) {
        let levels = formerLevels?.levels ?? levels
        keepLevels()
        let timeout = limits.traceLevelTimeout.timeAmount
        let end: Scheduled<Void> = eventLoop.assumeIsolated().scheduleTask(in: timeout) { [weak self] in
            self?.returnLevels()
        }
        formerLevels = (levels, end)
    }

    /// Keeps the current levels: they will not return to the former ones.
    func keepLevels() {
        formerLevels?.end.cancel()
        formerLevels = nil
    }

    private func returnLevels() {
        let present = Dictionary(uniqueKeysWithValues: tracer.levels.map { ($0.module, $0.level) })
        let former = (formerLevels?.levels ?? []).filter { present[$0.module, default: $0.level] < $0.level }
        formerLevels = nil
        for (module, level) in former {
            tracer.setLevel(level, of: module)
            tracer.notice(
                .levelChanged,
                "\(module.isEmpty ? "the node" : "module \(module)") records \(level) and above again, because the "
                    + "level that a client had set has expired",
                fields: [.level(level), .module(module)])
        }
    }

    func recording(from first: UInt64) -> ClientResponse.Kind {
        guard let recorder = tracer.recorder else {
            return .error(
                RaftError(
                    .notSupported,
                    "this node has no flight recorder: set tracing.recorderEvents above 0, or give the tracer of an "
                        + "embedded node a recorder"))
        }
        let part = recorder.read(from: first, maximumBytes: Self.recordingBytes)
        return .recording(RecordingPart(next: part.next, bytes: part.header + part.slots))
    }
}
