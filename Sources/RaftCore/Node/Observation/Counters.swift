import RaftMembership
import Synchronization

/// The counters of a node. Only the driver's queue changes them, so that counting is a plain addition.
struct Counters {
    var accepted: UInt64 = 0
    var reads = RaftMetrics.Reads()
    var elections = RaftMetrics.Elections()
    var snapshots = RaftMetrics.Snapshots()
    var committed: UInt64 = 0
    private(set) var applied: UInt64 = 0
    private(set) var batchEntries = RaftHistogram.sizes
    private(set) var batchBytes = RaftHistogram.bytes
    private(set) var roundTrips: [RaftMetrics.RoundTrips] = []
    /// The last entry that was counted as applied, or that a snapshot covers.
    private var countedThrough: LogIndex

    init(applied index: LogIndex) { countedThrough = index }

    mutating func read(_ kind: ReadKind) {
        switch kind {
        case .linearizable: reads.linearizable &+= 1
        case .lease: reads.lease &+= 1
        case .follower: reads.follower &+= 1
        case .stale: reads.bounded &+= 1
        case .anyAge: reads.stale &+= 1
        }
    }

    mutating func persisted(_ entries: EntryBatch) {
        guard !entries.isEmpty else { return }
        batchEntries.record(UInt64(entries.count))
        batchBytes.record(UInt64(entries.byteCount))
    }

    mutating func restores(through index: LogIndex) { countedThrough = max(countedThrough, index) }

    /// Counts applied entries, without those that a snapshot covers.
    mutating func applied(through index: LogIndex) {
        guard index > countedThrough else { return }
        applied &+= UInt64(index - countedThrough)
        countedThrough = index
    }

    mutating func recordEvent(_ event: EngineEvent) {
        switch event {
        case .electionStarted(_, isPreVote: true): elections.preVotes &+= 1
        case .electionStarted(_, isPreVote: false): elections.started &+= 1
        case .roleChanged(.leader, _): elections.won &+= 1
        case .leaderChanged(.some, _): elections.leaderChanges &+= 1
        case .snapshotTaken: snapshots.taken &+= 1
        case .snapshotFailed: snapshots.failed &+= 1
        case .snapshotInstalled: snapshots.installed &+= 1
        case .snapshotDelivered: snapshots.delivered &+= 1
        default: break
        }
    }

    mutating func roundTrip(_ nanoseconds: UInt64, to peer: NodeID) {
        // There are few peers, so a search costs less than a dictionary.
        if let known = roundTrips.firstIndex(where: { $0.peer == peer }) {
            roundTrips[known].nanoseconds.record(nanoseconds)
        } else {
            var histogram = RaftHistogram.durations
            histogram.record(nanoseconds)
            roundTrips.append(RaftMetrics.RoundTrips(peer: peer, nanoseconds: histogram))
        }
    }

    /// Removes nodes that are not members any more, so that the list stays short.
    mutating func keepRoundTrips(of membership: Membership) {
        roundTrips.removeAll { trips in !membership.members.contains { $0.member.id == trips.peer } }
    }
}

/// Counters of proposals that end without an output. Any thread may use them.
final class ProposalCounters: Sendable {
    private let rejectedCount = Atomic<UInt64>(0)
    private let unknownCount = Atomic<UInt64>(0)

    var rejected: UInt64 { rejectedCount.load(ordering: .relaxed) }
    var unknown: UInt64 { unknownCount.load(ordering: .relaxed) }

    /// Fails a proposal, and counts it by its outcome.
    func fail(_ proposal: Proposal, _ error: RaftError) {
        switch error.outcome {
        case .rejected: rejectedCount.wrappingAdd(1, ordering: .relaxed)
        case .unknown: unknownCount.wrappingAdd(1, ordering: .relaxed)
        case .committed: break
        }
        proposal.fail(error)
    }
}
