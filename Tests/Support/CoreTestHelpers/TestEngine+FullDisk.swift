@testable import RaftCore
import RaftMembership

// Simulation of full and hung disks.
extension TestEngine {
    /// Refuses all writes of entries that are under way, because the disk is full.
    @discardableResult
    mutating func rejectWrite() -> Effects {
        let ids = writes.filter { !$0.batch.entries.isEmpty }.map(\.id)
        writes.removeAll { ids.contains($0.id) }
        return step(.writesRejected(ids, "no space left on device"))
    }

    /// Continues until the engine probes the disk. Returns the time until then, in milliseconds.
    mutating func untilProbed() -> UInt64 {
        let start = now
        for _ in 0..<1000 {
            for order in deadline().orders { if case .probeDisk = order { return (now - start) / 1_000_000 } }
            guard engine.role == .leader else { continue }
            for peer in engine.others { _ = beat(peer.id.rawValue) }
        }
        return .max
    }

    /// Lets peer `id` answer a heartbeat.
    @discardableResult
    mutating func beat(_ id: UInt64, isDiskFull: Bool = false) -> Effects {
        guard engine.role == .leader else { return Effects() }
        let progress = progress(of: id)
        return receive(
            .heartbeatReply(
                HeartbeatReply(
                    term: engine.term, attempt: progress.attempt, round: engine.reads.round, hasMatch: true,
                    accepted: progress.matchIndex, matched: progress.matchIndex, faults: isDiskFull ? .fullDisk : [])),
            from: id)
    }

    /// Leads for this time, while all peers answer its heartbeats.
    @discardableResult
    mutating func lead(milliseconds: UInt64) -> Effects {
        var effects = Effects()
        let end = now + milliseconds * 1_000_000
        while engine.role == .leader, engine.nextDeadline < end {
            effects += deadline()
            for peer in engine.others { effects += beat(peer.id.rawValue) }
        }
        now = max(now, end)
        return effects
    }

    /// Lets peer `id` acknowledge the log up to `index`, and report that its disk is full.
    @discardableResult
    mutating func full(_ index: LogIndex, at id: UInt64) -> Effects {
        let progress = progress(of: id)
        return receive(
            .appendReply(
                AppendReply(
                    term: engine.term, attempt: progress.attempt, sequence: progress.sequence, outcome: .matched(index),
                    isDiskFull: true)), from: id)
    }
}
