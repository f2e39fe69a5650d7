package import RaftCore
package import RaftMembership

extension Raft {
    /// Carries out a decision of ``AuditPolicy``, which it has made under the audit `previous`.
    package func perform(_ action: AuditPolicy.Action, under previous: StateAudit) {
        switch action {
        case .record(let audit): proposeAudit(audit, replacing: previous)
        case .compare: beginComparison(isScrub: true)
        case .retest: beginRetest()
        case .passProbation: endProbation(hasPassed: true)
        case .endProbation: endProbation(hasPassed: false)
        case .takeSnapshot: driver.submit(.snapshot(compacts: false) { _ in })
        case .trustState: trustInheritedState()
        }
    }
}
