package import RaftCore
package import RaftMembership

/// The claims of one node about health, at one moment.
package struct HealthClaim {
    package let node: SimulatedNode
    package let standing: Standing
    package let assessment: Assessment
    /// Whether `/readyz` passes.
    let isReady: Bool
    /// Whether `/readyz?voter` passes.
    let isReadyAsVoter: Bool
    /// Whether its gateway accepts clients; nil if it has none.
    let isGatewayOpen: Bool?
    let isOnProbation: Bool

    /// Reads the status of a node; nil unless it could answer.
    package init?(of node: SimulatedNode, at now: Instant) {
        guard let driver = node.process?.driver, node.pausedUntil ?? .origin <= now else { return nil }
        let status = driver.status(at: node.clock.time(at: now))
        self.node = node
        standing = status.standing
        assessment = status.assessment
        isReady = node.process?.supervisor?.readiness.isPassing == true
        isReadyAsVoter = node.process?.supervisor?.voterReadiness.isPassing == true
        isGatewayOpen = node.process?.supervisor?.isGatewayOpen
        isOnProbation = status.probationFrom != nil
    }

    var description: String {
        let flags: KeyValuePairs<String, Bool> = [
            "stores": standing.stores, "serves": standing.serves, "writable": assessment.isWritable,
            "healthy": assessment.isHealthy, "ready": isReady,
        ]
        let counts = ["\(node.id) reaches \(standing.reaches)", "can lose \(assessment.canLose)"]
        return (counts + flags.filter(\.value).map(\.key)).joined(separator: ", ")
    }
}
