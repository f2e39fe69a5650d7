package import RaftSimulation
import Synchronization

/// All client operations of one scenario with their results. Usable from any thread.
package final class ScenarioHistory: Sendable {
    private let kept = Mutex<[ScenarioRecord]>([])

    package init() {}

    /// Adds an operation that has ended.
    package func record(_ record: ScenarioRecord) { kept.withLock { $0.append(record) } }

    /// Performs an operation in real time and records it.
    /// - Parameter attempt: performs the operation and returns its outcome. It must not repeat a write that may have
    ///   taken effect.
    package func record(
        _ operation: ScenarioOperation, by process: Int, time: RealTime, _ attempt: () async -> ScenarioOutcome
    ) async -> ScenarioOutcome {
        let invoked = time.now
        let outcome = await attempt()
        record(
            ScenarioRecord(
                process: process, operation: operation, outcome: outcome, invoked: invoked, returned: time.now))
        return outcome
    }

    /// The records, in the order in which the operations ended.
    package var records: [ScenarioRecord] { kept.withLock { $0 } }

    /// The operations for the linearizability checker.
    package var operations: [HistoryOperation] { records.compactMap(\.historyOperation) }

    /// Returns the number of acknowledged writes that began at `instant` or later. It shows that the cluster serves
    /// clients.
    package func acknowledgedWrites(since instant: UInt64) -> Int {
        kept.withLock { records in
            var count = 0
            for record in records.reversed() {
                // Records are sorted by end, except for small races between threads. So no earlier record can count.
                if record.returned &+ 1_000_000_000 < instant { break }
                if record.invoked >= instant, record.operation.isWrite, record.outcome.isAnswer { count += 1 }
            }
            return count
        }
    }
}
