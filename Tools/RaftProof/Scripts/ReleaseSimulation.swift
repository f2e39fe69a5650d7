import RaftCore
import RaftMembership
import RaftSimulation
import RaftSupervisor
import RaftTesting

/// A simulated rollout of a release, in place or on new hosts, by an orchestrator that waits for readiness.
///
/// A careless release must never halt or change the other nodes, and its rollback must heal without a command while
/// the right state has a majority. A correct one must never be stopped (rules H7, T4).
final class ReleaseSimulation: AuditSimulation {
    /// The stories of a run. Many seeds together must reach each of them.
    enum Outcome: String, CaseIterable, Sendable {
        /// The usual command has another effect.
        case changedApply
        /// A rare command has another effect, and comes when one or two of three voters are upgraded.
        case changedOnMinority, changedOnMajority
        /// A node with a wrong state is rolled back before a scrub finds it.
        case rolledBackEarly
        case addedCommand
        /// A correct release reaches all voters amid faults.
        case rebuilt, newFormat

        fileprivate var release: FlawedMachine.Release {
            switch self {
            case .changedApply: .changedUsual
            case .changedOnMinority, .changedOnMajority, .rolledBackEarly: .changedRare
            case .addedCommand: .addedCommand
            case .rebuilt: .rebuilt
            case .newFormat: .newFormat
            }
        }
    }

    private let outcome: Outcome
    /// The nodes that have got the release.
    private var upgraded: [SimulatedNode] = []
    /// Whether an operator has chosen a state, which has all others replaced.
    private var hasKeptState = false

    private var isCorrect: Bool { [.rebuilt, .newFormat].contains(outcome) }
    private var oldMembers: [SimulatedNode] { members.filter { node in !upgraded.contains { $0 === node } } }

    /// - Parameter options: The options of every node.
    init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        var random = SeededRandom(seed: seed, of: .administrator, 1)
        outcome = random.pick(Outcome.allCases)
        var layout = ClusterOptions()
        layout.spares = random.chance(500) ? layout.nodes : 0
        layout.raft = options
        try super.init(layout, rule: "H7", seed: seed, trace: trace)
        for index in layout.nodes..<layout.servers {
            install(outcome.release, on: core.nodes[index])
        }
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        try run(outcome.rawValue) {
            monitorUnaffectedMembers()
            try wait(otherwise: "no release is established") { audit.establishedRelease != nil }
            try isCorrect ? playCorrectRelease() : playCarelessRelease()
        }
    }

    // MARK: The stories

    private func playCorrectRelease() throws {
        while !oldMembers.isEmpty {
            try disturb(upgradeNext())
            try waitForService()
        }
        try wait(otherwise: "the release is not established") { audit.establishedRelease == outcome.release.rawValue }
    }

    private func playCarelessRelease() throws {
        let first = try upgradeNext()
        switch outcome {
        case .addedCommand: try changeLeaders(whileAddingAt: first)
        case .rolledBackEarly: try sendRareCommand()
        case .changedOnMinority:
            try sendRareCommand()
            try offerLaggingVoter(to: first)
            try expectQuarantine()
        case .changedOnMajority:
            try upgradeNext()
            try sendRareCommand()
            try wait(otherwise: "the divergence is not reported") { audit.isUndecided }
            try require(audit.verdicts.isEmpty, "one old voter overrules the majority")
        default: try expectQuarantine()
        }
        for node in upgraded {
            try restart(node, with: .original)
            try keepOldState(unlessItHeals: node)
            try poll(otherwise: "the rollback does not heal node \(node.id)") { serves(node) }
            try require(try !isFlawed(node), "node \(node.id) is ready with the state of the careless release")
        }
        if hasKeptState || outcome == .changedOnMajority {
            try clearWarnings()
        }
        try wait(otherwise: "a warning outlasts the rollback") { audit.verdicts.isEmpty }
    }

    /// Chooses the state of an old member, if those are too few for a majority, or have copied each other's states.
    private func keepOldState(unlessItHeals node: SimulatedNode) throws {
        try cluster.run(for: random.next(in: 1...5 * Self.second))
        let independent = oldMembers.count { cluster.raft($0)?.driver.engine.copiedAt ?? .zero <= audit.unanimousAt }
        guard independent < 2, !hasKeptState else { return }
        // The others are put in doubt before the call returns.
        hasKeptState = true
        hasKeptState = try call(.keepState(of: random.pick(oldMembers).id)) { serves(node) }
    }

    private func sendRareCommand() throws {
        leader?.propose(encoded: [FlawedMachine.rare]) { _ in }
        try cluster.run(for: random.next(in: Self.second / 10...2 * Self.second))
    }

    /// Lets a node with a wrong state lead at the moment when a voter needs a snapshot.
    private func offerLaggingVoter(to node: SimulatedNode) throws {
        let behind = try leaveBehind(otherThan: node)
        leader?.driver.submit(.transfer(to: node.id, givesUp: false) { _ in })
        try cluster.run(for: Self.second) { node.isLeader }
        core.start(behind)
    }

    private func expectQuarantine() throws {
        func areHeld() -> Bool { upgraded.allSatisfy { audit[$0.id]?.phase == .held } }
        try wait(otherwise: "the careless release is not quarantined", until: areHeld)
        try cluster.run(for: 2 * Self.second)
        try disturb(random.pick(upgraded))
        try require(areHeld(), "the careless release is repaired")
    }

    /// Causes elections, one fault at a time: the protection needs a voter of the established release that serves.
    private func changeLeaders(whileAddingAt node: SimulatedNode) throws {
        sendAddedCommand(to: node)
        for _ in 0..<8 {
            if random.chance(300) {
                leader?.driver.submit(.transfer(to: node.id, givesUp: false) { _ in })
            } else {
                strike(random.pick([.crashLeader, .partitionLeader, .pauseLeader, .restart, .crashAll]), node)
            }
            try cluster.run(for: 2 * Self.second)
            try waitForService()
        }
    }

    /// Proposes the added command again and again, until the node is rolled back.
    private func sendAddedCommand(to node: SimulatedNode) {
        guard hosts.releases[node.index] == .addedCommand else { return }
        core.world.after(random.next(in: 1...Self.second / 10)) { [unowned self] in sendAddedCommand(to: node) }
        cluster.raft(node)?.propose(encoded: [FlawedMachine.added], isRemote: random.chance(300)) { _ in }
    }

    // MARK: The orchestrator

    /// Upgrades or replaces an old member. Returns the node with the release, when it is ready or quarantined.
    @discardableResult
    private func upgradeNext() throws -> SimulatedNode {
        let old = random.pick(oldMembers)
        let isInPlace = core.options.spares == 0
        let node = isInPlace ? old : core.nodes[core.options.nodes + upgraded.count]
        upgraded.append(node)
        if isInPlace {
            try restart(node, with: outcome.release)
        } else {
            try change(.add(node.id, addresses: ["memory:\(node.id)"], as: .voter)) { $0.slot(of: node.id) != nil }
            members.append(node)
        }
        try poll(otherwise: "node \(node.id) is neither ready nor quarantined") {
            serves(node) || !isInPlace && membership.isVoter(node.id) || audit.isQuarantined(node.id)
        }
        guard !audit.isQuarantined(node.id) else { return node }
        let isComparable = outcome != .newFormat && !oldMembers.isEmpty
        try require(!isComparable || hasPassed(node), "node \(node.id) is ready or promoted without a comparison")
        if !isInPlace, outcome != .changedApply {
            try wait(otherwise: "node \(node.id) is not promoted") { membership.isVoter(node.id) }
            try change(.remove(old.id)) { $0.slot(of: old.id) == nil }
            members.removeAll { $0 === old }
        }
        try cluster.run(for: Self.second)
        return node
    }

    private func restart(_ node: SimulatedNode, with release: FlawedMachine.Release) throws {
        if random.chance(500) {
            core.askForSnapshot(node, compacts: true)
            try cluster.run(for: Self.second / 20)
        }
        core.crash(node)
        install(release, on: node)
        try cluster.run(for: random.next(in: 1...Self.second))
        core.start(node)
    }

    private func install(_ release: FlawedMachine.Release, on node: SimulatedNode) {
        hosts.releases[node.index] = release
        node.build = release.rawValue
        core.latestBuild = max(core.latestBuild, node.build)
    }

    private func change(_ change: MembershipChange, until isDone: (Membership) -> Bool) throws {
        try retry(otherwise: "\(change) fails", until: { isDone(membership) }) {
            leader?.driver.submit(.change(ChangeRequest([change])) { _ in })
        }
    }

    // MARK: Checks

    /// Checks again and again that no member without a careless release halts, is suspected, or gets the flaw.
    private func monitorUnaffectedMembers() {
        guard !core.areFaultsOver else { return }
        core.world.after(Self.second / 5) { [unowned self] in monitorUnaffectedMembers() }
        for node in isCorrect ? members : oldMembers {
            guard let raft = cluster.raft(node) else { continue }
            if let halt = raft.driver.engine.halt, !halt.isTemporary, !hasKeptState || halt.cause != .divergence {
                core.world.fail("T4", "node \(node.id) has a correct release, but halts: \(halt.reason)")
            }
            if audit[node.id] != nil && !hasKeptState || audit.isUndecided && outcome != .changedOnMajority {
                core.world.fail("H7", "node \(node.id) has a correct release, but its state is in doubt: \(audit)")
            }
            raft.read(
                .stale,
                completion: { [core, id = node.id] in
                    guard (try? $0.get())?.visible.machine.isFlawed == true else { return }
                    core.world.fail("T4", "node \(id) has a correct release, but has got the wrong state")
                })
        }
    }

    /// Returns whether a node has had the digest of an old member.
    private func hasPassed(_ node: SimulatedNode) -> Bool {
        let references = oldMembers.flatMap { cluster.raft($0)?.digests ?? [] }
        return (cluster.raft(node)?.digests ?? []).contains { own in
            guard case .value = own.digest else { return false }
            return references.contains { $0.index == own.index && $0.digest == own.digest }
        }
    }

    private func serves(_ node: SimulatedNode) -> Bool {
        cluster.raft(node).map { $0.driver.status(at: $0.now).standing.serves } ?? false
    }

    private func waitForService() throws {
        try poll(otherwise: "a member does not serve") { members.allSatisfy(serves) }
        let committed = core.properties.lastCommitted
        try wait(otherwise: "no commands are committed") { core.properties.lastCommitted > committed + 50 }
    }

    /// Waits for a condition that is too expensive to test after each event.
    private func poll(otherwise what: String, until isDone: () -> Bool) throws {
        for _ in 0..<1200 {
            if isDone() { return }
            try cluster.run(for: Self.second / 20)
        }
        try require(false, what)
    }
}
