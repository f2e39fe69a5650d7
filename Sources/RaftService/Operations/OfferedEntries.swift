import RaftClient
import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// Reads the log for archivers, and remembers how far they are. Any thread may use it.
final class OfferedEntries: Sendable {
    /// The end of the archive, as the requests to this node show it.
    struct Progress {
        /// The last index that the archiver has; nil if none has asked this node.
        private(set) var index: LogIndex?
        /// The time up to which it has all committed entries, in milliseconds since 1970.
        private(set) var time: UInt64?
        /// An earlier commit index, whose time counts once the archiver has reached it.
        private var goal: (index: LogIndex, time: UInt64)?
        private var askedAt: UInt64 = 0

        /// Returns `index` if the archiver has asked within the last ten seconds.
        func activeIndex(at now: UInt64) -> LogIndex? { (askedAt..<askedAt + 10_000).contains(now) ? index : nil }

        mutating func record(_ archived: LogIndex, of commitIndex: LogIndex, at now: UInt64) {
            guard archived <= commitIndex else { return }
            index = archived
            askedAt = now
            if let goal, archived < goal.index { return }
            time = archived == commitIndex ? now : goal?.time
            goal = (commitIndex, now)
        }
    }

    private let state = Mutex(Progress())
    /// The thread that reads the log. Most nodes never need it.
    private let thread = Mutex<WorkerThread?>(nil)

    var progress: Progress { state.withLock { $0 } }

    /// The last index that a running archiver has; nil if there is none.
    var activeIndex: LogIndex? { state.withLock { $0.activeIndex(at: WallClock.nanoseconds() / 1_000_000) } }

    func page(from index: LogIndex, of raft: Raft<some StateMachine>) async throws(RaftError) -> LogPage {
        let status = await raft.status()
        // A witness may lead for a moment, but its entries have no commands.
        let isWitness = status.membership.members.contains { $0.member.id == status.node && $0.isWitness }
        guard status.role == .leader, !isWitness, status.failure == nil, let cluster = status.cluster else {
            throw status.notLeaderError
        }
        var page = LogPage(cluster: cluster, term: status.term, run: raft.host.processRun.nonce)
        page.purgedIndex = status.purgedIndex
        page.commitIndex = min(status.commitIndex, status.flushedIndex)
        page.lastIndex = status.lastIndex
        page.retained = UInt64(raft.options.snapshotRetained)
        guard index > page.purgedIndex else { return page }
        state.withLock { $0.record(index.previous, of: page.commitIndex, at: WallClock.nanoseconds() / 1_000_000) }
        guard index <= page.commitIndex else { return page }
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
