import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

/// The status of several nodes, as far as they answered.
struct StatusReport {
    struct Row {
        var address: RaftAddress
        var result: Result<RaftStatus, RaftError>
        /// The node's view of the whole cluster, if it was asked for that.
        var view: ClusterView?

        /// Whether the node could not be reached or has not answered, as while it starts.
        var isSilent: Bool {
            guard case .failure(let error) = result else { return false }
            return error.isUnanswered || error.code == .unreachable
        }

        /// The reason why the node gave no status; nil if it did.
        var failure: String? {
            guard case .failure(let error) = result else { return nil }
            // The client's own message has no address, and only the time of the last attempt.
            return error.isUnanswered ? "\(address) does not answer" : error.message
        }
    }

    var rows: [Row]

    var answers: [RaftStatus] { rows.compactMap { try? $0.result.get() } }

    /// The leader with the latest term among the nodes that answered.
    var leader: RaftStatus? { answers.filter { $0.role == .leader }.max { $0.term < $1.term } }

    /// The name of the cluster of the first node that answered.
    var clusterName: String? { answers.first?.clusterName }

    /// Whether every address has led to another cluster than the wanted one.
    var isOfOtherClusters: Bool {
        rows.allSatisfy { row in
            guard case .failure(let error) = row.result else { return false }
            return error.code == .wrongCluster
        }
    }

    /// Replaces the answers of nodes that do not have ``clusterName`` with errors.
    mutating func rejectOtherClusters() {
        guard let expected = clusterName else { return }
        rows = rows.map { row in
            guard case .success(let status) = row.result, status.clusterName != expected else { return row }
            let error = RaftError.wrongCluster(status.clusterName, at: row.address, expected: expected)
            return Row(address: row.address, result: .failure(error))
        }
    }

    /// Returns the failure of a command that got no answer from any node.
    func noAnswer(within timeout: TimeArgument) -> Failure {
        let reasons = rows.compactMap(\.failure)
        if isOfOtherClusters { return Failure(.refused, reasons.joined(separator: "; "), code: .wrongCluster) }
        return Failure(
            .unreachable,
            "no node answered within \(timeout): \(reasons.joined(separator: "; ")): check the endpoints and the nodes")
    }

    /// The failure of a command whose endpoints have more than one cluster identity; nil if they do not.
    var splitBrain: Failure? {
        let identities = Set(answers.compactMap(\.cluster)).sorted()
        guard identities.count > 1 else { return nil }
        let groups = identities.map { identity in
            "\(identity) on node " + Diagnosis.list(answers.filter { $0.cluster == identity }.map(\.node))
        }
        return Failure(
            .statesDiverged,
            "the endpoints have \(identities.count) cluster identities (\(groups.joined(separator: "; "))): see "
                + "“Split brain” in the guide “Quorum problems”")
    }

    /// Returns the failure of `raftctl status` after it has printed this report; nil if it succeeds.
    /// - Parameter isStrict: Whether a degraded cluster is a failure also without a critical problem.
    func failure(isStrict: Bool) -> Failure? {
        if let splitBrain { return splitBrain }
        guard let diagnosis else { return nil }
        guard diagnosis.namesakes.isEmpty else {
            return Failure(.statesDiverged, "a node has the name of this cluster, but another identity")
        }
        return switch diagnosis.level {
        case .unavailable: Failure(.unavailable, "the cluster is not writable")
        case .degraded where diagnosis.problems.contains(where: { $0.severity == .critical }):
            Failure(.degraded, "the cluster has a critical problem")
        case .degraded: isStrict ? Failure(.degraded, "the cluster is not healthy") : nil
        case .healthy: nil
        }
    }

    /// The diagnosis of the node that sees most; nil if no node has answered with a view.
    var diagnosis: Diagnosis? {
        // A node that is partitioned sees less than the others. Among restores that wait, the lowest id stays.
        func rank(_ diagnosis: Diagnosis) -> (Int, Term, Int, UInt64) {
            let own = diagnosis.view.own.status
            if own.pendingRestore != nil { return (1, .zero, 0, .max - own.node.rawValue) }
            let level = diagnosis.members.isEmpty ? 0 : diagnosis.level == .unavailable ? 1 : 2
            return (level, diagnosis.authority.status.term, diagnosis.view.others.count, 0)
        }
        return rows.compactMap(\.view).map { Diagnosis($0, endpoints: answers) }.max { rank($0) < rank($1) }
    }

    /// Returns the text of `raftctl status`: the best diagnosis, and a line for each endpoint that is not part of it.
    func text(isVerbose: Bool) -> String {
        guard let best = diagnosis else { return "" }
        let notes = rows.compactMap { row -> String? in
            switch row.result {
            case .failure: return row.failure
            case .success(let status):
                let own = best.view.own.status
                let isShown = status.member == own.member || best.members.contains { $0.id == status.node }
                if status.membership.isEmpty,
                    best.members.contains(where: { $0.id == status.node && $0.silence != nil })
                {
                    return
                        "node \(status.node) at \(row.address) has lost its data, and counts in no quorum"
                }
                if isShown, status.cluster == own.cluster || status.cluster == nil { return nil }
                if best.namesakes.contains(where: { $0.member == status.member }) {
                    return "node \(status.node) at \(row.address) has another cluster identity"
                }
                return "node \(status.node) at \(row.address) is not a member of this cluster"
            }
        }
        return best.text(isVerbose: isVerbose) + notes.map { EscapedText.line($0) + "\n" }.joined()
    }
}
