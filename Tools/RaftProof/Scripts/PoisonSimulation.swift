import RaftCore
import RaftMembership
import RaftSimulation
import RaftSupervisor
import RaftTesting

/// A simulated run in which one command crashes or fails the state machines, and an operator skips it (rule C22).
///
/// A corrected program can run the command, which leaves a mark in its state. In the end, all states have that mark
/// or none has.
final class PoisonSimulation {
    /// The stories of a run. Many seeds together must reach each of them.
    enum Outcome: String, CaseIterable, Sendable {
        /// The entry is skipped amid faults, although a member gets a corrected program after its promise.
        case skipped
        /// The decision is lost with its leader, and the operator cancels the request.
        case cancelled
        /// A member has applied the entry and goes offline. The operator accepts the loss, and the member returns.
        case lossAccepted
    }

    private static let second: UInt64 = 1_000_000_000
    private static let faults: [FaultKind] = [
        .crash, .crashLeader, .crashAtEffect, .crashAll, .pause, .partition, .partitionLeader, .slowDisk, .compact,
    ]

    private let outcome: Outcome
    private let cluster: SimulatedCluster<MarkedMachine>
    private let core: ClusterCore
    private var random: SeededRandom
    /// The entry of the command.
    private var index = LogIndex.zero
    /// Whether any state machine has run the command to its end.
    private var hasRun = false

    private var skips: EntrySkips { core.properties.committedConfiguration.membership.audit.skips }
    private var leader: SimulatedCluster<MarkedMachine>.Node? { cluster.leader.flatMap(cluster.raft) }

    /// - Parameter options: The options of every node.
    init(seed: UInt64, options: RaftOptions, trace: ((String) -> Void)? = nil) throws {
        random = SeededRandom(seed: seed, of: .administrator)
        outcome = random.pick(Outcome.allCases)
        var layout = ClusterOptions()
        layout.nodes = random.pick([3, 5])
        layout.isStored = random.chance(500)
        layout.appliesInline = random.chance(500)
        layout.hasDivergence = outcome == .lossAccepted
        layout.raft = options
        layout.raft.snapshotEntries = random.pick([4, 1000])
        layout.mayTestClaims(seed: seed)
        cluster = try SimulatedCluster(layout, seed: seed, trace: TraceRecorder(listener: trace)) { MarkedMachine() }
        core = cluster.core
        cluster.commandObservers.append { [unowned self] in hasRun = hasRun || $0.command == MarkedMachine.poison }
    }

    /// Runs the simulation.
    func run() throws(SimulationFailure) -> SimulationReport {
        do {
            try retry(otherwise: "nothing commits", until: { core.properties.lastCommitted > 8 }) { write() }
            try cluster.run(for: Self.second)
            switch outcome {
            case .skipped: try skipAmidFaults()
            case .cancelled: try loseDecision()
            case .lossAccepted: try acceptLoss()
            }
            try checkStates()
            // Now the members replay the entry, or restore snapshots.
            for _ in 0..<6 {
                write()
                strike()
                try cluster.run(for: random.next(in: 1...Self.second))
            }
            try checkStates()
            for node in core.nodes { node.defect = nil }
            try Phases.run(on: cluster, writing: 0)
            return SimulationReport(scripted: core, counts: [outcome.rawValue: 1])
        } catch {
            throw SimulationFailure(scripted: core, error, rule: "C22")
        }
    }

    // MARK: The stories

    private func skipAmidFaults() throws {
        try poison(core.nodes)
        try call(.prepare)
        correct(random.pick(core.nodes))
        try cluster.run(for: 2 * Self.second)
        try require(!hasRun, "a member has run the entry after its promise")
        try retry(otherwise: "the skip is not committed", until: { skips.decided == [index] }) {
            for node in core.nodes { core.start(node) }
            guard try skipUntilAppended() else { return }
            strike()
        }
    }

    private func loseDecision() throws {
        try poison(core.nodes)
        try call(.prepare)
        // The call fails if the leader changes.
        try require(try (0..<90).contains { _ in try skipUntilAppended() }, "the leader does not decide")
        // The entry with the decision is still on its way to them.
        let followers = core.nodes.filter { $0 !== cluster.leader }
        for node in followers { core.crash(node) }
        try cluster.run(for: 2 * Self.second)
        for node in core.nodes { core.crash(node) }
        try cluster.run(for: Self.second)
        for node in followers { core.start(node) }
        try call(.cancel)
        try require(skips == EntrySkips(), "the request stays")
        for node in core.nodes { correct(node) }
    }

    private func acceptLoss() throws {
        let survivor = random.pick(core.nodes)
        try poison(core.nodes.filter { $0 !== survivor })
        try retry(otherwise: "the entry is not applied", until: { survivor.applied >= index && survivor.isLeader }) {}
        try cluster.run(for: Self.second)
        guard case .failure(let error) = try cluster.callLeader(.skipEntry(index, .skip, acceptsLoss: true)),
            error.code == .changeRejected
        else { throw violation("an entry may be skipped that a member has applied") }
        core.crash(survivor)
        try call(.skip, acceptsLoss: true)
        try require(skips.decided == [index], "the skip is not committed")
    }

    // MARK: Faults and clients

    /// Proposes the command between others, and waits until it has halted these nodes.
    private func poison(_ nodes: [SimulatedNode]) throws {
        for node in nodes {
            node.defect = MachineDefect(isFatal: random.chance(500), command: [MarkedMachine.poison])
        }
        write()
        try proposePoison { _ in }
        write()
        let areHalted = { nodes.allSatisfy { $0.process?.driver?.engine.halt != nil } }
        try retry(otherwise: "the state machines do not halt", until: areHalted) {}
        index = nodes[0].defect?.index ?? .zero
    }

    /// Restarts a node with a program that can run the command.
    private func correct(_ node: SimulatedNode) {
        core.crash(node)
        node.defect = nil
        node.build = core.makeBuild()
        core.start(node)
    }

    private func strike() {
        let node = random.index(below: core.nodes.count)
        core.strike(
            PlannedFault(
                number: 0, at: cluster.now, kind: random.pick(Self.faults), node: node,
                other: (node + 1) % core.nodes.count, span: random.next(in: 1_000_000...Self.second),
                salt: random.next()))
    }

    private func write() {
        for _ in 0..<random.index(below: 5) {
            leader?.propose(encoded: [0]) { _ in }
        }
    }

    /// Proposes the command, always with the same key. The completion learns whether it was applied, if that is known.
    private func proposePoison(_ completion: @escaping (Bool) -> Void) throws {
        let complete = Callback<Bool> { completion($0) }
        let key = try IdempotencyKey("poison")
        leader?.propose(encoded: [MarkedMachine.poison], as: .key(key)) { result in
            switch result {
            case .success: complete(true)
            case .failure(let error) where error.code == .refused: complete(false)
            case .failure: break
            }
        }
    }

    // MARK: The operator

    /// Repeats `raftctl skip-entry` until it has succeeded.
    private func call(_ goal: SkipGoal, acceptsLoss: Bool = false) throws {
        var answer: SimulatedSupervisor.Answer?
        for _ in 0..<90 {
            answer = try cluster.callLeader(.skipEntry(index, goal, acceptsLoss: acceptsLoss))
            if case .success = answer { return }
            try cluster.run(for: Self.second)
        }
        throw violation("the call to \(goal) fails: \(answer.map { "\($0)" } ?? "no answer")")
    }

    /// Begins `raftctl skip-entry`, and returns as soon as the leader has appended the decision; false after a second.
    private func skipUntilAppended() throws -> Bool {
        cluster.leader?.process?.supervisor?.call(.skipEntry(index, .skip, acceptsLoss: false))
        return try cluster.run(for: Self.second) { leader?.driver.engine.membership.audit.skips.decided == [index] }
    }

    /// Starts the nodes that are down, and restarts those in which the command has failed in memory.
    private func restartNodes() {
        for node in core.nodes {
            if node.process?.hasFailedCommand == true, !core.options.isStored {
                core.crash(node)
            }
            core.start(node)
        }
    }

    // MARK: Checks

    /// Checks that the first linearizable read on each member, and the proposer's retry, agree with the decision.
    private func checkStates() throws {
        try cluster.run(for: Self.second)
        for node in core.nodes {
            try requireDecision(from: "node \(node.id)") { answer in
                cluster.raft(node)?.read(completion: { answer(try? $0.get().visible.machine.isMarked) })
            }
        }
        try requireDecision(from: "the retry") { answer in try proposePoison { answer($0) } }
    }

    private func requireDecision(from source: String, _ ask: (Callback<Bool?>) throws -> Void) throws {
        var isApplied: Bool?
        let answer = Callback<Bool?> { isApplied = isApplied ?? $0 }
        try retry(otherwise: "\(source) gives no answer", until: { isApplied != nil }) {
            restartNodes()
            try ask(answer)
        }
        try require(isApplied == (outcome == .cancelled), "\(source) disagrees with the decision")
    }

    /// Performs an action once a second until `isDone`.
    private func retry(otherwise what: String, until isDone: () -> Bool, _ action: () throws -> Void) throws {
        for _ in 0..<90 {
            try action()
            if try cluster.run(for: Self.second, until: isDone) { return }
        }
        throw violation(what)
    }

    private func require(_ holds: Bool, _ what: String) throws(Violation) {
        guard holds else { throw violation(what) }
    }

    private func violation(_ what: String) -> Violation {
        Violation(property: "C22", what: "\(what): \(skips): \(core.summary)", at: core.world.now)
    }
}

/// A state machine that remembers whether it has run one command.
private struct MarkedMachine: StateMachine, SnapshotView {
    static let poison: UInt8 = 1

    private(set) var isMarked = false

    mutating func apply(_ command: UInt8, at entry: EntryPosition) -> Bool {
        isMarked = isMarked || command == Self.poison
        return isMarked
    }

    func snapshot() -> (any SnapshotView)? { self }

    func write(to sink: SnapshotSink) throws { try sink.write(UInt8(isMarked ? 1 : 0)) }

    mutating func restore(from source: SnapshotSource) throws { isMarked = try source.read(UInt8.self) == 1 }

    static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }

    static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
}
