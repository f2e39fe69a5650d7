import RaftMembership
import Synchronization

/// The process run that this node advertises in handshakes, and what it knows of each peer (rule M10).
///
/// The records outlive the process, in a `PeerStore`. A voter usually lags because it was down, so it needs them most
/// just after its own start.
final class PeerRuns: Sendable {
    private struct State {
        var own: ProcessRun
        var hasLeader = false
        var membership = Membership()
        var records: PeerRecords
        /// The time at which this process last found each doubted peer rolled back.
        var detections: [Member: Instant] = [:]
        /// The time of the last rejection of each node. Only nodes in `records` are rejected.
        var rejections: [NodeID: Instant] = [:]
    }

    private let state: Mutex<State>
    /// The maximum number of members to remember. It is larger than any cluster. Members that are not remembered are
    /// accepted.
    private static let capacity = 1024

    init(own: ProcessRun, records: PeerRecords = PeerRecords()) {
        state = Mutex(State(own: own, records: records))
    }

    var own: ProcessRun { state.withLock { $0.own } }
    var records: PeerRecords { state.withLock { $0.records } }

    /// Returns whether this node has a leader, and a configuration in which the others are a quorum without `member`.
    ///
    /// The member cannot judge that itself, because its own configuration may be rolled back too.
    func canReadmit(_ member: Member) -> Bool {
        state.withLock { state in
            let slot = state.membership.slot(of: member)
            return state.hasLeader && state.membership.quorum.isSatisfied { $0 != slot }
        }
    }

    /// Returns whether the configuration knows a later incarnation of `member`, which then counts in no quorum.
    ///
    /// The leader needs a connection to tell it so (rule M11). It would ignore a rejection by a node that joined later.
    private func isReplaced(_ member: Member) -> Bool {
        state.withLock { $0.membership.highestIncarnations.contains { $0.id == member.id && $0 > member } }
    }

    func show(_ membership: Membership) { state.withLock { $0.membership = membership } }

    func show(hasLeader: Bool) { state.withLock { $0.hasLeader = hasLeader } }

    /// Updates the term that this node announces. The term must be durable.
    func reached(_ term: Term) { state.withLock { $0.own.term = term } }

    func record(of member: Member) -> PeerRecord? { state.withLock { $0.records.peers[member] } }

    var outcome: PeerRecords.Outcome { state.withLock { $0.records.outcome } }

    func record(_ outcome: PeerRecords.Outcome) { state.withLock { $0.records.outcome = outcome } }

    func recordRejection(of id: NodeID, at now: Instant) { state.withLock { $0.rejections[id] = now } }

    /// Returns the time at which this node last rejected a node; nil if it never has.
    func lastRejection(of id: NodeID) -> Instant? { state.withLock { $0.rejections[id] } }

    /// Records a run of `member`, which was reached at its address.
    /// - Returns: Why it cannot follow the last known run; nil if it can.
    @discardableResult
    func remember(_ member: Member, _ processRun: ProcessRun, at now: Instant) -> String? {
        guard processRun.startCounter > 0 else { return nil }
        return state.withLock { state in
            guard var record = state.records.peers[member] else {
                if state.records.peers.count < Self.capacity {
                    state.records.peers[member] = PeerRecord(run: processRun)
                }
                return nil
            }
            let evidence = record.evidenceOfRollback(of: member.id, in: processRun)
            if evidence != nil {
                record.isDoubted = true
                record.rolledBackTo = [record.rolledBackTo, processRun.logEnd].compactMap { $0 }.min()
                state.detections[member] = now
            }
            let term = max(processRun.term, record.run.term)
            record.run = processRun
            record.run.term = term
            state.records.peers[member] = record
            return evidence
        }
    }

    /// Records how far the last known run of `member` has applied the log.
    /// - Returns: The earlier index; nil if nothing has changed.
    func recordProgress(of member: Member, in report: StandingReport) -> LogIndex? {
        state.withLock { state in
            guard let record = state.records.peers[member], !record.isDoubted, report.appliedIndex > record.applied,
                MemberRun(member: member, start: report.sent.start).startCounter == record.run.startCounter
            else { return nil }
            state.records.peers[member]?.applied = report.appliedIndex
            return record.applied
        }
    }

    /// Forgets what `member` had before its rollback, because it stores entries again.
    /// - Parameter isReached: Whether the last known run is the one that is connected. Another says nothing any more.
    func endDoubt(of member: Member, detectedBefore proof: Instant, isReached: Bool) {
        state.withLock { state in
            guard var run = state.records.peers[member]?.run, state.detections[member] ?? .origin < proof else {
                return
            }
            run.term = .zero
            state.records.peers[member] = isReached ? PeerRecord(run: run) : nil
            state.detections[member] = nil
        }
    }

    /// Returns the reason to reject a connection of `processRun`; nil to accept it.
    ///
    /// A node that takes itself for the only voter leads a term again that it has led before, and its peers could not
    /// tell the new entries from those that it has lost. Any other node that was rolled back keeps its connections:
    /// only through them can it learn that it lacks committed entries.
    func rejection(of member: Member, _ processRun: ProcessRun) -> String? {
        processRun.isSoleVoter && !isReplaced(member) ? evidenceOfRollback(of: member, in: processRun) : nil
    }

    /// Returns why `processRun` cannot follow the last known run of `member`; nil if it can.
    func evidenceOfRollback(of member: Member, in processRun: ProcessRun) -> String? {
        processRun.startCounter > 0 ? record(of: member)?.evidenceOfRollback(of: member.id, in: processRun) : nil
    }
}

extension PeerRecord {
    /// Returns why `processRun` cannot follow what this record knows; nil if it can.
    ///
    /// Handshakes of the same run may arrive in any order, so their terms are not compared.
    fileprivate func evidenceOfRollback(of id: NodeID, in processRun: ProcessRun) -> String? {
        let seen = run
        if processRun.nonce == seen.nonce, processRun.startCounter == seen.startCounter { return nil }
        let what = "node \(id) shows start \(processRun.startCounter) in term \(processRun.term)"
        if processRun.startCounter < seen.startCounter {
            return "\(what), and start \(seen.startCounter) was seen before: its data is older than it was, or a copy"
        }
        if processRun.startCounter == seen.startCounter {
            return "\(what), and another process had the same start number: its data is older than it was, or a copy"
        }
        if processRun.term < seen.term {
            return "\(what), and term \(seen.term) was seen before: its data is older than it was"
        }
        if let end = processRun.logEnd, end < applied {
            return "\(what), and lacks entry \(applied), which it had applied: its data is older than it was"
        }
        return nil
    }
}
