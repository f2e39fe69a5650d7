import RaftMembership
import RaftProof

@testable import RaftSimulation

// What no other level can do. With these a simulated cluster is led through a single story by hand:
//
//     let cluster = try SimulatedScenarioCluster(seed: 7)
//     for node in cluster.nodes { try await cluster.start(node) }
//     let leader = try await cluster.leader()
//     try cluster.slowDisk(of: leader, by: .seconds(1))
//     try cluster.pass(.seconds(10))
extension SimulatedScenarioCluster {
    /// Lets simulated time pass. The cost depends on the number of events and not on the time: a hundred quiet days
    /// with rare heartbeats take a moment.
    /// - Throws: `ScenarioFailure` of kind `property` if a property does not hold.
    func pass(_ span: Duration) throws { try run(for: span.wholeNanoseconds) }

    /// Delays every later write of a node by this time, until the next call with zero. The delay stays when the node
    /// restarts.
    /// - Throws: `ScenarioFailure` of kind `level` if the node does not exist.
    func slowDisk(of node: NodeID, by delay: Duration) throws {
        try find(node).disk.extraDelay = delay.wholeNanoseconds
    }

    /// Kills a running node just before one of its next effects: a message, a write, a timer, or work for a queue.
    /// Use each number in turn to kill a node at every point of a story; `status` shows whether it has happened yet.
    /// A restart cancels it.
    /// - Parameter number: the number of effects that the process still completes.
    /// - Throws: `ScenarioFailure` of kind `level` if the node does not exist or does not run.
    func kill(_ node: NodeID, afterEffects number: Int) throws {
        guard let process = try find(node).process else {
            throw ScenarioFailure(.level, "node \(node) cannot be killed: it does not run")
        }
        process.boundariesLeft = max(0, number)
    }
}

extension Duration {
    /// The duration in nanoseconds. Zero if it is negative, and at most about three hundred years, which the
    /// simulated clock can represent.
    var wholeNanoseconds: UInt64 {
        let (seconds, attoseconds) = components
        guard seconds >= 0, attoseconds >= 0 else { return 0 }
        return UInt64(min(seconds, 10_000_000_000 - 1)) * 1_000_000_000 + UInt64(attoseconds / 1_000_000_000)
    }
}
