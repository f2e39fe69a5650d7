import RaftMembership

/// A leader's estimate of the space on its voters' disks: their reports, less the large commands appended since.
struct VoterSpace {
    /// The size up to which a follower cannot veto a command. Ordinary commands do not wait for one full disk either.
    static let smallCommand = 1 << 20
    /// The longest wait for new reports, in nanoseconds. Each member measures its disk at least once a second.
    private static let reportTime: UInt64 = 2_000_000_000

    /// The recent commands of holders, and those with the larger budget, oldest first.
    private var commands: [(index: LogIndex, bytes: Int)] = []
    /// The last command that was removed from `commands`. A voter that was offline then may not have measured it.
    private var forgotten = LogIndex.zero
    private var term = Term.zero
    /// The time by which the voters should have reported a measurement after the last of those commands.
    private(set) var reportsDue = Instant.origin

    /// Forgets the commands of earlier terms. The voters' next reports cover them, and those of other leaders.
    mutating func use(_ term: Term, at now: Instant) {
        guard term != self.term else { return }
        self = VoterSpace(term: term, reportsDue: now + Self.reportTime)
    }

    mutating func record(_ bytes: Int, at index: LogIndex, now: Instant) {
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
        for (node, report, unmeasured) in reports(own: own, engine) where report.bytes != .max {
            let bytes = max(report.bytes - unmeasured, node == engine.member.id ? 0 : Self.smallCommand)
            if bytes < result.bytes {
                result.node = node
                result.bytes = bytes
            }
            // A voter measures after it has applied, so one that is hung or needs a snapshot sends no new report soon.
            let isStuck = engine.progress.contains {
                $0.member.id == node && ($0.mode == .snapshot || $0.fitness.isHung)
            }
            if !isStuck, report.index < engine.termStart || unmeasured > max(report.bytes, bytes) / 2 {
                result.isStale = true
            }
        }
        return result
    }

    /// Returns whether each voter is known to have this much space within the leader's share of its disk.
    ///
    /// No lock stops the other members from admitting commands meanwhile, so their shares must stay free (rule D15).
    mutating func hasShare(of bytes: Int, own: SpaceReport, _ engine: RaftEngine) -> Bool {
        let shares = max(2, engine.membership.members.count)
        return reports(own: own, engine).allSatisfy { _, report, unmeasured in
            report.bytes != .max && report.index >= max(engine.termStart, forgotten)
                && unmeasured + bytes <= report.bytes / shares
        }
    }

    /// Returns the reports that count, each with the bytes that it lacks, and forgets the commands that all cover.
    private mutating func reports(own: SpaceReport, _ engine: RaftEngine)
        -> [(node: NodeID, report: SpaceReport, unmeasured: Int)]
    {
        var reports: [(node: NodeID, report: SpaceReport, unmeasured: Int)] = []
        var covered = engine.log.last.index
        for (slot, peer) in engine.progress.enumerated() {
            let isOwn = peer.member == engine.member
            // A voter that is offline, full or halted must not block the others.
            let applies = engine.isResponsive(slot) && !peer.isDiskFull && !peer.isHalted
            guard isOwn || applies && engine.membership.isVoter(peer.member) else { continue }
            let report = isOwn ? own : peer.space
            reports.append(
                (peer.member.id, report, commands.reduce(0) { $0 + ($1.index > report.index ? $1.bytes : 0) }))
            covered = min(covered, report.index)
        }
        forgotten = commands.last { $0.index <= covered }?.index ?? forgotten
        commands.removeAll { $0.index <= covered }
        return reports
    }
}

extension VoterSpace {
    private init(term: Term, reportsDue: Instant) {
        self.term = term
        self.reportsDue = reportsDue
    }
}
