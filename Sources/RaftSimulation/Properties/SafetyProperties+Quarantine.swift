import RaftCore
import RaftMembership

// Nothing comes from a state after a verdict has reached its node (rule H4).
extension SafetyProperties {
    /// Checks that a node sends no part of its state while the last configuration in its log quarantines it.
    func checkQuarantine(_ engine: RaftEngine, on node: SimulatedNode) {
        guard engine.transfers.contains(where: { $0.snapshot.size > 0 }), node.hasVerdict(engine) else { return }
        for case .installSnapshot(let request) in engine.effects.messages.map(\.message)
        where request.snapshot.size > 0 && node.seen.configuration == engine.effective.id {
            fail("H4", "node \(node.id) is quarantined, but sends snapshot \(request.snapshot.id)")
        }
    }

    /// Checks that a node which returns the output of a command is not quarantined.
    func checkOutput(at index: LogIndex, on process: SimulatedProcess) {
        guard let engine = process.driver?.engine, process.node.hasVerdict(engine) else { return }
        fail("H4", "node \(process.node.id) is quarantined, but returns the output of entry \(index)")
    }
}

extension SimulatedNode {
    /// Returns whether the configuration of this node's engine quarantines it, whatever the engine concludes from that.
    func hasVerdict(_ engine: RaftEngine) -> Bool { engine.membership.audit.isQuarantined(id) }
}
