import RaftMembership
import RaftTracing

// Accepts or rejects proposals and reads, and fails those that get no answer.
extension Driver {
    /// Returns the proposals that fit into the queue, and fails the others as overloaded.
    /// - Parameter areSpecial: whether some of them have a fence or a session.
    func admitted(_ proposals: [Proposal], areSpecial: Bool) -> [Proposal] {
        if let failure {
            for proposal in proposals { proposalTally.fail(proposal, failureForCalls(failure)) }
            return []
        }
        var proposals = areSpecial ? withoutFenced(proposals) : proposals
        if proposals.contains(where: { $0.version > 1 }) { proposals = withoutTooNew(proposals) }
        let room = max(0, options.inboxCalls - calls.proposals.count - applierBacklog)
        if proposals.count > room {
            for proposal in proposals.dropFirst(room) { proposalTally.fail(proposal, .tooManyCalls) }
            proposals.removeLast(proposals.count - room)
        }
        return proposals
    }

    /// Fails proposals that may only be appended in another term, and returns the others.
    private func withoutFenced(_ proposals: [Proposal]) -> [Proposal] {
        let term = engine.term
        return proposals.filter { proposal in
            guard let fence = proposal.fence, fence != term else { return true }
            proposalTally.fail(
                proposal,
                RaftError(
                    .termChanged, "the term is \(term) and not \(fence): what the command was made from may be old"))
            return false
        }
    }

    /// Fails proposals that need a later version of the machine than the one in use, and returns the others (rule C9).
    private func withoutTooNew(_ proposals: [Proposal]) -> [Proposal] {
        if options.breaks(.proposeTooEarly) { return proposals }
        // The engine refuses proposals without a cluster.
        if engine.membership.isEmpty { return proposals }
        let version = engine.settledVersion
        return proposals.filter { proposal in
            guard proposal.version > version else { return true }
            let missing = engine.members(without: proposal.version)
            var reason = "all members know it, so it will be used soon: try again"
            if options.holdsVersion { reason = "all members know it, but it is held: run `raftctl raise-version`" }
            if !missing.isEmpty { reason = "\(Self.list(missing)) an older release, or no connection to this node" }
            proposalTally.fail(
                proposal,
                RaftError(
                    .notSupported,
                    "the command needs version \(proposal.version) of the machine, and the cluster uses \(version): "
                        + reason))
            return false
        }
    }

    func request(_ read: MachineRead, _ kind: ReadKind) {
        // Reads of any age still work on a node that has failed, until it is shut down.
        if let failure, kind != .anyAge || isStopped {
            observers.readFailed()
            read.fail(failureForCalls(failure))
            return
        }
        var isHalted = engine.halt != nil
        if options.breaks(.readHalted) { isHalted = false }
        guard !isHalted else {
            observers.readFailed()
            read.fail(halted)
            return
        }
        guard calls.reads.count + machine.applier.queuedCount < options.inboxCalls else {
            observers.readFailed()
            read.fail(.tooManyCalls)
            return
        }
        if kind == .anyAge {
            var hasMachine = !engine.isWitness
            if options.breaks(.readAtWitness) { hasMachine = true }
            if hasMachine {
                submit(.read(read, .round))
                return
            }
        }
        calls.lastRead += 1
        calls.reads[calls.lastRead] = read
        observers.latencies.readRequested(calls.lastRead, at: now)
        if let spans, let trace = read.trace { spans.readRequested(calls.lastRead, trace) }
        step(.readRequested(ReadID(rawValue: calls.lastRead), kind))
    }

    func abandon(after index: LogIndex) {
        observers.latencies.abandoned(after: index)
        let lost = calls.proposals.take(after: index)
        guard !lost.isEmpty else { return }
        if options.breaks(.forgetAbandonedProposals) { return }
        tracer.notice(
            .proposalsLost, "\(lost.count) proposals lost their leader, or its disk: their outcome is unknown",
            fields: [.count(lost.count), .index(index.rawValue)])
        for waiter in lost { proposalTally.fail(waiter.proposal, abandoned) }
    }
}
