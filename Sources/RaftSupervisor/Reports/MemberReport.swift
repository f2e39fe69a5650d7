package import RaftCore
package import RaftMembership

/// The state of a member in one word: ready, or the first reason why it is not.
package enum MemberState: String, Codable, Sendable {
    case ready
    /// The node shuts down, or has stopped after an error.
    case stopped
    case halted, diskFull, diskStalled
    /// The node's state has diverged, and it serves nothing until it is repaired (rule H4).
    case quarantined
    /// The node receives or installs the leader's snapshot.
    case snapshot
    /// The node was restored from a backup, and waits for its peers (rule M12).
    case restoring
    /// The cluster is new, and waits for the autopilot's lower bound of voters.
    case forming
    case notMember, noLeader
    /// The leader accepts no commands from the node, because it cannot connect to it or hear it (rule W9).
    case unlinked
    /// The node does not serve, and none of the other reasons applies.
    case lagging
    /// The member is not heard from. No member says this of itself.
    case unreachable
    /// The member is heard from, but there is no report of it, or one with a state of a later release.
    case unknown

    package init(from decoder: any Decoder) throws { self = Self(rawValue: try String(from: decoder)) ?? .unknown }
}

/// A member's report on itself. Members send it as JSON, so a property that a later release adds must
/// be optional. `WireFormat.md` describes it.
package struct MemberReport: Hashable, Codable, Sendable {
    package var status: RaftStatus
    package var state: MemberState
    /// The entry that its state machine applies, or must apply next; nil unless it is lagging.
    package var currentEntry: LogIndex?
    /// The last entry of its log.
    package var lastEntry: LogID?
    /// Whether a write to its disk has stalled (rule D5). The state may name another reason first.
    package var isDiskStalled = false
    /// Whether its log or its state is known to be corrupt, and has not been repaired yet.
    package var isCorrupt = false
    /// Whether its state is known to be corrupt.
    package var isStateCorrupt = false
    /// The members from which it bootstraps a cluster whenever it starts without data; nil if it does not.
    package var founders: [NodeID]?
    /// The state of its discovery; nil if it has none.
    package var discovery: DiscoveryReport?
    /// The state of its autopilot; nil if that is off.
    package var autopilot: AutopilotReport?
    /// The names of its gateways that accept calls; nil if there is none.
    package var openGateways: [String]?
    /// The members that it has lost contact with, and the time since their last message.
    @Silences package var lost: [NodeID: Duration] = [:]
    /// The voters with which it exchanges no votes, because they were rolled back (rule M10); nil if there is none.
    package var withholdsVotesFrom: [NodeID]?
    /// The members that run, but that it rejects as rolled back (rule M10); nil if there is none.
    package var rejects: [NodeID]?
    /// The members that run, but reject it as rolled back; nil if there is none.
    package var rejectedBy: [NodeID]?
    /// The snapshot that it receives or installs.
    package var snapshot: RaftStatus.Transfer?
    /// The size of its data directory; nil if it has none, or it was not measured yet.
    package var usedBytes: UInt64?
    /// The free space of the file system of that directory.
    package var freeBytes: UInt64?
    /// The way in which its daemon runs; nil if the node is embedded.
    package var deployment: Deployment?
    /// The architecture for which its program was compiled, such as `arm64`; nil if it is not known.
    package var architecture: String?
    /// The times of the cluster's last snapshot, backup and comparison, as far as it knows.
    package var maintenance: MaintenanceTimes?
    /// The latest report of the cluster's archiver; nil if it knows of none.
    package var archiver: ArchiverStatus?
    /// The number of reads since its start, without those that failed.
    package var reads: UInt64 = 0
    /// The number of snapshots that it has installed since its start.
    package var installedSnapshots: UInt64 = 0
    /// The counts of `RaftMetrics.proposeToCommit`; empty if it does not lead.
    package var commitTimes: [UInt64] = []
    /// The highest version of the state machine that its program knows.
    package var programVersion = 1
    /// The latest entries that its state machine has refused. Only other members get them.
    package var refusals = RefusedEntries()
    /// The first divergence that it has found between its refusals and those of another member (rule C7).
    package var refusalDivergence: RefusalDivergence?
    /// The problems of its state machine, its gateways, its memory and its host.
    package var problems: [ReportedProblem] = []
    /// The metrics of its state machine.
    package var gauges: [ReportedGauge] = []
    /// The latest digests of its state, oldest first (rule C16).
    package var digests: [IndexedDigest] = []

    package init(_ status: RaftStatus, state: MemberState) {
        self.status = status
        self.state = state
    }

    /// Returns the member's digest at an entry, or the reason why it has none.
    package func digest(at index: LogIndex) -> StateDigest {
        digests.first { $0.index == index }?.digest ?? status.reasonForNoDigest(at: index)
    }
}

/// The state of a node's discovery (rule N7).
package struct DiscoveryReport: Hashable, Codable, Sendable {
    /// The reason why the node is no member yet, or a fault of a member's discovery; nil if there is none.
    package var problem: RaftProblem?
    /// Whether this node and all that it finds are empty.
    package var needsBootstrap: Bool

    package init(_ problem: RaftProblem? = nil, needsBootstrap: Bool = false) {
        self.problem = problem
        self.needsBootstrap = needsBootstrap
    }
}

/// The state of a node's autopilot.
package struct AutopilotReport: Hashable, Codable, Sendable {
    package var minimumVoters: Int
    package var maximumVoters: Int
    /// The condition that the next change waits for, in one line; nil if there is none, or if the node does not lead.
    package var waiting: String?

    package init(voters: ClosedRange<Int>) {
        minimumVoters = voters.lowerBound
        maximumVoters = voters.upperBound
    }

    /// The bounds of the number of voters; nil if a peer has reported invalid ones.
    package var voters: ClosedRange<Int>? {
        0 < minimumVoters && minimumVoters <= maximumVoters ? minimumVoters...maximumVoters : nil
    }
}

/// A problem that a member reports as text, because its status does not show it.
package struct ReportedProblem: Hashable, Codable, Sendable {
    package enum Source: String, CaseIterable, Codable, Sendable {
        case stateMachine, gateway, memory, host

        /// Decodes a source. One of a later release must not make the report unreadable.
        package init(from decoder: any Decoder) throws {
            self = Self(rawValue: try String(from: decoder)) ?? .stateMachine
        }
    }

    package let source: Source
    package let severity: RaftProblem.Severity
    package let message: String
    package let advice: String

    /// The number of problems that a member reports for each source.
    package static let maximumCount = 4

    package init(_ problem: RaftProblem, of source: Source) {
        self.source = source
        severity = problem.severity
        message = String(decoding: problem.message.utf8.prefix(RaftProblem.maximumTextBytes), as: UTF8.self)
        advice = String(decoding: problem.advice.utf8.prefix(RaftProblem.maximumTextBytes), as: UTF8.self)
    }

    /// Returns whether both are one problem, at different times or on different members.
    package func matches(_ other: Self) -> Bool {
        source == other.source && severity == other.severity && advice == other.advice
    }
}

/// A gauge of the state of a member, such as its size.
package struct ReportedGauge: Hashable, Codable, Sendable {
    package let name: String
    package let value: UInt64
    package let limit: UInt64?
    /// `bytes` or `count`.
    package let unit: String

    /// Creates the gauge for a metric; nil if it has none, or if its value is negative or not finite.
    package init?(_ metric: StateMachineMetric) {
        guard let gauge = metric.gauge, let value = UInt64(exactly: metric.value.rounded()) else { return nil }
        name = String(decoding: gauge.name.utf8.prefix(100), as: UTF8.self)
        self.value = value
        limit = gauge.limit.map { UInt64(clamping: $0) }
        unit = metric.name.hasSuffix("_bytes") ? "bytes" : "count"
    }
}

/// Encodes a duration for each of some nodes as a sorted list, with nanoseconds.
@propertyWrapper
package struct Silences: Hashable, Codable, Sendable {
    private struct Item: Codable {
        var node: NodeID
        var silence: UInt64
    }

    package var wrappedValue: [NodeID: Duration]

    package init(wrappedValue: [NodeID: Duration]) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        let items = try [Item](from: decoder)
        wrappedValue = Dictionary(items.map { ($0.node, .nanoseconds($0.silence)) }) { first, _ in first }
    }

    package func encode(to encoder: any Encoder) throws {
        try wrappedValue.sorted { $0.key < $1.key }.map { Item(node: $0.key, silence: $0.value.nanoseconds) }
            .encode(to: encoder)
    }
}

/// The whole cluster as one node sees it: its own report, and those of the members that it hears from.
package struct ClusterView: Hashable, Codable, Sendable {
    package var own: MemberReport
    package var others: [MemberReport]
    /// The last known deployments of the members without a report.
    package var offline: [Deployment]?

    package init(own: MemberReport, others: [MemberReport]) {
        self.own = own
        self.others = others
    }

    /// All reports, in the order of the ids.
    package var reports: [MemberReport] { (others + [own]).sorted { $0.status.node < $1.status.node } }

    /// The report of the leader; nil if there is none, or only that of a leader of an earlier term.
    package var leader: MemberReport? {
        reports.filter { $0.status.role == .leader && $0.status.term >= own.status.term }
            .max { $0.status.term < $1.status.term }
    }
}
