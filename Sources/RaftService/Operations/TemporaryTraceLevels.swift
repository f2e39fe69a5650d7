import NIOCore
import RaftClient
import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization

/// Sets the trace levels that clients ask for, and takes more detailed ones back after some time, because a forgotten
/// one would flood the log. Any thread may use this object.
final class TemporaryTraceLevels: Sendable {
    /// The levels before clients changed them, and the timer that restores them.
    private typealias Former = (levels: [(module: String, level: TraceLevel)], end: Scheduled<Void>)

    private let tracer: RaftTracer
    private let eventLoop: any EventLoop
    private let timeout: Duration
    private let former = Mutex<Former?>(nil)

    init(of tracer: RaftTracer, on eventLoop: any EventLoop, timeout: Duration) {
        self.tracer = tracer
        self.eventLoop = eventLoop
        self.timeout = timeout
    }

    /// Changes the levels as `call` says, and returns them.
    func set(_ call: SetTraceLevel) throws(RaftError) -> TraceLevels {
        guard let level = call.level else { return TraceLevels(of: tracer) }
        let module = call.module ?? ""
        let before = tracer.levels
        if module.isEmpty {
            tracer.setLevel(level)
        } else if !tracer.setLevel(level, of: module) {
            let names = before.map(\.module).filter { !$0.isEmpty }.joined(separator: ", ")
            throw RaftError(.refused, "unknown module “\(module)”; accepted: \(names)", outcome: .rejected)
        }
        tracer.notice(
            .levelChanged,
            "\(module.isEmpty ? "all modules record" : "module \(module) records") \(level) and above now",
            fields: [.level(level), .module(module)])
        let end: Scheduled<Void> = eventLoop.scheduleTask(in: timeout.timeAmount) { [weak self] in self?.restore() }
        former.withLock { former in
            former?.end.cancel()
            former = (former?.levels ?? before, end)
        }
        return TraceLevels(of: tracer)
    }

    /// Keeps the current levels: they will not return to the former ones.
    func keep() { former.withLock { $0.take() }?.end.cancel() }

    private func restore() {
        let present = Dictionary(uniqueKeysWithValues: tracer.levels.map { ($0.module, $0.level) })
        let levels = former.withLock { $0.take() }?.levels ?? []
        for (module, level) in levels where present[module, default: level] < level {
            tracer.setLevel(level, of: module)
            tracer.notice(
                .levelChanged,
                "\(module.isEmpty ? "the node" : "module \(module)") records \(level) and above again, because the "
                    + "level that a client had set has expired",
                fields: [.level(level), .module(module)])
        }
    }
}
