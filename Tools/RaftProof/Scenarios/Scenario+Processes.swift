extension Scenario {
    /// The leader is killed twice and restarted.
    package static let loseTheLeader = Scenario("Lose the leader under load") { run in
        for _ in 1...2 {
            try await run.lose(leader: try await run.leader())
        }
    }

    /// Each node in turn is killed and started again.
    package static let restartOneAfterTheOther = Scenario("Restart one node after the other, under load") { run in
        for node in run.nodes {
            try await run.cluster.kill(node)
            try await run.serves("without node \(node)")
            try await run.cluster.start(node)
            try await run.catchesUp(node)
        }
    }

    /// All nodes are killed before any of them starts again.
    package static let restartAllAtOnce = Scenario("Restart all nodes at once, under load") { run in
        for _ in 1...2 {
            for node in run.nodes { try await run.cluster.kill(node) }
            for node in run.nodes { try await run.cluster.start(node) }
            _ = try await run.leader()
            try await run.serves("after the restart")
        }
    }

    /// The leader is paused while others write. When it resumes, it still believes that it leads, but it must not
    /// return old values (rules R1, R2). Clients read from it all the time.
    package static let pauseTheLeader = Scenario("Pause the leader while others write") { run in
        for _ in 1...2 {
            let sleeper = try await run.leader()
            try await run.cluster.pause(sleeper)
            _ = try await run.leader(among: run.others(than: sleeper))
            try await run.serves("while node \(sleeper) sleeps")
            try await run.cluster.resume(sleeper)
            try await run.catchesUp(sleeper)
        }
    }
}
