import RaftCore
import RaftMembership

/// The facts for operators that a node retains while the member that has reported them is offline.
struct LastKnownFacts {
    private(set) var times = MaintenanceTimes()
    private var deployments: [NodeID: Deployment] = [:]
    private var snapshots: UInt64 = 0
    private var backups: UInt64 = 0

    /// Records the counters of this node's snapshots and backups. All times are in milliseconds since 1970.
    mutating func record(snapshots: UInt64, backups: UInt64, at time: UInt64) {
        if exchange(&self.snapshots, with: snapshots) < snapshots { times.snapshot = time }
        if exchange(&self.backups, with: backups) < backups { times.backup = time }
    }

    mutating func recordComparison(at time: UInt64) { times.verify = time }

    mutating func recordArchive(upTo time: UInt64) { times.archive = max(times.archive ?? 0, time) }

    /// Records the facts in a view, and returns it with the maintenance times and the deployments of offline members.
    mutating func merge(_ view: ClusterView, at time: UInt64) -> ClusterView {
        let own = view.own.status
        for report in view.others where report.status.cluster == own.cluster {
            let node = report.status.node
            deployments[node] = report.deployment ?? Deployment(of: node, .embedded)
            deployments[node]?.node = node
            times.merge(report.maintenance ?? MaintenanceTimes(), now: time)
        }
        deployments = deployments.filter { own.membership.kind(of: $0.key) != nil }
        let present = Set(view.others.map(\.status.node))
        var view = view
        view.offline = deployments.values.filter { !present.contains($0.node) }.sorted { $0.node < $1.node }
        view.own.maintenance = times
        return view
    }
}
