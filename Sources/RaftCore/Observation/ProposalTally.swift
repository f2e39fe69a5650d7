import Synchronization

/// Counters of proposals that end without an output. Any thread may use them.
final class ProposalTally: Sendable {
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
