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
        return table.text + failures.map { EscapedText.line($0) + "\n" }.joined()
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

extension JSON {
    /// Returns the object that `status --output json` prints.
    static func status(_ status: RaftStatus) -> JSON {
        .object([
            ("cluster", .string(status.clusterName)),
            ("clusterId", .string(status.cluster.map { "\($0)" })),
            ("id", .number(status.member.id.rawValue)),
            ("role", .string(status.role.rawValue)),
            ("term", .number(status.term.rawValue)),
            ("leader", .number(status.leader?.id.rawValue)),
            ("commitIndex", .number(status.commitIndex.rawValue)),
            ("appliedIndex", .number(status.appliedIndex.rawValue)),
            ("flushedIndex", .number(status.flushedIndex.rawValue)),
            ("lastIndex", .number(status.lastIndex.rawValue)),
            ("snapshotIndex", .number(status.snapshotIndex.rawValue)),
            ("purgedIndex", .number(status.purgedIndex.rawValue)),
            ("pendingProposals", .number(UInt64(clamping: status.pendingProposals))),
            ("uncommittedBytes", .number(UInt64(clamping: status.uncommittedBytes))),
            ("openSessions", .number(UInt64(clamping: status.openSessions))),
            ("leaseMs", .number(status.lease?.milliseconds)),
            ("queues", queues(status.queues)),
            ("latencies", latencies(status.latencies)),
            ("diskFull", .bool(status.isDiskFull)),
            ("halt", halt(status.halt)),
            ("failure", .string(status.failure)),
            ("members", members(status)),
            // Placed after the members, because scripts that search for a field by name stop at the first match.
            ("membership", membership(status)),
            ("unreachableMembers", .array(status.unreachableMembers.map { .number($0.rawValue) })),
            ("outdatedMembers", .array(status.outdatedMembers.map { .number($0.rawValue) })),
        ])
    }

    /// Returns the entry before which the state machine has halted, or null if it works.
    private static func halt(_ halt: RaftStatus.Halt?) -> JSON {
        guard let halt else { return nil }
        return .object([("index", .number(halt.index.rawValue)), ("reason", .string(halt.reason))])
    }

    /// Returns the membership's position in the log, or null if there is none.
    static func membership(_ status: RaftStatus) -> JSON {
        guard !status.membership.isEmpty else { return nil }
        return .object([
            ("index", .number(status.membershipID.index.rawValue)),
            ("term", .number(status.membershipID.term.rawValue)),
            ("committed", .bool(status.isMembershipCommitted)),
            ("machineVersion", .number(UInt64(clamping: status.membership.machineVersion))),
        ])
    }

    /// Returns the members that the node knows. Only a leader knows `matchIndex`, `state` and `lastContactMs` of other
    /// members; elsewhere they are null.
    static func members(_ status: RaftStatus) -> JSON {
        .array(
            status.membership.members.map { record in
                let id = record.member.id
                let isSelf = id == status.member.id
                let peer = status.peers.first { $0.id == id }
                return .object([
                    ("id", .number(id.rawValue)),
                    ("role", .string(role(of: record, status))),
                    ("address", .string(record.addresses.first)),
                    ("matchIndex", .number(isSelf ? status.flushedIndex.rawValue : peer?.matchIndex.rawValue)),
                    ("state", .string(isSelf ? "self" : peer?.state)),
                    ("lastContactMs", .number(isSelf ? 0 : peer?.lastContact?.milliseconds)),
                    ("roundTripNs", .number(peer?.roundTrip?.nanoseconds)),
                    ("inflightEntries", .number((peer?.inflightEntries).map { UInt64(clamping: $0) })),
                    ("snapshot", transfer(peer?.snapshot)),
                ])
            })
    }

    /// Returns the progress of a snapshot transfer to a member.
    private static func transfer(_ transfer: RaftStatus.Transfer?) -> JSON {
        guard let transfer else { return nil }
        return .object([
            ("index", .number(transfer.index.rawValue)), ("bytes", .number(transfer.bytes)),
            ("acknowledgedBytes", .number(transfer.acknowledgedBytes)),
        ])
    }

    /// Returns the role of a member according to `status`.
    static func role(of record: Membership.Record, _ status: RaftStatus) -> String {
        if status.leader?.id == record.member.id { return "leader" }
        if record.isWitness { return "witness" }
        return status.membership.isVoter(record.member.id) ? "follower" : "learner"
    }
}
