import RaftCore
import RaftTesting

/// The plan of a simulation, made from a seed: the cluster, its options, and the faults with their times.
public struct SimulationPlan: Sendable {
    public let seed: UInt64
    public var cluster: ClusterOptions
    public var clients: Int
    /// The number of clients, counted from the last, that only read by lease. They do not wait for a quorum, so they
    /// show how long a lease lasts.
    package var leaseReaders: Int
    /// Whether clients retry with idempotency keys, on any member, instead of in sessions (rule W12).
    package var usesIdempotencyKeys = false
    /// The time between two calls of a client, in nanoseconds.
    package var thinkTime: ClosedRange<UInt64>
    /// The length of a client's pause after about twenty calls, in nanoseconds, so that there are quiet times; nil
    /// for no pauses.
    package var rest: ClosedRange<UInt64>?
    /// The faults in order of time. Remove some to find out which ones matter.
    public var faults: [PlannedFault]
    /// The time when fault injection stops, in simulated nanoseconds; nil to continue until the requirements are met.
    /// Use it to narrow down a failure.
    public var end: UInt64?
    /// Whether more nodes lose data than the cluster tolerates. Then the run only checks that no wrong answers are
    /// given.
    package var isOverBudget: Bool

    static let second: UInt64 = 1_000_000_000
    /// The time for which faults are planned. A run rarely needs all of it.
    static let longest = 1500 * second

    /// Creates the plan of a seed.
    /// - Parameter options: cluster options to use instead of the seed's own.
    public init(seed: UInt64, options: ClusterOptions? = nil) {
        self.init(seed: seed, options: options, mayBesiege: false)
    }

    /// Creates the plan of a seed.
    /// - Parameter mayBesiege: whether one seed in eight tests only leases, and one only corrupt logs. These make many
    ///   calls in a short time, so they need a fast storage.
    package init(seed: UInt64, options: ClusterOptions?, mayBesiege: Bool) {
        var random = SeededRandom(seed: seed ^ 0x5EED)
        self.seed = seed
        var worlds = random.fork()
        cluster = options ?? ClusterOptions(&worlds)
        clients = Int(random.next(in: 2...6))
        leaseReaders = clients > 3 ? 1 : 0
        thinkTime = random.pick([1_000_000...200_000_000, 50_000_000...600_000_000, 100_000...20_000_000])
        rest = random.pick([Self.second...6 * Self.second, 2 * Self.second...10 * Self.second])
        // Only a few seeds with fast clients do without pauses: a seed tests faults more than calls.
        if random.chance(thinkTime.upperBound > Self.second / 2 ? 500 : 100) { rest = nil }
        let corruption = random.next(in: 0...23)
        let mayCorrupt = cluster.isFormed && cluster.nodes - cluster.learners >= 3 && corruption < 10
        isOverBudget = mayCorrupt && corruption == 0
        let voters = cluster.nodes - cluster.learners
        var corruptions = mayCorrupt ? (isOverBudget ? voters : 4) : 0
        var faultInterval = random.pick([
            1...6 * Self.second, Self.second / 10...2 * Self.second, Self.second...12 * Self.second,
        ])
        faultInterval = max(faultInterval.lowerBound, Self.second / 20)...faultInterval.upperBound
        faults = []
        var at = random.next(in: 0...3 * Self.second)
        var everyday = FaultKind.allCases.filter {
            !$0.isCorruption && !$0.isAdministration && !$0.isAgainstRepair && $0 != .rot && $0 != .confusedNode
                && !FaultKind.againstDatabase.contains($0) && !$0.needsOwnWorkload
        }
        if !isOverBudget {
            // Where the number of lost disks matters, the membership does not change.
            cluster.spares = options?.spares ?? random.pick([0, 0, 1, 2, 3])
            if random.chance(700) {
                everyday += [.changeMembership, .changeMembership, .changeMembership, .changeMembership]
            }
            everyday += [.transfer, .stepDown, .deafTransfer]
        }
        // Leadership then moves by itself, in the middle of the faults (rule T3).
        if options == nil, seed % 16 == 12 { cluster.priorities = [0, 10, 5, 0, 5] }
        // Never more at once than a quorum tolerates.
        if cluster.isFormed, voters >= 3 { everyday += [.rot, .rot] }
        trustClocks(&everyday)
        if mayBesiege, options == nil, seed % 4 == 3 {
            if seed % 8 == 3 {
                besiegeLeases(&random, everyday: &everyday, faultInterval: &faultInterval)
            } else {
                besiegeLogs(&random, everyday: &everyday, faultInterval: &faultInterval)
            }
            // There are no other faults and no pauses.
            corruptions = 0
            isOverBudget = false
            rest = nil
        }
        while at < Self.longest {
            var kind = random.pick(everyday)
            // Early, so that short runs include it.
            if corruptions > 0, random.chance(faults.count < 8 ? 120 : 40) {
                kind = random.pick([.wipe, .rollback, .wipeWithMark, .rollbackWithMark, .rollbackWithMark])
                corruptions -= 1
            }
            faults.append(
                PlannedFault(
                    number: faults.count, at: at, kind: kind, node: random.index(below: cluster.servers),
                    other: random.index(below: cluster.servers),
                    span: random.pick([
                        random.next(in: 1_000_000...400_000_000), random.next(in: 100_000_000...4 * Self.second),
                    ]),
                    salt: random.next()))
            at += random.next(in: faultInterval)
        }
    }
}

extension ClusterOptions {
    /// Creates random cluster options.
    init(_ random: inout SeededRandom) {
        self.init()
        nodes = random.pick([3, 3, 3, 3, 5, 5, 4, 1, 2])
        if nodes > 3, random.chance(400) { learners = nodes - 3 }
        isFormed = learners > 0 || random.chance(700)
        loss = random.pick([0, 0, 10, 50, 150])
        duplication = random.pick([0, 20, 200])
        stragglers = random.pick([0, 20, 100])
        networkDelay = 50_000...random.pick([500_000, 5_000_000, 20_000_000])
        diskDelay = 50_000...random.pick([500_000, 5_000_000, 40_000_000])
        applyDelay = 10_000...random.pick([50_000, 5_000_000, 60_000_000])
        appliesInline = random.chance(500)
        let heartbeat: UInt64 = random.pick([30_000_000, 50_000_000, 100_000_000, 100_000_000])
        let lowest = heartbeat * random.next(in: 2...5)
        let highest = lowest + random.next(in: lowest / 4 + 1...lowest * 2)
        raft.heartbeatInterval = .nanoseconds(heartbeat)
        raft.electionTimeout = .nanoseconds(lowest) ... .nanoseconds(highest)
        raft.diskStall = .milliseconds(random.pick([2000, 1000, 500]))
        raft.electionPriority = random.pick([10, 10, 10, 5, 0])
        if random.chance(500) {
            // All limits are low.
            raft.cacheBytes = 1 << 16
            raft.windowEntries = Int(random.next(in: 1...20))
            raft.windowRequests = Int(random.next(in: 1...4))
            raft.windowBytes = Int(random.next(in: 1...2000))
            raft.maximumRequestBytes = Int(random.next(in: 1...500))
            raft.maximumUncommittedBytes = Int(random.next(in: 1...2000))
            raft.applyBatch = Int(random.next(in: 1...20))
            // Lower than users may set it, so that entries are read from storage.
            raft.cacheBytes = Int(random.next(in: 1...1000))
        }
        // Drawn last, so that the other options of existing seeds do not change.
        raft.snapshotEntries = random.pick([0, 5, 20, 20, 50, 100, 300])
        raft.snapshotBytes = random.pick([0, 0, 500, 5000])
        raft.snapshotInterval = .seconds(random.pick([0, 0, 1, 5]))
        raft.logRetained = random.pick([0, 0, 3, 20, 100])
        raft.logPinned = random.pick([0, 10, 100, 1000])
        raft.snapshotChunkBytes = random.pick([1, 7, 20, 100])
        raft.snapshotWindow = Int(random.next(in: 1...5))
        raft.snapshotRate = random.pick([0, 0, 0, 500, 5000])
        raft.sessionTimeout = .seconds(random.pick([3600, 60, 20, 5, 1]))
        raft.maximumSessions = random.pick([4096, 4096, 4096, 2, 1])
        raft.sessionResults = random.pick([1024, 1024, 2, 1])
        bandwidth = random.pick([0, 0, 0, 0, 1_000_000, 100_000])
    }
}
