import RaftClient
import RaftCore
import RaftMembership

/// The recent past of a cluster, as one node has seen it: rates and latencies of each second, and events.
///
/// The node keeps it, so that a page that is opened after an incident still shows the incident.
struct ClusterHistory {
    /// The measurements between two views.
    struct Sample {
        /// Milliseconds since 1970.
        var time: UInt64
        /// Committed entries per second; nil unless both views have a leader.
        var writes: UInt64?
        /// Reads of all members per second.
        var reads: UInt64
        /// The leader's median time from append to commit, and the 99th percentile; nil if nothing was committed.
        var commitMicroseconds: (median: UInt64, tail: UInt64)?
    }

    struct Event {
        /// Milliseconds since 1970.
        var time: UInt64
        var kind: String
        var severity: Diagnosis.Problem.Severity
        var node: NodeID?
        var message: String
    }

    static let maximumSamples = 600
    static let maximumEvents = 200

    private(set) var samples: [Sample] = []
    private(set) var events: [Event] = []
    /// The latest diagnosis, with its time of day and its time on the steady clock.
    private(set) var latest: (diagnosis: Diagnosis, time: UInt64, instant: Duration)?
    /// The time of the first view on the steady clock.
    private var start: Duration?
    /// The last term whose leader was seen.
    private var ledTerm = Term.zero
    /// The position of the last configuration that was seen.
    private var membershipIndex = LogIndex.zero
    /// The problems that are still active.
    private var open: [Diagnosis.Problem] = []

    /// - Parameters:
    ///   - time: Milliseconds since 1970, for display.
    ///   - instant: The time on a steady clock, for rates.
    mutating func record(_ view: ClusterView, time: UInt64, instant: Duration) {
        let diagnosis = Diagnosis(view)
        func add(_ kind: String, _ message: String, of node: NodeID?, severity: Diagnosis.Problem.Severity = .notice) {
            events.append(Event(time: time, kind: kind, severity: severity, node: node, message: message))
        }
        if let latest, instant > latest.instant {
            samples.append(Self.sample(from: latest.diagnosis.view, to: view, in: instant - latest.instant, at: time))
        }
        if start == nil { add("start", "node \(view.own.status.node) has started", of: view.own.status.node) }
        start = start ?? instant

        // A node that has just started has no connections yet, which says nothing about the cluster.
        let isSettled = instant - (start ?? instant) >= .seconds(2)
        let problems = diagnosis.problems.filter { isSettled && ($0.kind != .noReport || $0.severity != .notice) }
        for problem in problems where !open.contains(where: problem.continues) {
            add(problem.kind.rawValue, problem.message, of: problem.node, severity: problem.severity)
        }
        var hidden: [Diagnosis.Problem] = []
        for problem in open where !problems.contains(where: problem.continues) {
            let row = diagnosis.members.first { $0.id == problem.node }
            if let row, problem.isHidden(in: row) {
                hidden.append(problem)
            } else if row != nil || problem.node == nil, let message = problem.resolution {
                add("resolved", message, of: problem.node)
            }
        }
        open = problems + hidden

        // Only numbers that this node has reached count, so that a wrong one does not hide all later events (rule N6).
        let status = diagnosis.authority.status
        let own = view.own.status
        if let leader = diagnosis.leader, status.term > ledTerm, status.term <= own.term {
            ledTerm = status.term
            add("election", "node \(leader) leads in term \(status.term)", of: leader)
        }
        if status.isMembershipCommitted, !status.membership.isJoint, status.membershipID.index > membershipIndex,
            status.membershipID.index <= own.membershipID.index
        {
            membershipIndex = status.membershipID.index
            add("membership", "the members are: \(status.membership.summary)", of: nil)
        }
        for report in view.reports {
            let node = report.status.node
            let earlier = latest?.diagnosis.view.reports.first { $0.status.node == node }
            // A small snapshot arrives between two views.
            guard report.installedSnapshots > earlier?.installedSnapshots ?? .max else { continue }
            add("snapshot", "node \(node) has installed a snapshot", of: node)
        }
        samples.removeFirst(max(0, samples.count - Self.maximumSamples))
        events.removeFirst(max(0, events.count - Self.maximumEvents))
        latest = (diagnosis, time, instant)
    }

    private static func sample(from old: ClusterView, to new: ClusterView, in span: Duration, at time: UInt64) -> Sample
    {
        // A counter that has fallen belongs to a node that was restarted.
        func growth(_ before: UInt64, _ after: UInt64) -> UInt64 { min(after - min(before, after), 1 << 40) }
        func rate(_ count: UInt64) -> UInt64 { (count * 1000 + span.milliseconds / 2) / max(1, span.milliseconds) }
        let reads = Dictionary(old.reports.map { ($0.status.node, $0.reads) }) { first, _ in first }
        let count = new.reports.reduce(0) { $0 + growth(reads[$1.status.node] ?? .max, $1.reads) }
        var sample = Sample(time: time, reads: rate(count))
        // The commit index of a leader that does not serve yet may be too low.
        guard let before = old.leader, let after = new.leader, before.status.standing.serves else { return sample }
        sample.writes = rate(growth(before.status.commitIndex.rawValue, after.status.commitIndex.rawValue))
        guard before.status.term == after.status.term else { return sample }
        var times = RaftHistogram.durations
        for (bound, (earlier, later)) in zip(times.bounds + [.max], zip(before.commitTimes, after.commitTimes)) {
            times.record(bound, times: growth(earlier, later))
        }
        if let median = times.quantile(0.5), let tail = times.quantile(0.99) {
            sample.commitMicroseconds = (UInt64(median / 1000), UInt64(tail / 1000))
        } else {
            // No proposal was committed, and a pulse is no write (H5).
            sample.writes = 0
        }
        return sample
    }
}

extension Diagnosis.Problem {
    /// Returns whether both are the same problem at different times.
    fileprivate func continues(_ other: Self) -> Bool {
        guard kind == other.kind else { return false }
        guard [.stateMachine, .gateway, .host].contains(kind) else { return node == other.node }
        // A plugin may have several problems. Members notice one of their state at different times.
        return severity == other.severity && advice == other.advice && (kind == .stateMachine || node == other.node)
    }

    /// Returns whether the problem may continue although the diagnosis no longer names it, because of a worse one.
    fileprivate func isHidden(in row: Diagnosis.Row) -> Bool {
        switch kind {
        case .unreachable, .notMember, .namesake: false
        case .lagging, .notStoring, .unlinked, .noLeader: row.state != .ready
        default: row.report == nil
        }
    }

    /// The event for the end of the problem; nil if another event tells of it.
    fileprivate var resolution: String? {
        if [.stateMachine, .gateway, .host].contains(kind) { return "no longer reported by \(message)" }
        guard let node else { return kind == .noQuorum ? "the quorum is back" : nil }
        return switch kind {
        case .unreachable, .noReport, .wrongAddress: "node \(node) is reachable again"
        case .notMember: "node \(node) is a member"
        case .noLeader: "node \(node) hears the leader again"
        case .stopped: "node \(node) runs again"
        case .halted: "the state machine of node \(node) works again"
        case .diskFull, .diskLow: "the disk of node \(node) has more space"
        case .diskStalled: "the disk of node \(node) works again"
        case .stateDiverged: "the state of node \(node) is no longer reported as diverged"
        case .stateRepaired: "the warning about the repaired state of node \(node) is gone"
        case .lostData: "node \(node) takes part again"
        case .corrupt: "the data of node \(node) has been repaired"
        case .namesake: "node \(node) no longer shows another cluster identity"
        case .pendingRestore: "the restore of node \(node) no longer waits for empty members"
        case .standingBootstrap: "node \(node) no longer bootstraps from too few members"
        case .lagging: "node \(node) has caught up"
        case .notStoring: "node \(node) stores entries again"
        case .unlinked: "node \(node) is no longer reported with a broken link"
        case .transferAborted: "the snapshot transfers to node \(node) no longer fail"
        case .archiver: "the archiver reports no failure any more"
        case .discovery: "the discovery of node \(node) reports no problem any more"
        case .snapshot, .notCompared, .noQuorum, .changing, .version, .autopilot, .notWritable: nil
        case .memory: "node \(node) has enough memory again"
        case .refusalsDiverged, .stateMachine, .gateway, .host: nil
        }
    }
}
