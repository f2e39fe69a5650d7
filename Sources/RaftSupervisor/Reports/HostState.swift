package import RaftMembership

/// The facts about a node's process and host, which only its runner can know.
package struct HostState: Sendable {
    /// Whether the node is about to stop.
    package var isStopping = false
    /// Whether each gateway that runs is open, by name.
    package var gateways: [String: Bool] = [:]
    /// Whether a gateway has stopped accepting clients permanently. Gateways stop before their node does.
    package var hasStoppedGateway = false
    /// The time up to which the archive can restore all entries, in milliseconds since 1970.
    package var restorableTime: UInt64?

    // These go into the node's report, where `MemberReport` describes them.
    package var founders: [NodeID]?
    package var deployment: Deployment?
    package var architecture: String?
    package var problems: [ReportedProblem] = []
    package var gauges: [ReportedGauge] = []
    package var usedBytes: UInt64?
    package var freeBytes: UInt64?
    package var archiver: ArchiverStatus?

    package init() {}

    /// The name of a gateway that is closed; nil if all are open.
    var closedGateway: String? { gateways.filter { !$0.value }.keys.min() }

    func populate(_ report: inout MemberReport) {
        let open = gateways.filter(\.value).keys.sorted()
        report.openGateways = open.isEmpty ? nil : open
        report.founders = founders
        report.deployment = deployment
        report.architecture = architecture
        report.problems = problems
        report.gauges = gauges
        report.usedBytes = usedBytes
        report.freeBytes = freeBytes
        report.archiver = archiver
    }
}
