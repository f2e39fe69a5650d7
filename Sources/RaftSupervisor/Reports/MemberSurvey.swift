import RaftCore
import RaftMembership

/// The reports of the other members, and the survey that collects them.
///
/// A survey has three steps: a sample of the node, to see which members are connected; a request to each of them; and,
/// when all have answered or the timeout has expired, a second sample that completes the view.
struct MemberSurvey {
    enum Progress {
        case requestReports([NodeID])
        case complete(ClusterView)
    }

    private enum Phase {
        case idle, firstSample, waiting, secondSample
    }

    /// The timeout for the reports. A later one counts for the next survey.
    private static let timeout = Duration.milliseconds(500)

    /// The age at which a report expires.
    private let silenceLimit: Duration
    private var phase = Phase.idle
    /// The last report of each node with the time of its arrival, in the order of the ids.
    private var received: [(id: NodeID, report: MemberReport, time: Duration)] = []
    /// The time of the oldest request that each member has not answered.
    private var unanswered: [NodeID: Duration] = [:]
    /// The sum of the commit index and all members' reads, if the last survey has asked the members.
    private var askedAtActivity: UInt64?

    init(silenceLimit: Duration) { self.silenceLimit = silenceLimit }

    var isIdle: Bool { phase == .idle }
    var needsSample: Bool { phase == .firstSample || phase == .secondSample }

    /// The deadline for reports. A member that has timed out in an earlier survey does not delay this one.
    var deadline: Duration? { unanswered.values.max().map { $0 + Self.timeout } }

    /// Returns the reports in the order of the ids: all, or those that have arrived since a time.
    func reports(since time: Duration? = nil) -> [MemberReport] {
        received.compactMap { $0.time >= time ?? $0.time ? $0.report : nil }
    }

    /// Returns whether a node was asked. Only those have a slot, so that others cannot exhaust memory.
    func expectsReport(from id: NodeID) -> Bool { unanswered[id] != nil || received.contains { $0.id == id } }

    /// Records an answer, and returns whether its report is kept.
    mutating func receive(_ report: MemberReport?, from id: NodeID, at now: Duration) -> Bool {
        guard expectsReport(from: id) else { return false }
        unanswered[id] = nil
        guard let report, report.status.node == id else { return false }
        received.removeAll { $0.id == id }
        received.insert((id, report, now), at: received.firstIndex { $0.id > id } ?? received.count)
        return true
    }

    mutating func expireReports(connected: Set<NodeID>, at now: Duration) {
        received.removeAll { [silenceLimit] in !connected.contains($0.id) || now - $0.time > silenceLimit }
        unanswered = unanswered.filter { connected.contains($0.key) }
    }

    mutating func begin() { phase = .firstSample }

    mutating func stopWaitingIfDue(at now: Duration) {
        guard phase == .waiting, now >= deadline ?? now else { return }
        phase = .secondSample
    }

    /// Advances the survey with a sample of this node; nil if the survey has not requested that sample.
    /// - Parameter hasWaitingCall: Whether an operator waits for the survey.
    mutating func advance(
        with own: MemberReport, connected: Set<NodeID>, hasWaitingCall: Bool, at now: Duration
    ) -> Progress? {
        switch phase {
        case .idle, .waiting: return nil
        case .firstSample: return requestReports(among: connected, own: own, hasWaitingCall: hasWaitingCall, at: now)
        case .secondSample:
            phase = .idle
            // The last report of a leader that hangs must not hide that this node no longer follows it.
            let others = received.filter { id, report, _ in
                report.status.role != .leader || id == own.status.leader?.id || unanswered[id] == nil
            }
            return .complete(ClusterView(own: own, others: others.map(\.report)))
        }
    }

    private mutating func requestReports(
        among connected: Set<NodeID>, own: MemberReport, hasWaitingCall: Bool, at now: Duration
    ) -> Progress {
        let status = own.status
        // A node that is behind may not know all members yet.
        let leader = received.first { $0.id == status.leader?.id }?.report
        let members = status.membership.members + (leader?.status.membership.members ?? [])
        let asked = connected.intersection(members.map(\.member.id) + [status.leader?.id ?? status.node])
            .subtracting([status.node])
        // Reports are a third of what an idle node costs, and the standings show faults without them. So while a
        // healthy cluster is idle and nobody waits, every second survey reuses the last ones.
        let activity = received.reduce(status.commitIndex.rawValue &+ own.reads) { $0 &+ $1.report.reads }
        let isIdle = askedAtActivity.take() == activity && !hasWaitingCall
        if isIdle, status.assessment.isHealthy, own.state == .ready, asked.isSubset(of: received.map(\.id)) {
            phase = .idle
            return .complete(ClusterView(own: own, others: reports()))
        }
        askedAtActivity = activity
        for id in asked where unanswered[id] == nil {
            unanswered[id] = now
        }
        phase = .waiting
        return .requestReports(asked.sorted())
    }
}
