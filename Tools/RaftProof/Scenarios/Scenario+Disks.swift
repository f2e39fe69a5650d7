import RaftCore
import RaftMembership

extension Scenario {
    /// A follower is away until the others have compacted the entries that it needs. It catches up from a snapshot
    /// while clients write. Then a leader is killed right after a snapshot (rules S1, S2, S5, S10).
    package static let compactUnderLoad = Scenario("Compact logs beyond the entries of a dead follower, under load") {
        run in
        let leader = try await run.leader()
        guard let follower = run.others(than: leader).last else { return }
        try await run.cluster.kill(follower)
        // Everything that it holds came from a log that is not longer than this one.
        var held: LogIndex?
        try await run.wait(for: "100 commits without node \(follower)") {
            guard let now = try await run.mostRecentLeader() else { return false }
            if held == nil { held = now.lastIndex }
            return held.map { now.commitIndex > $0 + 100 } ?? false
        }
        guard let held else { return }
        for node in run.others(than: follower) { try await run.compact(node, beyond: held) }
        try await run.cluster.start(follower)
        try await run.catchesUp(follower)
        if let purged = try await run.cluster.status(follower)?.purgedIndex, purged <= held {
            throw ScenarioFailure(.level, "node \(follower) caught up from entry \(purged) on: no snapshot was needed")
        }
        let next = try await run.leader()
        try await run.compact(next, beyond: try await run.cluster.status(next)?.purgedIndex ?? held)
        try await run.lose(leader: next)
    }

    /// A follower comes back with an empty disk. It has no vote and counts in no quorum until it has caught up and the
    /// leader has promoted it (rule M10). Then the leader is killed, so that its vote is needed.
    package static let emptyOneDisk = Scenario("Empty the disk of a follower, under load") { run in
        let leader = try await run.leader()
        guard let victim = run.others(than: leader).last else { return }
        let members = try await run.cluster.status(leader)?.membership?.membership.members.map(\.member) ?? []
        guard let former = members.first(where: { $0.id == victim }) else {
            throw ScenarioFailure(.level, "leader \(leader) does not list node \(victim) as a member")
        }
        try await run.cluster.kill(victim)
        try await run.cluster.empty(victim)
        try await run.cluster.start(victim)
        try await run.wait(for: "node \(victim) is a voter again, with a new incarnation") {
            guard let membership = try await run.mostRecentLeader()?.membership?.membership else { return false }
            let isNew = !membership.members.contains { $0.member == former }
            return isNew && !membership.isJoint && membership.kind(of: victim) == .voter
        }
        try await run.catchesUp(victim)
        try await run.serves("with node \(victim) as a voter again")
        try await run.lose(leader: try await run.leader())
    }
}
