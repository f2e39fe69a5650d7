import RaftMembership

extension Scenario {
    /// Leadership is transferred to a named follower, to the best one, and to every member in turn. Each transfer
    /// must succeed, and no other node may campaign (rules T1, T2).
    package static let leadershipTransfer = Scenario("Hand leadership over to one member after the other, under load") {
        run in
        let leader = try await run.leader()
        let elections = try await run.cluster.leadersByTerm().count
        var calls = 0
        var targets: [NodeID?] = [run.others(than: leader).last, nil]
        targets += run.nodes.map(Optional.some)
        for target in targets {
            calls += try await run.transferLeadership(to: target)
            try await run.serves("after leadership went to \(target.map { "node \($0)" } ?? "the best member")")
        }
        guard run.cluster.keepsTime else { return }
        let won = try await run.cluster.leadersByTerm().count - elections
        if won > calls {
            throw ScenarioFailure(.needlessElection, "\(calls) handovers led to \(won) elections")
        }
    }

    /// Every member, including the leader, is replaced by an empty node, each by one change (rules M3, M4, M6).
    package static let replaceEveryMember = Scenario(
        "Replace every member by a fresh node, one after the other, under load", needsSpares: true
    ) { run in
        let newMembers = Array(run.cluster.spares.prefix(run.nodes.count))
        for (old, new) in zip(run.nodes, newMembers) {
            try await run.cluster.start(new)
            try await run.setMembers(run.others(than: old) + [new])
            try await run.dismiss(old)
            try await run.serves("with node \(new) in place of node \(old)")
        }
    }

    /// All members but one leave, come back with their data together with new nodes, and leave again in one change
    /// (rules M1, M3, M4, M6, M7).
    package static let growAndShrink = Scenario(
        "Shrink to one member, grow to five and shrink to one, under load", needsSpares: true
    ) { run in
        let leader = try await run.leader()
        guard let first = run.others(than: leader).first else { return }
        let former = run.others(than: first)
        for node in former {
            try await run.setMembers(run.others(than: node))
            try await run.dismiss(node)
            try await run.serves("after node \(node) has left")
        }
        // Both former members and nodes that never were members.
        let newMembers = former.prefix(2) + run.cluster.spares.filter { !former.contains($0) }.prefix(2)
        for node in newMembers {
            try await run.cluster.start(node)
            try await run.setMembers(run.nodes + [node])
            try await run.serves("with node \(node)")
        }
        let last = try await run.leader()
        guard let second = run.others(than: last).last else { return }
        let leaving = run.others(than: second)
        try await run.setMembers([second])
        try await run.serves("with node \(second) alone")
        for node in leaving { try await run.dismiss(node) }
    }
}
