import RaftMembership

/// A leader's estimate of the space on its voters' disks: their reports, less what holders have appended since.
struct VoterSpace {
    /// The size up to which a follower cannot veto a command. Ordinary commands do not wait for one full disk either.
    static let smallCommand = 1 << 20
    /// The longest wait for new reports, in nanoseconds. Each member measures its disk at least once a second.
    private static let reportTime: UInt64 = 2_000_000_000

    /// The recent commands of holders, oldest first.
    private var commands: [(index: LogIndex, bytes: Int)] = []
    private var term = Term.zero
    /// The time by which the voters should have reported a measurement after the last of those commands.
    private(set) var reportsDue = Instant.origin

    /// Forgets the commands of earlier terms. The voters' next reports cover them, and those of other leaders.
    mutating func use(_ term: Term, at now: Instant) {
        guard term != self.term else { return }
        self = VoterSpace(term: term, reportsDue: now + Self.reportTime)
    }

    mutating func recordApplied(_ bytes: Int, at index: LogIndex, now: Instant) {
        if commands.count == 256 {
            let oldest = commands.removeFirst()
            commands[0].bytes = min(commands[0].bytes + oldest.bytes, 1 << 48)
        }
        commands.append((index, min(max(0, bytes), 1 << 48)))
        reportsDue = now + Self.reportTime
    }

    /// Returns the voter with the least space, and whether waiting for new reports could change the result much.
    mutating func tightest(own: SpaceReport, _ engine: RaftEngine) -> (node: NodeID, bytes: Int, isStale: Bool) {
        var result = (node: engine.member.id, bytes: Int.max, isStale: false)
        var covered = engine.log.last.index
        for (slot, peer) in engine.progress.enumerated() {
            let isOwn = peer.member == engine.member
            // A voter that is offline, full or halted must not block the others.
            let applies = engine.isInTouch(slot) && !peer.isDiskFull && peer.isHalted != true
            let report = isOwn ? own : peer.space
            guard report.bytes != .max, isOwn || applies && engine.membership.isVoter(peer.member) else { continue }
            let unmeasured = commands.reduce(0) { $0 + ($1.index > report.index ? $1.bytes : 0) }
            let bytes = max(report.bytes - unmeasured, isOwn ? 0 : Self.smallCommand)
            if bytes < result.bytes {
                result.node = peer.member.id
                result.bytes = bytes
            }
            if report.index < engine.termStart || unmeasured > max(report.bytes, bytes) / 2 { result.isStale = true }
            covered = min(covered, report.index)
        }
        commands.removeAll { $0.index <= covered }
        return result
    }
}

extension VoterSpace {
    private init(term: Term, reportsDue: Instant) {
        self.term = term
        self.reportsDue = reportsDue
    }
}
