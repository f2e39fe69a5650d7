import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// Reads the log for archivers. Any thread may use it.
final class OfferedEntries: Sendable {
    /// The thread that reads the log. Most nodes never need it.
    private let thread = Mutex<WorkerThread?>(nil)

    func page(from index: LogIndex, of raft: Raft<some StateMachine>) async throws(RaftError) -> LogPage {
        let status = await raft.status()
        guard status.role == .leader, status.failure == nil, let cluster = status.cluster else {
            throw status.notLeaderError
        }
        var page = LogPage(cluster: cluster, term: status.term, run: raft.host.processRun.nonce)
        page.purgedIndex = status.purgedIndex
        page.commitIndex = min(status.commitIndex, status.flushedIndex)
        page.lastIndex = status.lastIndex
        page.retained = UInt64(raft.options.logRetained)
        guard index > page.purgedIndex, index <= page.commitIndex else { return page }
        do {
            page.entries = try await read(index..<page.commitIndex.next, on: raft.host)
        } catch let error as StorageError where error.code == .missing {
            // A purge has overtaken the read, which the next answer shows.
        } catch {
            throw RaftError(.failed, "node \(status.node) cannot read entry \(index): \(error)", outcome: .rejected)
        }
        return page
    }

    private func read(_ range: Range<LogIndex>, on host: NodeHost) async throws -> EntryBatch {
        let thread = thread.withLock { known in
            let thread = known ?? WorkerThread(name: "raft-entries")
            known = thread
            return thread
        }
        return try await withCheckedThrowingContinuation { continuation in
            thread.schedule {
                continuation.resume(with: Result { try host.storedEntries(in: range, maxBytes: LogPage.maximumBytes) })
            }
        }
    }
}
