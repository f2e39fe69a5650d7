import RaftCore
package import RaftMembership
package import RaftTesting

/// The nodes, network and disks of a simulation, for any state machine.
///
/// Unchecked, because a simulation is confined to one thread.
package final class ClusterCore: @unchecked Sendable {
    package let options: ClusterOptions
    let seed: UInt64
    package let world: World
    package let network: SimulatedNetwork
    /// The network conditions to restore when a fault ends.
    var usualConditions: SimulatedNetwork.Weather
    package let nodes: [SimulatedNode]
    package let properties: SafetyProperties
    var handshakes: Handshakes
    /// The handshakes that were attempted, including those that were rejected.
    var contacts: Handshakes
    /// A clock that runs as fast as the fastest node's, and jumps with each.
    var fastestClock: SimulatedClock
    /// Whether the user's storage holds the data. The disk images then only record what it should contain.
    var hasOwnStorage = false
    var phase = Phase.safety
    /// Whether new faults may no longer begin.
    package var areFaultsOver: Bool { phase != .safety }
    /// Whether the workload's clients begin no calls at present.
    package var pausesClients = false
    /// Whether more data may be lost than the cluster can tolerate.
    var allowsAnyLoss = false
    /// The members that the operator has emptied, because restored voters had outvoted them (rule M10).
    var outvotedMembers: [Member] = []
    /// Whether to partition the next leader before it has told any node that it leads.
    var strandsNextLeader = false
    /// The confused node; nil before its first visit.
    var confusedNode: ConfusedNode?
    /// Administrative calls, and whether they have completed.
    var administration: [AdministrationCall] = []
    /// Starts a process of the simulated state machine. Throws the error with which a real process would end.
    package var launch: (SimulatedProcess) throws -> Void = { _ in }
    /// Checks that the queues of a process hold all its open calls. None of its jobs may be running.
    var recountCalls: (SimulatedProcess) -> Void = { _ in }
    /// Called for each process that has exited.
    var ended: (SimulatedProcess) -> Void = { _ in }
    /// Returns the answers that a process gets in a round of discovery.
    package var discover: (SimulatedProcess, inout SeededRandom) -> [DiscoveredNode] = {
        $0.cluster.probeUnreliably(from: $0, &$1)
    }
    /// Proposes an ordinary command of the workload.
    var write: HealthProbe.Attempt = { _, _ in }
    /// The number of completed changes for each rule of the autopilot, and of each `PhaseException`.
    package var counts: [String: Int] = [:]
    /// The time at which the autopilot last completed a change.
    var lastAutopilotChange = Instant.origin
    /// The members that had lost their data, but still counted as responding, when the autopilot began a change.
    var hiddenLosses: [Member] = []
    /// The time at which a process last started or ended.
    private(set) var lastRestart = Instant.origin
    /// The number of the latest build of the program.
    package var latestBuild: UInt32 = 1
    /// A node that starts without the autopilot.
    package var readReplica: SimulatedNode?

    init(_ options: ClusterOptions, seed: UInt64, trace: TraceRecorder) throws {
        self.seed = seed
        var random = SeededRandom(seed: seed, of: .cluster)
        self.options = options
        world = World(trace: trace)
        usualConditions = options.weather
        handshakes = Handshakes(nodes: options.servers)
        contacts = handshakes
        network = SimulatedNetwork(nodes: options.servers, weather: options.weather, world: world, seed: seed)
        let now = world.now
        nodes = (0..<options.servers).map { index in
            SimulatedNode(
                index: index,
                disk: SimulatedDisk(delay: options.diskDelay, random: SeededRandom(seed: seed, of: .disk, index)),
                clock: SimulatedClock(now: now, offset: random.next(in: 0...1 << 40)),
                random: SeededRandom(seed: seed, of: .server, index), nodes: options.servers)
        }
        for node in nodes where options.hasAutomaticIDs { node.drawID() }
        for node in nodes where options.clockDrift > 0 {
            var clocks = SeededRandom(seed: seed, of: .clocks, node.index + 1)
            let drift = min(options.clockDrift, 100) * 1000
            node.clock.run(at: clocks.next(in: 1_000_000 - drift...1_000_000 + drift), from: now)
        }
        fastestClock = SimulatedClock(now: now, offset: 0)
        properties = SafetyProperties(world: world, nodes: nodes, options: options)
        followFastestClock()
        world.deliver = { [unowned self] in deliver($0) }
        if options.isFormed { try form(&random) }
    }

    /// Writes the result of a cluster formation to every disk.
    private func form(_ random: inout SeededRandom) throws {
        let cluster = ClusterID(high: 1, low: random.next())
        let members = nodes.prefix(options.nodes).map {
            Member(id: $0.id, incarnation: Incarnation.unknown.next(random: random.next()))
        }
        let voters = members.prefix(options.nodes - options.learners).map(\.id)
        // A run with an upgrade raises the feature level too.
        let membership = try Membership(
            members: members.map { Membership.Record(member: $0, addresses: ["memory:\($0.id)"]) }, voters: voters,
            versions: options.upgradeTime == nil ? Versions(machine: 1) : .first)
        var extensions = EntryExtensions()
        if membership.versions.hasRandomKeys {
            extensions.randomKey = RandomKey(using: &random)
        }
        var builder = EntryBatchBuilder(firstIndex: 1)
        builder.append(
            .configuration, term: 1, extensions: extensions.encode(),
            payload: MembershipCodec.encode(ConfigurationPayload(cluster: cluster, membership: membership)))
        let entry = builder.finish()
        for (node, member) in zip(nodes, members) {
            let hard = HardState(cluster: cluster, member: member, term: 1, commitHint: 1)
            let batch = StorageBatch(entries: entry, hardState: hard)
            try node.disk.image.write(batch)
            node.formation = batch
        }
        properties.assumeCommitted(entry)
    }

    /// The simulated time since the start, in nanoseconds.
    var elapsed: UInt64 { world.now.rawValue - 1_000_000_000 }

    /// Sets the rate of `fastestClock`, after that of a node has changed.
    func followFastestClock() { fastestClock.run(at: nodes.map(\.clock.rate).max() ?? 1_000_000, from: world.now) }

    // MARK: Processes

    package func start(_ node: SimulatedNode) {
        guard node.process == nil else { return }
        lastRestart = world.now
        node.starts += 1
        node.fate = .fine
        node.seen = Observation()
        node.applied = node.disk.database.committed.position
        node.restored = .zero
        node.submissions = []
        node.campaigns = 0
        // The start time is part of the seed. So a process that starts then gets the same random numbers, whatever
        // happened to earlier ones.
        func random(of owner: RandomOwner) -> SeededRandom {
            SeededRandom(seed: seed, of: owner, node.index, world.now.rawValue)
        }
        node.disk.random = random(of: .disk)
        node.disk.databaseRandom = random(of: .database)
        let process = SimulatedProcess(
            node: node, number: node.starts, cluster: self, random: random(of: .process),
            machineRandom: random(of: .machine))
        node.process = process
        world.trace.record(world.now, .started(node.id, process: process.number))
        do {
            try launch(process)
        } catch {
            guard !process.isDead else { return }
            stopped(node, "\(error)", code: (error as? StorageError)?.code)
            return
        }
        guard !process.isDead || !options.isStored else { return }
        connect(node)
    }

    /// Kills the process between two effects.
    /// - Parameter mayKeepWrites: Whether writes that wait for the disk may still reach it.
    package func crash(_ node: SimulatedNode, mayKeepWrites: Bool = true) {
        guard let process = node.process, !process.isDead else { return }
        properties.recordFault(lasting: 0)
        // The crash must not excuse a caller that was dropped before it.
        if !world.isRunningJob { recountCalls(process) }
        if mayKeepWrites { tearWrites(of: process) }
        end(process, "killed")
    }

    /// Handles a process that has stopped itself. The reason is only for people, and the code decides.
    func stopped(_ node: SimulatedNode, _ reason: String, code: StorageError.Code?) {
        guard let process = node.process else { return }
        node.fate = .stopped(reason)
        let hasKeptItsData = process.driver?.isOutvoted == true && code != .amnesiac
        properties.stopped(node, reason, code: code)
        end(process, reason)
        if properties.isForeignState(node, code) { removeForeignDatabase(of: node) }
        if properties.isRolledBackToOnlyVoter(node, code) { empty(node) }
        // The others have lost no committed entry, so the operator empties it.
        if hasKeptItsData, !world.isForked, let member = node.disk.image.hardState?.member {
            outvotedMembers.append(member)
            return replaceHost(of: node)
        }
        // Its supervisor restarts it.
        restart(node, after: node.random.next(in: 0...2_000_000_000))
    }

    /// Handles a process that was shut down as requested.
    func wasShutDown(_ node: SimulatedNode) {
        if let process = node.process { end(process, "shut down") }
    }

    /// Releases processes and events, which retain one another.
    func tearDown() {
        for node in nodes {
            node.process?.die()
            node.process = nil
        }
        administration = []
        write = { _, _ in }
        world.end()
    }

    private func end(_ process: SimulatedProcess, _ why: String) {
        world.trace.record(world.now, .ended(process.node.id, why))
        lastRestart = world.now
        process.die()
        if hasOwnStorage { process.node.disk.files.end(using: &process.node.disk.random) }
        if options.isStored { maybeCutPower(of: process.node) }
        process.node.process = nil
        process.node.pausedUntil = nil
        reportNamesakes()
        ended(process)
    }

    /// Decides whether the transaction in progress reached the disk: completely, not at all, or as a smaller one.
    private func tearWrites(of process: SimulatedProcess) {
        guard let serialQueue = process.storageQueue, let storage = process.storage, !serialQueue.isIdle,
            !serialQueue.isRunningJob,
            process.node.disk.random.chance(600)
        else {
            if process.storageQueue?.isIdle == false { world.coverage.add(.crashLostWrite) }
            return
        }
        let survivors = process.node.disk.random.chance(500) ? Int.max : process.node.disk.random.index(below: 4)
        world.coverage.add(survivors == .max ? .crashKeptWrite : .crashTornGroup)
        storage.survivors = survivors
        process.boundariesLeft = nil
        serialQueue.runFirstJob()
    }

    // MARK: Network

    /// Connects a node that has started or whose links have been restored.
    func connect(_ node: SimulatedNode) {
        for other in nodes where other.index != node.index { connect(node, other) }
    }

    private func connect(_ first: SimulatedNode, _ second: SimulatedNode) {
        dial(second, from: first)
        if let pause = options.reconnectPause { dial(first, from: second, after: second.random.next(in: 0...pause)) }
    }

    /// Lets `node` connect to `peer`, if it still wants to after `pause` nanoseconds.
    func dial(_ peer: SimulatedNode, from node: SimulatedNode, after pause: UInt64 = 0) {
        world.after(pause + node.random.next(in: options.networkDelay)) { [unowned self] in
            if dials(node, peer) { performHandshake(node, peer) }
        }
    }

    /// Returns whether the transport of `node` keeps trying to connect to `peer`.
    package func dials(_ node: SimulatedNode, _ peer: SimulatedNode) -> Bool {
        options.reconnectPause == nil || node.process?.peers.contains(peer.id) == true
    }

    func reconnect() {
        for first in nodes {
            for second in nodes where first.index < second.index { connect(first, second) }
        }
    }

    /// Delivers a message as a transport does: only to the exact member that it is for, and only formation messages
    /// between nodes that do not share a cluster (rules N1, M9).
    private func deliver(_ delivery: Delivery) {
        let envelope = delivery.envelope
        let node = nodes[delivery.to]
        guard let process = node.process, let receiver = process.receiver, let own = process.identity else { return }
        guard handshakes.isConnected(node, process, to: delivery.from) else {
            world.coverage.add(.messageLost)
            return
        }
        if let until = node.pausedUntil, until > world.now {
            world.insert(.delivery(delivery), at: until)
            return
        }
        guard envelope.to.incarnation == .unknown || envelope.to == own.member else {
            world.coverage.add(.messageLost)
            return
        }
        let isShared = delivery.cluster != nil && delivery.cluster == own.cluster
        let isForeign = delivery.cluster != nil && own.cluster != nil && !isShared
        guard isShared || (envelope.isFormation && !isForeign) else { return }
        // A report of a standing is no answer to a leader (rule V9).
        if envelope.message.coveragePoint != .standing {
            node.heardFrom[delivery.from] = world.now
        }
        world.coverage.add(envelope.message.coveragePoint)
        world.trace.record(world.now, .delivered(envelope))
        process.properties?.delivered(envelope)
        if !process.hasBegun { world.coverage.add(.messageBeforeStart) }
        receiver.received([envelope])
    }
}

extension Message {
    var coveragePoint: CoveragePoint {
        switch self {
        case .voteRequest(let request): request.isPreVote ? .preVoteRequest : .voteRequest
        case .voteReply(let reply): reply.isPreVote ? .preVoteReply : .voteReply
        case .appendEntries: .appendEntries
        case .appendReply: .appendReply
        case .heartbeat: .heartbeat
        case .heartbeatReply: .heartbeatReply
        case .installSnapshot: .installSnapshot
        case .installSnapshotReply: .installSnapshotReply
        case .timeoutNow: .timeoutNow
        case .removed: .removed
        case .readIndex: .readIndex
        case .readIndexReply: .readIndexReply
        case .logCorrupt: .logCorrupt
        case .formationQuery: .formationQuery
        case .formationAnswer: .formationAnswer
        case .adopt: .adopt
        case .outdatedIncarnation: .outdatedIncarnation
        case .forwardedCommands: .forwardedCommands
        case .commandsRejected: .commandsRejected
        case .standing: .standing
        case .report, .advertisement: preconditionFailure("simulated nodes neither report nor move")
        }
    }
}
