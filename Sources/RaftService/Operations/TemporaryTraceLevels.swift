import NIOCore
import RaftClient
import RaftCore
import RaftNetwork
import RaftPlatform
import RaftTracing
import Synchronization

/// Sets the trace levels that clients ask for, and takes more detailed ones back after some time, because a forgotten
/// one would flood the log. Any thread may use this object.
final class TemporaryTraceLevels: Sendable {
    private struct Former {
        /// The levels before clients changed them.
        var levels: [(module: String, level: TraceLevel)]
        /// The number of changes since then. A timer that was cancelled too late has an older number.
        var changes: Int
        var timer: Scheduled<Void>
    }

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
        try former.withLock { former throws(RaftError) in try set(level, of: call.module ?? "", keeping: &former) }
        return TraceLevels(of: tracer)
    }

    /// Keeps the current levels: they will not return to the former ones.
    func keep() { former.withLock { $0.take() }?.timer.cancel() }

    private func set(_ level: TraceLevel, of given: String, keeping former: inout Former?) throws(RaftError) {
        let before = tracer.levels
        let names = before.map(\.module).filter { !$0.isEmpty }
        let module = ValueText.word(given, among: names) ?? given
        if module.isEmpty {
            tracer.setLevel(level)
        } else if !tracer.setLevel(level, of: module) {
            let accepted = names.joined(separator: ", ")
            throw RaftError(.refused, "unknown module “\(module)”; accepted: \(accepted)", outcome: .rejected)
        }
        tracer.notice(
            .levelChanged,
            "\(module.isEmpty ? "all modules record" : "module \(module) records") \(level) and above now",
            fields: [.level(level), .module(module)])
        let changes = (former?.changes ?? 0) + 1
        let timer: Scheduled<Void> = eventLoop.scheduleTask(in: timeout.timeAmount) { [weak self] in
            self?.expire(after: changes)
        }
        former?.timer.cancel()
        former = Former(levels: former?.levels ?? before, changes: changes, timer: timer)
    }

    private func expire(after changes: Int) {
        former.withLock { former in
            if former?.changes == changes, let levels = former.take()?.levels { restore(levels) }
        }
    }

    private func restore(_ levels: [(module: String, level: TraceLevel)]) {
        let present = Dictionary(uniqueKeysWithValues: tracer.levels.map { ($0.module, $0.level) })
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
