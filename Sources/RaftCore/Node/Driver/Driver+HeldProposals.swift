import DequeModule
import RaftMembership

extension Driver {
    /// The proposals in all queues of this node. None of the queues may run meanwhile.
    ///
    /// A call whose proposal is not among them can never complete (rule W1). A new place in which proposals wait must
    /// be added here, or the simulator reports their callers as dropped.
    package var heldProposals: [Proposal] {
        let queued = mailbox.queued
        var held = queued.proposals
        for (_, mail) in queued.mail {
            switch mail {
            case .writeLock(.proposed(_, _, let proposal)): held.append(proposal)
            case .writeLock(.heavy(let command)): held += command.proposal.map { [$0] } ?? []
            default: break
            }
        }
        held += admission.held.waiting
        held += lock.proposals
        held += applyQueue.forwarded.calls(after: 0, maximumBytes: .max).map(\.proposal)
        var undecided = calls.undecided
        held += undecided.removeAll()
        held += applyQueue.waiters.all.map(\.proposal)
        for case .apply(_, _, let waiters) in applyQueue.applier.pendingRequests {
            held += waiters.all.map(\.proposal)
        }
        return held
    }
}
