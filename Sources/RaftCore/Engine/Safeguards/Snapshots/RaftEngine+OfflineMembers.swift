import RaftMembership

/// Samples of the log's size at some entries. Sizes between two samples are interpolated linearly.
struct LogSizes: Hashable, Sendable {
    private struct Mark: Hashable, Sendable {
        let index: LogIndex
        /// The value of `EngineLog.appendedBytes` at the entry; negative before the start of this process.
        let bytes: Int
    }

    /// The marks in the order of the log. The log before the first one is not kept.
    private var marks: [Mark]

    init(_ recovered: RecoveredLog = RecoveredLog()) {
        marks = [
            Mark(index: recovered.terms.base.index, bytes: -recovered.entryBytes),
            Mark(index: recovered.terms.last.index, bytes: 0),
        ]
    }

    /// Records the size at an entry, and returns the earliest index after which the entries up to that one take at
    /// most `limit` bytes.
    mutating func start(ofLast limit: Int, through index: LogIndex, appendedBytes: UInt64) -> LogIndex {
        let end = Mark(index: index, bytes: Int(clamping: appendedBytes))
        let wanted = end.bytes - limit
        // Marks that are close together add little, so no more than about 64 are kept.
        while marks.count > 1,
            marks[marks.count - 1].index >= index || end.bytes - marks[marks.count - 2].bytes <= limit / 32
        {
            marks.removeLast()
        }
        marks.append(end)
        while marks.count > 2, marks[1].bytes <= wanted {
            marks.removeFirst()
        }
        let first = marks[0]
        let second = marks[1]
        guard first.bytes < wanted, first.index < second.index else { return first.index }
        let share = Double(wanted - first.bytes) / Double(max(1, second.bytes - first.bytes))
        return first.index + Int((min(share, 1) * Double(second.index - first.index)).rounded(.up))
    }
}

// With an on-disk state, log entries are retained for offline members (rule S5). Snapshots of such a state are cheap
// and frequent, but the one sent to a member that has missed entries is as large as the state.
extension RaftEngine {
    /// Returns the index after which the log is retained for offline members, when `snapshot` becomes the newest one;
    /// nil if this node retains nothing for them.
    /// - Parameter bytes: The value of `EngineLog.appendedBytes` at its position.
    mutating func retainForOfflineMembers(before snapshot: Snapshot, bytes: UInt64) -> LogIndex? {
        guard snapshots.isStored, options.logPinnedBytes > 0, !isLowOnSpace else { return nil }
        let limit = min(options.logPinnedBytes, Int(clamping: logShare))
        let earliest = max(
            log.base.index, snapshots.sizes.start(ofLast: limit, through: snapshot.last.index, appendedBytes: bytes))
        // Any node may be the next leader, and the former leader is then offline.
        var index = snapshot.last.index > newestSnapshot ? newestSnapshot : earliest
        for slot in progress.indices where peers[slot].member != member && peers[slot].departure == nil {
            let reached = position(of: slot)
            // Without a match, the peer may need any entry. One that is beyond the limit needs a snapshot anyway.
            if reached == .zero || reached >= earliest {
                index = min(index, reached)
            }
        }
        return max(index, earliest)
    }
}
