package import RaftCore
import RaftMembership
import RaftTesting

/// A simulated run that repeatedly kills the leader of a cluster with witnesses, under load on narrow links (rule X4).
///
/// Commands are large, so a witness gets an entry much sooner than a full member unless the leader holds it back. If
/// no full voter was out, the survivors must continue without the killed nodes.
package final class WitnessSimulation {
    /// The results of killing a leader. Many seeds together must reach each of them.
    package enum Outcome: String, CaseIterable, Sendable {
        /// The survivors have continued: with no earlier fault, or after a full voter had been out and returned.
        case survived, survivedAfterReturn
        /// A full voter was out, so nothing was promised.
        case voterWasOut
    }

    private static let second: UInt64 = 1_000_000_000

    private let seed: UInt64
    private let cluster: SimulatedCluster<SlotMachine>
    private let core: ClusterCore
    private var random: SeededRandom
    /// The mean time between two writes, in nanoseconds.
    private let writeInterval: UInt64
    private var counts: [String: Int] = [:]

    private var leader: RaftEngine? { cluster.leader?.process?.driver?.engine }

    /// - Parameter options: The options of every node.
    package init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        self.seed = seed
        random = SeededRandom(seed: seed, of: .administrator)
        var layout = ClusterOptions()
        layout.nodes = random.pick([3, 3, 5])
        layout.witnesses = layout.nodes == 5 ? random.pick([1, 2]) : 1
        layout.bandwidth = random.pick([64, 128, 256]) << 10
        layout.raft = options
        layout.addHealthCheck(seed: seed)
        layout.raft.windowBytes = 16 << 10
        layout.raft.maximumRequestBytes = 8 << 10
        let percent: UInt64 = random.pick([20, 40, 60])
        writeInterval = UInt64(SlotMachine.slotBytes) * Self.second / (layout.bandwidth * percent / 100)
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace)) { SlotMachine() }
        core = cluster.core
    }

    /// Runs the simulation.
    package func run() throws(SimulationFailure) -> SimulationReport {
        do {
            write()
            for _ in 0..<4 { try killLeader() }
            try HealthCheck.run(on: cluster, writing: SlotMachine.Command(slot: 0, value: 0))
            return SimulationReport(scripted: core, counts: counts)
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "X4")
        }
    }

    private func killLeader() throws {
        try wait(otherwise: "a full voter stays out") { leader?.outVoters.isEmpty == true }
        try cluster.run(for: random.next(in: 1...Self.second))
        let hasOutage = random.chance(500)
        if hasOutage { try interruptFullFollower() }
        guard let victim = cluster.leader, let outVoters = leader?.outVoters else { return }
        // Five voters must survive two failures.
        let victims = [victim] + (core.nodes.count == 5 ? [random.pick(core.nodes.filter { $0 !== victim })] : [])
        for node in victims { core.crash(node) }
        var outcome = Outcome.voterWasOut
        if outVoters.isEmpty {
            try waitForCommit(otherwise: "no full voter was out, but the survivors commit nothing")
            outcome = hasOutage ? .survivedAfterReturn : .survived
        }
        counts[outcome.rawValue, default: 0] += 1
        for node in victims { core.start(node) }
    }

    /// Stops a full follower until the others have continued without it, and gives it some time to catch up.
    private func interruptFullFollower() throws {
        let full = core.nodes.prefix(core.nodes.count - core.options.witnesses)
        let follower = random.pick(full.filter { !$0.isLeader })
        core.crash(follower)
        try waitForCommit(otherwise: "writes do not resume without a full follower")
        try cluster.run(for: random.next(in: 1...Self.second))
        core.start(follower)
        try cluster.run(for: random.next(in: 1...2 * Self.second))
    }

    private func write() {
        let command = SlotMachine.Command(slot: random.index(below: SlotMachine.slots), value: 1)
        if !core.pausesClients, let payload = try? SlotMachine.encoded(command) {
            cluster.leader?.process?.propose?(payload) { _ in }
        }
        core.world.after(random.next(in: 1...2 * writeInterval)) { [unowned self] in write() }
    }

    /// Waits until an entry is committed that no node has yet.
    private func waitForCommit(otherwise what: String) throws {
        let last = core.nodes.map(\.seen.last.index).max() ?? .zero
        try wait(otherwise: what) { core.properties.lastChange > last }
    }

    private func wait(otherwise what: String, until isDone: () -> Bool) throws {
        if try cluster.run(for: 30 * Self.second, until: isDone) { return }
        throw Violation(property: "X4", what: "\(what): \(core.summary)", at: core.world.now)
    }
}
