import RaftCore
import RaftTesting

// Runs that stress leases. Leases depend on clocks, and the faults that could break them are short.
extension SimulationPlan {
    /// Allows leases in most seeds, with clocks at most a tenth fast or slow. Where clocks jump, no leases are
    /// granted.
    mutating func trustClocks(_ kinds: inout [FaultKind]) {
        var random = SeededRandom(seed: seed, of: .clocks)
        guard random.chance(750) else {
            cluster.raft.leaseDrift = 100
            return
        }
        kinds.removeAll { $0 == .clockJump }
        cluster.raft.leaseDrift = 20
        if random.chance(500) { cluster.clockDrift = 100 }
    }

    /// Plans a fast cluster with maximum clock errors, whose leader is partitioned, paused and replaced again and
    /// again.
    mutating func stressLeases(
        _ random: inout SeededRandom, kinds: inout [FaultKind], pauses: inout ClosedRange<UInt64>
    ) {
        var options = ClusterOptions()
        options.nodes = random.pick([3, 3, 5, 4])
        options.networkDelay = 50_000...random.pick([200_000, 1_000_000, 5_000_000])
        options.diskDelay = 20_000...200_000
        options.appliesInline = random.chance(700)
        options.applyDelay = 10_000...random.pick([50_000, 60_000_000])
        options.clockDrift = 100
        options.raft.leaseDrift = 20
        options.raft.heartbeatInterval = .milliseconds(30)
        let lowest = random.next(in: 100_000_000...400_000_000)
        options.raft.electionTimeout = .nanoseconds(lowest) ... .nanoseconds(lowest + lowest / 4 + 1)
        cluster = options
        rest = nil
        clients = 6
        leaseReaders = 3
        thinkTime = 200_000...15_000_000
        pauses = 200_000_000...1_200_000_000
        kinds = [
            .partitionLeader, .partitionLeader, .minorityLeader, .promiserRestart, .deafTransfer, .pauseLeader, .clog,
            .cutOneWay, .clockDrift, .transfer,
        ]
    }
}
