import RaftCore
import RaftTesting

// Runs that stress corrupt logs. A log is repaired in several writes, from leaders of several terms, and other
// faults in that time decide whether anything is lost (rule D3).
extension SimulationPlan {
    /// Plans a fast cluster with many writes and elections, whose entries rot again and again, mostly at the end of
    /// the log. Disks fill up, and processes die between two writes of a repair.
    mutating func stressRepairs(
        _ random: inout SeededRandom, kinds: inout [FaultKind], pauses: inout ClosedRange<UInt64>
    ) {
        var options = ClusterOptions()
        options.nodes = random.pick([3, 3, 5, 5, 4])
        options.networkDelay = 50_000...random.pick([200_000, 1_000_000, 5_000_000])
        options.diskDelay = 50_000...random.pick([500_000, 5_000_000, 20_000_000])
        options.appliesInline = random.chance(500)
        options.applyDelay = 10_000...random.pick([50_000, 5_000_000])
        options.loss = random.pick([0, 0, 20])
        options.stragglers = random.pick([0, 20, 100])
        options.raft.heartbeatInterval = .milliseconds(30)
        let lowest = random.next(in: 80_000_000...250_000_000)
        options.raft.electionTimeout = .nanoseconds(lowest) ... .nanoseconds(lowest + lowest / 2)
        options.raft.snapshotEntries = random.pick([0, 0, 5, 20, 100])
        options.raft.logRetained = random.pick([0, 3, 20])
        options.raft.snapshotChunkBytes = random.pick([7, 100])
        if random.chance(700) {
            // A repair takes many requests, and entries must be read from storage.
            options.raft.windowEntries = Int(random.next(in: 1...6))
            options.raft.windowRequests = Int(random.next(in: 1...4))
            options.raft.maximumRequestBytes = Int(random.pick([1, 1, 60, 300]))
            options.raft.cacheBytes = Int(random.next(in: 1...1000))
        }
        if random.chance(150) { options.duplication = 200 }
        cluster = options
        rest = nil
        clients = 5
        leaseReaders = 0
        thinkTime = 1_000_000...60_000_000
        pauses = 100_000_000...1_000_000_000
        kinds = [
            .rot, .rotUnnoticed, .rotUnnoticed, .rotUnderRepair, .rotUnderRepair,
            .rotStranded, .rotStranded, .rotStranded, .rotStranded, .rotStranded, .rotStranded,
            .crash, .crashAtEffect, .crashLeader, .crashAll, .partitionLeader, .fullDisk, .failingSync, .transfer,
            .compact,
        ]
    }
}
