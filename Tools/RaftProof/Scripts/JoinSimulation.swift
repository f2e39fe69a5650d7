import RaftCore
import RaftMembership
import RaftSimulation
import RaftTesting

/// A simulated run in which a node joins with a large state on disk, over a narrow link, under load (rule S13).
///
/// The link is at least twice as fast as the writes. The seed decides whether the disks are large enough. If they are,
/// the node must catch up with one snapshot. If not, the leader must give up before its disk is low, say why, and back
/// off. It must stay the leader in any case.
final class JoinSimulation {
    /// The ways in which a run ends. Many seeds together must reach each of them.
    enum Outcome: String, CaseIterable, Sendable {
        /// The node has joined with one snapshot: undisturbed, or although it was restarted during the transfer.
        case joined, joinedAfterRestart
        /// The node has joined only when the writes had stopped, or when its own disk was enlarged.
        case leaderLackedSpace, receiverLackedSpace
    }

    private static let second: UInt64 = 1_000_000_000
    private static let stateBytes = SlotMachine.slots * SlotMachine.slotBytes

    private let outcome: Outcome
    private let cluster: SimulatedCluster<SlotMachine>
    private let core: ClusterCore
    private var random: SeededRandom
    /// The time between two writes, in nanoseconds.
    private let writeInterval: UInt64
    /// The time that the snapshot needs on the link, in nanoseconds.
    private let transferTime: UInt64
    private var isWriting = true
    private var writes: UInt8 = 0
    /// The term of the leader when the node was added; nil before.
    private var term: Term?

    private var joiner: SimulatedNode { core.nodes[core.nodes.count - 1] }
    private var leader: RaftEngine? { cluster.leader?.process?.driver?.engine }
    private var aborted: RaftStatus.AbortedTransfers? { leader?.abortedTransfers(to: joiner.id) }

    /// - Parameter options: The options of every node.
    init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        random = SeededRandom(seed: seed, of: .administrator)
        outcome = random.pick(Outcome.allCases)
        var layout = ClusterOptions()
        layout.nodes = random.pick([1, 3])
        layout.spares = 1
        layout.isStored = true
        layout.bandwidth = random.pick([32, 64, 128]) << 10
        layout.raft = options
        layout.mayTestClaims(seed: seed)
        layout.raft.snapshotChunkBytes = 2 << 10
        layout.raft.snapshotWindow = 8
        // The story counts the copies of the state.
        layout.raft.scrubInterval = .zero
        layout.raft.logRetained = 0
        layout.raft.logPinned = 10
        layout.raft.windowBytes = 16 << 10
        layout.raft.maximumRequestBytes = 8 << 10
        let percent: UInt64 = outcome == .leaderLackedSpace ? 50 : random.pick([10, 30, 50])
        // A message has a header too.
        writeInterval = UInt64(SlotMachine.slotBytes + 200) * Self.second / (layout.bandwidth * percent / 100)
        transferTime = UInt64(Self.stateBytes) * Self.second / layout.bandwidth
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace), isStarted: false) {
            SlotMachine()
        }
        core = cluster.core
        // The log that is written during the transfer, with time for a restart and for the catch-up to begin.
        var logBytes = Int((transferTime * 5 / 4 + 6 * Self.second) / writeInterval) * (SlotMachine.slotBytes + 100)
        // The entries that the node has received are purged only with the next snapshot, which is due after an eighth
        // of the log's capacity (rule D14). That capacity includes a sixth of the state's size.
        logBytes += (logBytes + Self.stateBytes / 6) / 5
        // A quarter of each disk is twice its reserve.
        let total = (Self.stateBytes + (outcome == .leaderLackedSpace ? Self.stateBytes / 6 : logBytes)) * 4 / 3
        for node in core.nodes { node.disk.capacity = SimulatedDisk.Capacity(total: total, state: Self.stateBytes) }
        let tenths = outcome == .receiverLackedSpace ? 15 : 40
        joiner.disk.capacity = SimulatedDisk.Capacity(total: Self.stateBytes * tenths / 10, state: 0)
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        do {
            try addNode()
            try join()
            // The disks were sized for a single transfer.
            for node in core.nodes {
                node.disk.capacity?.total *= 100
            }
            try Phases.run(on: cluster, writing: SlotMachine.Command(slot: 0, value: 0))
            return SimulationReport(scripted: core, counts: [outcome.rawValue: 1])
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "S13")
        }
    }

    // MARK: The phases

    private func addNode() throws {
        for node in core.nodes { core.start(node) }
        write()
        try wait(120 * Self.second, otherwise: "the log is not purged") { leader?.log.base.index ?? .zero > 1 }
        term = leader?.term
        let change = ChangeRequest([.add(joiner.id, addresses: ["memory:\(joiner.id)"], as: .learner)])
        cluster.leader?.process?.driver?.submit(.change(change) { _ in })
    }

    private func join() throws {
        switch outcome {
        case .joined: break
        case .joinedAfterRestart:
            let offset = Self.stateBytes / random.pick([2, 3, 8])
            try wait(2 * transferTime, otherwise: "the transfer does not proceed") {
                joiner.disk.image.bodyBytes >= offset
            }
            // The process exits, and its host keeps the partial file.
            core.crash(joiner, restartAfter: Self.second)
            joiner.disk.image.part?.process += 1
        case .leaderLackedSpace:
            try expectAborts(for: cluster.leader?.id)
            isWriting = false
        case .receiverLackedSpace:
            try expectAborts(for: joiner.id)
            try require(joiner.disk.image.bodyBytes == 0, "a snapshot is sent to a node that cannot install it")
            // The leader's disk must still hold the log of the transfer that follows.
            joiner.disk.capacity?.total *= 3
        }
        let earlier = aborted?.count ?? 0
        try wait(4 * transferTime + 60 * Self.second, otherwise: "the node does not catch up") {
            joiner.reached > 1 && core.properties.lastCommitted - joiner.reached <= 2
                && leader?.transfers.isEmpty == true
        }
        let snapshots = core.world.coverage[.stateCopied]
        try require(snapshots == earlier + 1, "the node has needed \(snapshots) snapshots, after \(earlier) aborts")
        try wait(10 * Self.second, otherwise: "the leader still reports aborted transfers") { aborted == nil }
    }

    /// Waits for three aborted transfers, and checks their reason and the growing waits between them.
    private func expectAborts(for node: NodeID?) throws {
        var lastWait: UInt64 = 0
        for count in 1...3 {
            try wait(2 * transferTime + 10 * Self.second, otherwise: "transfer \(count) is not aborted") {
                aborted?.count == count
            }
            try require(
                aborted?.nodeLackingSpace == node && aborted?.missingBytes ?? 0 > 0,
                "the leader does not name the missing disk space")
            guard count < 3 else { return }
            let start = cluster.now
            try wait(60 * Self.second, otherwise: "the transfer is not retried") { leader?.transfers.isEmpty == false }
            try require(cluster.now - start >= max(Self.second, lastWait * 3 / 2), "the leader does not back off")
            lastWait = cluster.now - start
        }
    }

    private func write() {
        guard isWriting else { return }
        writes &+= 1
        let command = SlotMachine.Command(slot: random.index(below: SlotMachine.slots), value: writes)
        if !core.pausesClients, let payload = try? SlotMachine.encoded(command) {
            cluster.leader?.process?.propose?(payload) { _ in }
        }
        core.world.after(writeInterval) { [unowned self] in write() }
    }

    // MARK: Checks

    /// Runs until `isDone`, and checks meanwhile that the leader stays and is never low on space.
    private func wait(_ span: UInt64, otherwise what: String, until isDone: () -> Bool) throws {
        let end = cluster.now + span
        while try !cluster.run(for: Self.second / 10, until: isDone) {
            try require(term == nil || leader?.term == term, "the leader has changed")
            if let space = cluster.leader?.disk.measuredSpace {
                try require(space.available >= space.total / 8, "a transfer has left the leader low on disk space")
            }
            try require(cluster.now < end, what)
        }
    }

    private func require(_ holds: Bool, _ what: String) throws(Violation) {
        guard !holds else { return }
        throw Violation(property: "S13", what: "\(what): \(core.summary)", at: core.world.now)
    }
}

/// A state of constant size, in which each command overwrites one slot.
private struct SlotMachine: StateMachine, SnapshotView {
    struct Command {
        let slot: Int
        let value: UInt8
    }

    static let slots = 512
    static let slotBytes = 2 << 10

    /// The byte that fills each slot.
    private var values = [UInt8](repeating: 0, count: slots)

    mutating func apply(_ command: Command, at entry: EntryPosition) { values[command.slot] = command.value }

    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws {
        for value in values { try sink.write([UInt8](repeating: value, count: Self.slotBytes)) }
    }

    mutating func restore(from source: SnapshotSource) throws {
        values = try values.map { _ in try source.read(Self.slotBytes)[0] }
    }

    static func encodeCommand(_ command: Command, into bytes: inout [UInt8]) {
        bytes += [UInt8(command.slot >> 8), UInt8(command.slot & 0xFF)]
        bytes += repeatElement(command.value, count: slotBytes)
    }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> Command {
        Command(slot: Int(bytes[0]) << 8 | Int(bytes[1]), value: bytes[2])
    }
}
