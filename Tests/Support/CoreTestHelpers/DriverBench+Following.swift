@testable import RaftCore
import RaftMembership

extension DriverBench {
    /// Hears from the leader of `term`.
    func hear(_ leader: UInt64 = 2, term: Term = 2, obstacle: ForwardingObstacle? = nil) {
        let heartbeat = Heartbeat(
            term: term, attempt: 1, previous: .zero, leaderCommit: 0, round: 1, obstacle: obstacle)
        receive(.heartbeat(heartbeat), from: leader)
        settle()
    }

    /// Returns the forwarded commands that were sent since the last call.
    func forwarded() -> [ForwardedCommands] {
        transport.drainMessages().compactMap { if case .forwardedCommands(let message) = $0 { message } else { nil } }
    }

    /// Gets entries after its log from a leader, which has committed them.
    func append(_ entries: EntryBatch, by leader: UInt64 = 2, term: Term = 2, commit: LogIndex? = nil) {
        receive(
            .appendEntries(
                AppendEntries(
                    term: term, attempt: 1, sequence: 1, previous: engine.log.last,
                    leaderCommit: commit ?? entries.lastIndex, entries: entries)),
            from: leader)
        settle()
    }

    /// Gets the commands of a message as committed entries, as if a leader had appended them.
    func commit(_ message: ForwardedCommands, by leader: UInt64 = 2, term: Term = 2) {
        var builder = EntryBatchBuilder(firstIndex: engine.log.last.index.next)
        for position in 0..<message.entries.count {
            builder.append(
                .command, term: term, extensions: message.entries.extensions(at: position)?.encode() ?? [],
                payload: message.entries.withPayload(at: position) { [UInt8]($0) })
        }
        append(builder.finish(), by: leader, term: term)
    }
}
