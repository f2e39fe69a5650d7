import RaftClient
import RaftCore
import RaftMembership

/// Decides what an archiver asks the leader next, and what it stores of the answer. It does no I/O.
struct LogFollower {
    enum Step: Equatable {
        /// Retry after a backoff.
        case wait
        /// Retry immediately.
        case ask
        /// The log no longer has these entries.
        case gap(ClosedRange<LogIndex>)
        /// The entries follow those before. Without any, the archive lacks nothing but pulses.
        case store(EntryBatch, from: LogIndex)
    }

    private struct Leader {
        let term: Term
        let run: UInt64
        /// Whether the archive's last entry was compared with this leader's.
        var isCompared = false
        /// The number of its answers that were behind the archive.
        var answersBehind = 0
    }

    /// The number of answers, each after a pause, within which a deposed leader has stepped down.
    static let maximumAnswersBehind = 120
    /// The number of pulses that are stored without waiting for another entry.
    static let maximumPulses = 256

    /// The last entry that was fetched, as a batch of one.
    private var last: EntryBatch?
    /// The first index that was not fetched; nil for a new archive.
    private var next: LogIndex?
    private var leader: Leader?
    /// The pulses between the end of the archive and `next`. They are stored with the next other entry (rule H5).
    private var pulses = EntryBatch.empty

    init(last: EntryBatch?, next: LogIndex?) {
        self.last = last
        self.next = next
    }

    /// The index to ask for.
    var wanted: LogIndex { (leader?.isCompared == true ? next : last?.firstIndex) ?? .zero }

    /// The last index that was fetched. The state there is that at the end of the archive.
    var lastFetched: LogIndex { next?.previous ?? .zero }

    /// Handles the answer to a request for `wanted`.
    /// - Parameter end: The last position that the archive had before the request, in entries or a full backup.
    /// - Throws: `ArchiverError` if the cluster has another history than the archive.
    mutating func handle(_ page: LogPage, end: LogID) throws(ArchiverError) -> Step {
        let wasCompared = leader?.isCompared == true
        if leader?.term != page.term || leader?.run != page.run {
            leader = Leader(term: page.term, run: page.run)
            if wasCompared { return .ask }
        }
        guard try !isBehind(page, end: end) else { return .wait }
        guard wasCompared, let first = next else { return try compare(page) }
        let start = pulses.isEmpty ? first : pulses.firstIndex
        if first <= page.purgedIndex {
            next = page.purgedIndex.next
            pulses = .empty
            return .gap(start...page.purgedIndex)
        }
        guard page.entries.isEmpty ? first.previous == page.commitIndex : page.entries.firstIndex == first else {
            return .wait
        }
        let entries = EntryBatch.joining([pulses, page.entries].filter { !$0.isEmpty })
        // Entries must lead to each full backup. And after a restart, the log must still have the pulses that waited.
        let limit = min(Self.maximumPulses, Int(clamping: page.retained / 2))
        let mayWait = entries.hasOnlyPulses && last != nil && end.index < start && entries.count < limit
        if !page.entries.isEmpty {
            last = page.entries.slice(from: page.entries.lastIndex)
            next = page.entries.lastIndex.next
        }
        pulses = mayWait ? entries : .empty
        return .store(mayWait ? .empty : entries, from: start)
    }

    /// Returns whether the leader lacks committed entries. A true leader never does (§5.4), so either it is deposed and
    /// does not know it yet, or the disks were rolled back. A deposed one soon steps down, and commits nothing there.
    private mutating func isBehind(_ page: LogPage, end: LogID) throws(ArchiverError) -> Bool {
        let before = leader?.answersBehind ?? 0
        guard before > 0 || page.lastIndex < end.index || page.term < end.term else { return false }
        guard before < Self.maximumAnswersBehind, page.commitIndex < end.index else {
            throw .setBack("the leader of term \(page.term) lacks entry \(end) of the archive")
        }
        leader?.answersBehind += 1
        return true
    }

    private mutating func compare(_ page: LogPage) throws(ArchiverError) -> Step {
        if let last, last.firstIndex > page.purgedIndex {
            // A new leader learns its commit index only with its own first entry.
            guard !page.entries.isEmpty else { return .wait }
            guard page.entries.prefix(through: last.lastIndex) == last else {
                throw .setBack("the leader's entry \(last.lastIndex) differs from that in the archive")
            }
        }
        // A new archive needs no older entries, because its first full backup has them.
        next = next ?? max(page.commitIndex, page.purgedIndex.next)
        leader?.isCompared = true
        return .ask
    }
}
