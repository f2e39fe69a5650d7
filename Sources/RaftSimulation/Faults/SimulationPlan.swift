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
    /// The time between two calls of a client, in nanoseconds.
    package var thinkTime: ClosedRange<UInt64>
    /// The length of a client's pause after about twenty calls, in nanoseconds, so that there are quiet times; nil
    /// for no pauses.
    package var rest: ClosedRange<UInt64>?
    /// The faults in order of time. Remove some to find out which ones matter.
    public var faults: [PlannedFault] = []
    /// The time when fault injection stops, in simulated nanoseconds; nil to continue until the requirements are met.
    /// Use it to narrow down a failure.
    public var end: UInt64?
    /// Whether more nodes lose data than the cluster tolerates. Then the run only checks that no wrong answers are
    /// given.
    package var isOverBudget = false

    static let second: UInt64 = 1_000_000_000
    /// The time for which faults are planned. A run rarely needs all of it.
    static let longest = 1500 * second

    /// Creates the plan of a seed.
    /// - Parameter options: cluster options to use instead of the seed's own.
    public init(seed: UInt64, options: ClusterOptions? = nil) {
        var needs = SimulationNeeds()
        needs.excluded = Set(Feature.allCases).subtracting(Feature.universal)
        self.init(seed: seed, options: options, needs: needs)
    }

    /// Creates the plan of a seed, with any features.
    package init(seed: UInt64, options: ClusterOptions? = nil, needs: SimulationNeeds) {
        var random = SeededRandom(seed: seed, of: .plan)
        let features = Feature.choose(for: needs, using: &random)
        self.seed = seed
        cluster = options ?? ClusterOptions(&random)
        clients = Int(random.next(in: 2...6))
        leaseReaders = clients > 3 ? 1 : 0
        thinkTime = random.pick([1_000_000...200_000_000, 50_000_000...600_000_000, 100_000...20_000_000])
        rest = random.pick([Self.second...6 * Self.second, 2 * Self.second...10 * Self.second])
        // Only a few seeds with fast clients do without pauses: a seed tests faults more than calls.
        if random.chance(thinkTime.upperBound > Self.second / 2 ? 500 : 100) { rest = nil }
        cluster.spares = options?.spares ?? random.pick([0, 0, 1, 2, 3])
        var pauses = random.pick([
            Self.second / 20...6 * Self.second, Self.second / 10...2 * Self.second, Self.second...12 * Self.second,
        ])
        var kinds = FaultKind.everyday
        trustClocks(&kinds)
        if features.contains(.leaseStress) { stressLeases(&random, kinds: &kinds, pauses: &pauses) }
        if features.contains(.repairStress) { stressRepairs(&random, kinds: &kinds, pauses: &pauses) }
        if features.contains(.restores) {
            // An election since the snapshot of a volume forbids its restore, so other faults must be rare.
            pauses = 4 * pauses.lowerBound...4 * pauses.upperBound
            cluster.nodes = max(cluster.nodes, 3)
        }
        if options == nil, !features.isDisjoint(with: [.claims, .autopilot]) {
            // The proofs of health must expire while a fault lasts. With a late stall, only they show a hung disk.
            cluster.raft.healthLimit = .seconds(6)
            if random.chance(300) { cluster.raft.diskStall = .seconds(30) }
        }
        cluster.features = features
        scatter(kinds, pauses: pauses, using: &random)
        for (position, feature) in Feature.allCases.enumerated() where features.contains(feature) {
            var random = SeededRandom(seed: seed, of: .plan, position + 1)
            add(feature, using: &random)
        }
        if !needs.faults.isEmpty { scatter(needs.faults, atMostSecondsApart: 3, using: &random) }
        let lasting = needs.faults.filter(FaultKind.lasting.contains)
        if !lasting.isEmpty { cluster.lastingFaults = lasting }
        faults.sort { ($0.at, $0.number) < ($1.at, $1.number) }
    }

    private mutating func add(_ feature: Feature, using random: inout SeededRandom) {
        switch feature {
        case .membership: scatter([.changeMembership], atMostSecondsApart: random.pick([3, 10, 30]), using: &random)
        case .priorities: cluster.priorities = [0, 10, 5, 0, 5]
        case .autopilot: addAutopilot(using: &random)
        case .dataLoss: addDataLoss(using: &random)
        case .restores:
            scatter([.restoreVolume, .restoreVolume, .restoreVolumes], atMostSecondsApart: 4, using: &random)
        case .sharedStorage: scatter([.slowDisks, .pausedDisks, .fullDisks], atMostSecondsApart: 10, using: &random)
        case .confusedNode: scatter([.confusedNode], atMostSecondsApart: 5, using: &random)
        case .stored:
            cluster.isStored = true
            cluster.raft.logPinnedBytes = random.pick([0, 0, 0, 2000, 20_000, 2 << 30])
            let kinds = FaultKind.againstDatabase + [.blockedDatabase, .blockedDatabase, .crashInDatabase, .compact]
            scatter(kinds, atMostSecondsApart: random.pick([2, 5, 10]), using: &random)
        case .space:
            cluster.raft.diskReserve = SimulatedSpace.reserve
            let kinds: [FaultKind] = [.lowDiskSpace, .lowMemory] + repeatElement(.writeBurst, count: 4)
            scatter(kinds, atMostSecondsApart: random.pick([1, 2, 4]), using: &random)
        case .heavyCommands: scatter([.heavyWrites], atMostSecondsApart: random.pick([1, 2, 4]), using: &random)
        case .library:
            cluster.bundlesLibrary = random.chance(500)
            scatter([.switchLibrary, .wrongLibrary], atMostSecondsApart: random.pick([3, 6, 12]), using: &random)
        case .corruption: scatter([.corruptState], atMostSecondsApart: random.pick([1, 2, 4]), using: &random)
        case .divergence:
            scatter([.diverge, .carelessRelease], atMostSecondsApart: random.pick([5, 15]), using: &random)
        case .rollouts: scatter([.rollOut], atMostSecondsApart: random.pick([8, 20]), using: &random)
        case .upgrade: addUpgrade(using: &random)
        case .idempotency, .timers, .transactions, .keyvalue, .leaseStress, .repairStress, .claims: break
        }
    }

    /// Adds a few losses of data, early, so that short runs include them.
    private mutating func addDataLoss(using random: inout SeededRandom) {
        // The other features that lose data or change the voters count on a quorum.
        let needsQuorum: Set<Feature> = [.membership, .autopilot, .restores, .corruption, .library]
        isOverBudget = cluster.isFormed && cluster.features.isDisjoint(with: needsQuorum) && random.chance(300)
        let kinds: [FaultKind] = [.wipe, .rollback, .wipeWithMark, .rollbackWithMark, .rollbackWithMark]
        let count = faults.count + 4
        scatter(kinds, atMostSecondsApart: random.pick([8, 20]), using: &random)
        faults.removeLast(faults.count - count)
    }

    /// Adds faults of the given kinds over the whole run.
    mutating func scatter(_ kinds: [FaultKind], atMostSecondsApart seconds: UInt64, using random: inout SeededRandom) {
        scatter(kinds, pauses: Self.second / 20...seconds * Self.second, using: &random)
    }

    private mutating func scatter(_ kinds: [FaultKind], pauses: ClosedRange<UInt64>, using random: inout SeededRandom) {
        var at = random.next(in: 0...min(pauses.upperBound, 4 * Self.second))
        while at < Self.longest {
            faults.append(
                PlannedFault(
                    number: faults.count, at: at, kind: random.pick(kinds), node: random.index(below: cluster.servers),
                    other: random.index(below: cluster.servers),
                    span: random.next(in: random.pick([1_000_000...400_000_000, 100_000_000...4 * Self.second])),
                    salt: random.next()))
            at += random.next(in: pauses)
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
            raft.proposalBytesPerIteration = random.pick([1, 100, 2000])
            // Lower than users may set it, so that entries are read from storage.
            raft.cacheBytes = Int(random.next(in: 1...1000))
        }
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
        raft.scrubInterval = .seconds(random.pick([86_400, 86_400, 3, 1]))
        bandwidth = random.pick([0, 0, 0, 0, 1_000_000, 100_000])
        raft.inboxCalls = random.pick([raft.inboxCalls, raft.inboxCalls, raft.inboxCalls, 32, 8, 4])
        raft.idempotencyKeyTimeout = .milliseconds(random.pick([3_600_000, 5000, 1000, 100]))
        if raft.idempotencyKeyTimeout <= .seconds(5) {
            raft.idempotencyKeyBytes = random.pick([raft.idempotencyKeyBytes, 10_000, 1000])
        }
    }
}
