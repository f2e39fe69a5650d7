import RaftCore
import RaftMembership

/// Decides when an archive needs a full backup. Times are those of the wall clock, in milliseconds since 1970.
struct BackupSchedule {
    /// The shortest time between two backups for gaps, and the maximum backoff after a failure. Both may come from too
    /// much load, to which each backup adds.
    static let longestPause: UInt64 = 600_000

    private let period: UInt64
    private var newest: (index: LogIndex, taken: UInt64)?
    /// The last lost entry, and the last switch of the library. A restore gets past them only from a later backup.
    private var gap = LogIndex.zero
    private var librarySwitch = LogIndex.zero
    private var switches = LibrarySwitches()
    /// The last entry at which a state is known to have been wrong.
    private var lastDivergence = LogIndex.zero
    // Ranges, so that a clock that is set back cuts a pause short and does not extend it.
    private var pauseForGaps: Range<UInt64> = 0..<0
    private var pauseAfterFailure: Range<UInt64> = 0..<0

    init(period: UInt64) { self.period = period }

    /// The last index of the newest intact backup; zero if there is none.
    var backupIndex: LogIndex { newest?.index ?? .zero }
    /// Whether a restore can apply all entries after that backup.
    var reachesEnd: Bool { newest != nil && max(gap, librarySwitch) <= backupIndex }

    func isDue(at now: UInt64) -> Bool {
        guard !pauseAfterFailure.contains(now) else { return false }
        guard let newest, now >= newest.taken, now - newest.taken < period else { return true }
        return librarySwitch > newest.index || gap > newest.index && !pauseForGaps.contains(now)
    }

    mutating func recordGap(through index: LogIndex) { gap = max(gap, index) }

    mutating func recordSwitches(in record: ArchiveRecord) {
        librarySwitch = max(librarySwitch, switches.find(in: record.entries).last ?? .zero)
        recordVerdicts(in: record.entries)
    }

    /// Treats a new verdict as a gap: earlier backups may have the wrong state, or their replay may lead to it (H4).
    mutating func recordVerdicts(in entries: EntryBatch) {
        for position in 0..<entries.count where entries.kind(at: position) == .configuration {
            let audit = entries.withPayload(at: position) { try? MembershipCodec.decode($0) }?.membership.audit
            guard let found = audit?.verdicts.map(\.foundAt).max(), found > lastDivergence else { continue }
            lastDivergence = found
            recordGap(through: entries.firstIndex + position)
        }
    }

    mutating func recordBackup(_ index: LogIndex, taken: UInt64) {
        if let newest, gap > newest.index { pauseForGaps = taken..<taken + Self.longestPause }
        pauseAfterFailure = 0..<0
        newest = (index, taken)
    }

    mutating func recordFailure(at now: UInt64) {
        pauseAfterFailure = now..<now + min(max(1000, 2 * UInt64(pauseAfterFailure.count)), Self.longestPause)
    }
}
