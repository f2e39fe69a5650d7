import RaftCore
import RaftMembership

// A witness never leads, and it rejects every candidate whose log is behind its own (rules X3, X4).
extension Diagnosis {
    /// The problem of a quorum that can elect no leader, because a witness is ahead of every reachable full voter; nil
    /// if an election can succeed, or if the reports do not tell.
    var witnessAhead: Problem? {
        guard leader == nil, hasQuorum else { return nil }
        /// Returns the end of a member's log. That of a member with a leader may have grown since its report.
        func last(of row: Row) -> LogID? {
            guard let status = row.report?.status, status.leader == nil else { return nil }
            return LogID(term: status.lastTerm, index: status.lastIndex)
        }
        let voters = members.filter { $0.votes && $0.silence == nil && !$0.hasLostData }
        let candidates = voters.filter { !$0.record.isWitness }
        let ends = candidates.compactMap { last(of: $0) }
        guard ends.count == candidates.count, let best = ends.max() else { return nil }
        let witnesses = voters.filter { (last(of: $0) ?? best) > best }.map(\.id)
        let supporters = voters.map(\.id).filter { !witnesses.contains($0) }
        let fullVoters = members.filter { $0.votes && !$0.record.isWitness }
        let missing = fullVoters.filter { $0.silence != nil || $0.hasLostData }.map(\.id)
        let spare = spareVoters { supporters.contains($0.id) }
        guard spare < 0, let witness = witnesses.first, !missing.isEmpty else { return nil }
        let nodes = missing.map { "node \($0)" }.joined(separator: " or ")
        return Problem(
            kind: .witnessAhead, severity: .critical, node: nil,
            message: "the cluster waits for \(nodes): witness \(witness) has a later log than every reachable full "
                + "voter, so none of them can be elected",
            advice: "bring back \(nodes) with its data; waiting loses no write", command: Problem.watch)
    }
}
