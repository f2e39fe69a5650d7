package import RaftCore
import RaftMembership

/// Applies ``Liveness`` to the counters of a node. It never waits for the node, which may hang.
package struct LivenessProbe: Sendable {
    /// The time for which a part of the node may hang before `/livez` fails.
    package static let limit = Duration.seconds(30)

    private let counters: LivenessCounters
    private let crashes: CrashCounter
    private var liveness = Liveness()
    /// The applied index of this node; nil before its first status.
    private var applied: LogIndex?
    private var appliedElsewhere = LogIndex.zero

    package init(of raft: Raft<some StateMachine>) {
        counters = raft.liveness
        crashes = raft.crashes
    }

    /// Records how far this node and the other members have applied the log.
    package mutating func record(_ status: RaftStatus, others: [RaftStatus]) {
        if applied == nil {
            // Each start replays the committed entries again.
            liveness.exemptThrough = max(crashes.hungEntry, status.commitIndex)
        }
        applied = status.appliedIndex
        appliedElsewhere = others.map(\.appliedIndex).max() ?? .zero
    }

    /// Samples the progress of the node's parts. The caller must then ping them, so that idle ones make progress too.
    package mutating func sample(at now: Duration) { liveness.record(reading, at: now) }

    /// Returns whether no part has hung for `limit`. The next process learns of an entry that has failed this probe.
    package func probe(limit: Duration, at now: Duration) -> RaftProbe {
        let reading = reading
        let parts = liveness.hungParts(in: reading, for: limit, at: now)
        guard !parts.isEmpty else { return RaftProbe(isPassing: true, reason: "the node runs") }
        if parts.contains(.stateMachine), let entry = reading.entry {
            crashes.hungEntry = entry
        }
        let names = parts.map(\.rawValue).joined(separator: " and ")
        return RaftProbe(isPassing: false, reason: "\(names) \(parts.count == 1 ? "makes" : "make") no progress")
    }

    private var reading: Liveness.Reading {
        Liveness.Reading(
            steps: [.eventLoop: counters.driver, .storage: counters.storage, .stateMachine: counters.machine],
            entry: applied.flatMap(crashes.currentEntry(after:)), appliedElsewhere: appliedElsewhere)
    }
}
