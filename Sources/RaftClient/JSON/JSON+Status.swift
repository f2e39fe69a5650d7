package import RaftCore
package import RaftMembership

extension JSON {
    /// Returns the status of one node with its diagnosis: the document of `raftctl status --output json`, and of
    /// `/cluster.json`. Scripts and the page for operators rely on its names.
    package static func status(_ diagnosis: Diagnosis) -> JSON {
        let own = diagnosis.view.own.status
        var json = status(own)
        let problems = diagnosis.problems.map { problem -> JSON in
            var json: JSON = [
                "kind": problem.kind.rawValue, "severity": problem.severity.rawValue, "node": problem.node?.rawValue,
                "message": problem.message, "advice": problem.advice, "command": problem.command,
            ]
            if !problem.steps.isEmpty { json.add("steps", problem.steps) }
            return json
        }
        let times = diagnosis.view.own.maintenance
        let health: JSON = [
            "level": diagnosis.level.rawValue, "headline": diagnosis.headline, "canLose": diagnosis.canLose,
            "writable": diagnosis.level != .unavailable, "canLoseZone": diagnosis.assessment.canLoseZone,
            "leader": diagnosis.leader?.rawValue, "problems": problems,
            "members": diagnosis.members.map { member($0, of: diagnosis) },
            "lastResort": diagnosis.lastResort.map { ["advice": $0.advice, "command": $0.command] as JSON },
            "maintenance": [
                "snapshot": times?.snapshot, "backup": times?.backup, "verify": times?.verify,
                "archive": times?.archive,
            ] as JSON,
        ]
        json.add("health", health)
        return json
    }

    private static func member(_ row: Diagnosis.Row, of diagnosis: Diagnosis) -> JSON {
        let deployment = diagnosis.view.deployment(of: row.id)
        let report = row.report
        return [
            "id": row.id.rawValue, "role": row.role.rawValue, "votes": row.votes, "address": row.record.addresses.first,
            "release": deployment.release, "library": report?.status.library, "page": deployment.page,
            "state": row.state.rawValue, "reachable": row.silence == nil, "silentMs": row.silence?.milliseconds,
            "term": report?.status.term.rawValue, "appliedIndex": report?.status.appliedIndex.rawValue, "lag": row.lag,
            "usedBytes": report?.usedBytes, "freeBytes": report?.freeBytes, "snapshot": diagnosis.transfer(to: row),
            "stores": row.standing.stores, "serves": row.standing.serves, "reaches": row.standing.reaches,
            "gauges": report?.gauges ?? [ReportedGauge](), "zone": row.standing.zone,
        ]
    }

    /// Returns the status of one node.
    package static func status(_ status: RaftStatus) -> JSON {
        let queues = status.queues
        let latencies = status.latencies
        return [
            "cluster": status.clusterName,
            "clusterId": status.cluster.map { "\($0)" },
            "id": status.member.id.rawValue,
            "role": status.role.rawValue,
            "term": status.term.rawValue,
            "leader": status.leader?.id.rawValue,
            "commitIndex": status.commitIndex.rawValue,
            "appliedIndex": status.appliedIndex.rawValue,
            "flushedIndex": status.flushedIndex.rawValue,
            "lastIndex": status.lastIndex.rawValue,
            "snapshotIndex": status.snapshotIndex.rawValue,
            "purgedIndex": status.purgedIndex.rawValue,
            "pendingProposals": status.pendingProposals,
            "uncommittedBytes": status.uncommittedBytes,
            "openSessions": status.openSessions,
            "writeLock": status.writeLock.map { lock -> JSON in
                [
                    "heldMs": lock.heldFor.milliseconds, "waitingRequests": lock.waitingRequests,
                    "waitingCommands": lock.waitingCommands,
                ]
            },
            "leaseMs": status.lease?.milliseconds,
            "queues": [
                "inbox": queues.inbox, "reads": queues.reads, "writes": queues.writes, "machine": queues.machine,
            ],
            "latencies": [
                "write": latencies.write, "commit": latencies.commit, "apply": latencies.apply, "read": latencies.read,
            ].mapValues(latency),
            "diskFull": status.isDiskFull,
            "lowOnSpace": status.isLowOnSpace,
            "diskOutgrown": status.hasOutgrownDisk,
            "halt": status.halt.map { ["index": $0.index.rawValue, "reason": $0.reason] as JSON },
            "failure": status.failure,
            "library": status.library,
            "libraryInUse": status.libraryInUse,
            "nextLibrary": status.nextLibrary,
            "members": members(status),
            "membership": membership(status),
            "unreachableMembers": status.unreachableMembers.map(\.rawValue),
            "outdatedMembers": status.outdatedMembers.map(\.rawValue),
        ]
    }

    private static func latency(_ latency: RaftStatus.Latency) -> JSON {
        [
            "count": latency.count, "totalNs": latency.total.nanoseconds, "meanNs": latency.mean?.nanoseconds,
            "lastNs": latency.last.nanoseconds, "longestNs": latency.longest.nanoseconds,
            "recentNs": latency.recent?.nanoseconds,
        ]
    }

    /// Returns the membership's position in the log, or nil if there is none.
    package static func membership(_ status: RaftStatus) -> JSON? {
        guard !status.membership.isEmpty else { return nil }
        return [
            "index": status.membershipID.index.rawValue, "term": status.membershipID.term.rawValue,
            "committed": status.isMembershipCommitted, "machineVersion": status.membership.machineVersion,
        ]
    }

    /// Returns the members that the node knows. Only a leader knows `matchIndex`, `state` and `lastContactMs` of other
    /// members; elsewhere they are null.
    package static func members(_ status: RaftStatus) -> [JSON] {
        status.membership.members.map { record in
            let id = record.member.id
            let isSelf = id == status.member.id
            let peer = status.peers.first { $0.id == id }
            var json: JSON = [
                "id": id.rawValue,
                "role": role(of: record, status),
                "address": record.addresses.first,
                "matchIndex": (isSelf ? status.flushedIndex : peer?.matchIndex)?.rawValue,
                "state": (isSelf ? "self" : peer?.state) as String?,
                "lastContactMs": (isSelf ? Duration.zero : peer?.lastContact)?.milliseconds,
                "roundTripNs": peer?.roundTrip?.nanoseconds,
                "inflightEntries": peer?.inflightEntries,
                "snapshot": peer?.snapshot,
            ]
            if let aborted = peer?.abortedTransfers { json.add("abortedTransfers", aborted) }
            return json
        }
    }

    /// Returns the role of a member according to `status`.
    package static func role(of record: Membership.Record, _ status: RaftStatus) -> String {
        if status.leader?.id == record.member.id { return "leader" }
        return status.membership.isVoter(record.member.id) ? "follower" : "learner"
    }
}
