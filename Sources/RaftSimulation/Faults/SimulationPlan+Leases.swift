import RaftCore
import RaftTesting

// Seeds that only test leases. Leases depend on clocks, and the faults that could break them are short.
extension SimulationPlan {
    /// Allows leases in most seeds, with clocks at most a tenth fast or slow. Where clocks jump, no leases are
    /// granted.
    mutating func trustClocks(_ everyday: inout [FaultKind]) {
        var random = SeededRandom(seed: seed, of: .clocks)
        guard random.chance(750) else {
            cluster.raft.leaseDrift = 100
            return
        }
        everyday.removeAll { $0 == .clockJump }
        cluster.raft.leaseDrift = 20
        if random.chance(500) { cluster.clockDrift = 100 }
    }

    /// Plans a fast cluster with maximum clock errors, whose leader is partitioned, paused and replaced again and
    /// again.
    mutating func besiegeLeases(
        _ random: inout SeededRandom, everyday: inout [FaultKind], faultInterval: inout ClosedRange<UInt64>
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
        clients = 6
        leaseReaders = 3
        thinkTime = 200_000...15_000_000
        faultInterval = 200_000_000...1_200_000_000
        everyday = [
            .partitionLeader, .partitionLeader, .minorityLeader, .promiserRestart, .deafTransfer, .pauseLeader, .clog,
            .cutOneWay, .clockDrift, .transfer,
        ]
    }
}
