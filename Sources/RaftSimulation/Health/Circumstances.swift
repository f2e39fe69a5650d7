import RaftCore
import RaftMembership

/// The faults and the configuration of one node. A claim about health assumes that those of all nodes stay the same.
///
/// A latent fault, such as a corrupt row or a defect at the next command, begins when the node runs into it.
struct Circumstances: Equatable {
    private let id: NodeID
    /// The number of its running process; nil if it is down or has failed.
    private let process: Int?
    private let configuration: LogID?
    /// The nodes that its messages do not reach.
    private let cutFrom: [NodeID]
    private let faults: [String]

    init(of node: SimulatedNode, in core: ClusterCore) {
        id = node.id
        process = node.isWorking ? node.starts : nil
        configuration = node.process?.driver?.engine.effective.id
        cutFrom = core.nodes.filter { !core.network.isOpen(node.index, $0.index) }.map(\.id)
        let possible: KeyValuePairs<String, Bool> = [
            "paused": node.pausedUntil ?? .origin > core.world.now,
            "hung apply": node.hungQueues.contains(.machine),
            "hung disk": node.hungQueues.contains(.storage),
            // A write from before the faults were held still completes, and the disk hangs anew after it.
            "delayed write": node.disk.hangsUntil ?? .origin > core.world.now,
            "full disk": node.disk.isFull,
            "low on space": node.process?.space.isLowOnSpace == true,
            "halted": node.process?.driver?.engine.halt != nil,
            "corrupt state": node.process?.hasFoundCorruption == true,
            "lost data": node.corruption != nil,
        ]
        faults = possible.filter(\.value).map(\.key)
    }

    var description: String {
        let cuts = cutFrom.isEmpty ? [] : ["cut from \(cutFrom)"]
        return (["\(id) \(process == nil ? "down" : "up")"] + faults + cuts).joined(separator: ", ")
    }
}

/// The claims of one node about health, at one moment.
struct HealthClaim {
    let node: SimulatedNode
    let standing: Standing
    let assessment: Assessment

    /// Reads the status of a node; nil unless it could answer.
    init?(of node: SimulatedNode, at now: Instant) {
        guard let driver = node.process?.driver, node.pausedUntil ?? .origin <= now else { return nil }
        let status = driver.status(at: node.clock.time(at: now))
        self.node = node
        standing = status.standing
        assessment = status.assessment
    }

    var description: String {
        let flags: KeyValuePairs<String, Bool> = [
            "stores": standing.stores, "serves": standing.serves, "writable": assessment.isWritable,
            "healthy": assessment.isHealthy,
        ]
        let counts = ["\(node.id) reaches \(standing.reaches)", "can lose \(assessment.canLose)"]
        return (counts + flags.filter(\.value).map(\.key)).joined(separator: ", ")
    }
}
