package import RaftCore
import RaftMembership

extension Raft {
    /// Carries out an effect of the supervisor on this node. It never blocks.
    /// - Parameter post: Gets the result, if the effect has one. It is called on any thread, and must not block.
    package func perform(_ action: Supervisor.NodeAction, post: @escaping @Sendable (Supervisor.Input) -> Void) {
        switch action {
        case .sample: vitals { post(.sampled(NodeSample($0, of: self))) }
        case .sampleLeader: leaderView { post(.leaderSampled($0)) }
        case .readStatus(let id): status { post(.statusRead($0, id: id)) }
        case .audit(let decision, let audit): perform(decision, under: audit)
        case .proposeAudit(let audit, let previous): proposeAudit(audit, replacing: previous)
        case .setComparisonsUrgent(let isUrgent): setComparisonsUrgent(isUrgent)
        case .compareRefusals(let theirs, let peer, let own): refusals.compare(own, with: theirs, of: peer)
        case .confirmRefusals(let index): refusals.confirm(through: index)
        case .allowRepair(let index): allowRepair(ofStateAt: index)
        case .setJoinableCluster(let cluster): setJoinableCluster(cluster)
        case .setMemberAddresses(let addresses): setMemberAddresses(addresses)
        case .submit(let request, let requester):
            submit(request, as: requester.callID) { post(.completed(requester, $0)) }
        case .cancel(let requester): giveUp(requester.callID)
        }
    }

    private func perform(_ decision: AuditPolicy.Action, under previous: StateAudit) {
        switch decision {
        case .record(let audit): proposeAudit(audit, replacing: previous)
        case .compare: beginComparison(isScrub: true)
        case .retest: beginRetest()
        case .passProbation: endProbation(hasPassed: true)
        case .endProbation: endProbation(hasPassed: false)
        case .takeSnapshot: driver.submit(.snapshot(compacts: false) { _ in })
        case .trustState: trustInheritedState()
        }
    }

    private func submit(
        _ request: Supervisor.Request, as id: CallID, completion: @escaping AdminCall.Completion<Supervisor.Reply>
    ) {
        @Sendable func complete(_ result: Result<some Any, RaftError>) { completion(result.map { _ in .done }) }
        switch request {
        case .change(let change, let view):
            driver.submit(.change(ChangeRequest(byAutopilot: change, on: view)) { complete($0) }, as: id)
        case .transferLeadership(let target):
            driver.submit(.transfer(to: target, givesUp: false) { complete($0) }, as: id)
        case .compact: driver.submit(.snapshot(compacts: true) { complete($0) }, as: id)
        case .compare: beginComparison(completion: { complete($0) })
        case .bootstrap(let address): bootstrap(aloneAt: address, as: id) { completion($0.map { .formed($0) }) }
        }
    }
}

extension Supervisor.Requester {
    /// The id of its request. These count down from the top, and those of all other callers up from zero.
    fileprivate var callID: CallID {
        switch self {
        case .autopilot: CallID(rawValue: .max)
        case .discovery: CallID(rawValue: .max - 1)
        case .call(let id): CallID(rawValue: .max - 2 - id)
        }
    }
}
