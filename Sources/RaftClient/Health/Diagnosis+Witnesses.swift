import RaftCore
import RaftMembership

// A witness never leads, and it rejects every candidate whose log is behind its own (rules X3, X4).
extension Diagnosis {
    /// Returns the problem of a voter that is out; nil if it is not, or if one of its other problems is the cause.
    func problem(ofOutVoter row: Row, besides others: [Problem]) -> Problem? {
        let causes: [Problem.Kind] = [
            .unreachable, .wrongAddress, .noLeader, .stopped, .halted, .diskFull, .diskStalled, .lostData, .corrupt,
            .snapshot, .transferAborted, .lagging,
        ]
        guard row.isOut, !others.contains(where: { causes.contains($0.kind) }) else { return nil }
        // After an election every full peer is out until its first acknowledgement, which needs no operator.
        let isNewLeader = view.leader?.hasCommittedInTerm == false
        return Problem(
            kind: .outVoter, severity: isNewLeader ? .notice : .warning, node: row.id,
            message: "node \(row.id) may lack entries that a witness has, so it cannot take over yet",
            advice: "wait; if this lasts, see whether its disk or the network is slow", command: Problem.watch)
    }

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
