import RaftClient
import RaftCore
import RaftMembership
import RaftTracing

/// The status of several nodes, as far as they answered.
struct StatusReport {
    struct Row {
        var address: RaftAddress
        var result: Result<RaftStatus, RaftError>
    }

    var rows: [Row]

    var answers: [RaftStatus] { rows.compactMap { try? $0.result.get() } }

    /// The leader with the latest term among the nodes that answered.
    var leader: RaftStatus? { answers.filter { $0.role == .leader }.max { $0.term < $1.term } }

    /// Returns the failure of a command that got no answer from any node.
    func noAnswer(within timeout: TimeArgument) -> Failure {
        let reasons = rows.compactMap { row -> String? in
            if case .failure(let error) = row.result { error.message } else { nil }
        }
        return Failure(
            .unreachable,
            "no node answered within \(timeout): \(reasons.joined(separator: "; ")): check the endpoints and the nodes")
    }

    /// A table with node, role, term, leader, commit, applied, last, snapshot, the version of the state machine in use,
    /// and the lag of each peer.
    var table: String {
        var table = TextTable(
            "NODE", "ROLE", "TERM", "LEADER", "COMMIT", "APPLIED", "LAST", "SNAPSHOT", "VERSION", "LAG", "ENDPOINT")
        var failures: [String] = []
        for row in rows {
            switch row.result {
            case .success(let status):
                table.add([
                    "\(status.member.id)", status.role.rawValue, "\(status.term)",
                    status.leader.map { "\($0.id)" } ?? "-",
                    "\(status.commitIndex)", "\(status.appliedIndex)", "\(status.lastIndex)",
                    "\(status.snapshotIndex)", "\(status.membership.machineVersion)", Self.lag(status),
                    "\(row.address)",
                ])
                if status.isDiskFull {
                    failures.append(
                        "node \(status.member.id) accepts no writes, because its disk is full: free some space")
                }
                if let halt = status.halt {
                    failures.append(
                        "the state machine of node \(status.member.id) has halted before entry \(halt.index): "
                            + halt.reason
                    )
                }
                failures += status.unreachableMembers.map { Self.warning(ofUnreachable: $0, status) }
                if status.role == .leader, let obstacle = Self.outdatedMembers(status) { failures.append(obstacle) }
                if let failure = status.failure { failures.append("node \(status.member.id) has stopped: \(failure)") }
            case .failure(let error):
                table.add(["-", "unreachable"] + Array(repeating: "-", count: 8) + ["\(row.address)"])
                failures.append(error.message)
            }
        }
        return table.text + (libraries + failures).map { EscapedText.line($0) + "\n" }.joined()
    }

    /// A line for each library that state machines name, such as `SQLite 3.40.1: node 1, 2`.
    private var libraries: [String] {
        Set(answers.compactMap(\.library)).sorted().map { library in
            "\(library): node " + answers.filter { $0.library == library }.map { "\($0.node)" }.joined(separator: ", ")
        }
    }

    private static func warning(ofUnreachable id: NodeID, _ status: RaftStatus) -> String {
        let record = status.membership.members.first { $0.member.id == id }
        let addresses = record?.addresses.joined(separator: ", ") ?? "-"
        return "node \(status.member.id) cannot reach node \(id) at its recorded address, \(addresses): correct it "
            + "with raftctl member address \(id)=ADDRESS"
    }

    /// Returns a line about what keeps the cluster from using a later version of the state machine; nil if nothing
    /// does.
    static func outdatedMembers(_ status: RaftStatus) -> String? {
        if let version = status.availableVersion {
            return "the cluster holds version \(status.membership.machineVersion) of the state machine, and all "
                + "members know version \(version): run raftctl raise-version to use it"
        }
        guard !status.outdatedMembers.isEmpty else { return nil }
        let nodes = status.outdatedMembers.map { "\($0)" }.joined(separator: ", ")
        return
            "the cluster uses version \(status.membership.machineVersion) of the state machine until these nodes are "
            + "upgraded and connected: \(nodes)"
    }

    /// Returns the number of entries that each peer lacks according to the leader, such as `2:0 3:15`.
    private static func lag(_ status: RaftStatus) -> String {
        guard !status.peers.isEmpty else { return "-" }
        return status.peers.sorted { $0.id < $1.id }.map { peer in
            let state = peer.state == "replicate" ? "" : "(\(peer.state))"
            return "\(peer.id):\(max(0, status.lastIndex - peer.matchIndex))\(state)"
        }.joined(separator: " ")
    }
}
