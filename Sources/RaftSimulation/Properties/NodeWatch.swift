import RaftCore
import RaftMembership
import RaftTracing

/// Watches the engine and the state machine of one process.
final class NodeWatch: EngineProbe, MachineWatcher {
    private let process: SimulatedProcess
    /// The entry at which the state machine has failed; nil while it works, and once it is restored from a later state.
    private(set) var failedAt: LogIndex?
    /// The entry that the state machine has reached, until a command of it is applied.
    private var current: LogIndex?
    private var replay: EngineReplay?
    /// The position of the last snapshot that the node has installed; nil before the first step.
    private var copiedAt: LogIndex?
    /// The last finding for which the process has set its state aside.
    var setAsideFor = LogIndex.zero

    private init(process: SimulatedProcess) { self.process = process }

    /// Whether the properties of one history still apply to this process.
    private var isWatching: Bool { !process.isDead && !process.cluster.world.isForked }

    static func of(_ process: SimulatedProcess) -> NodeWatch {
        if let watch = process.watch { return watch }
        let watch = NodeWatch(process: process)
        process.watch = watch
        return watch
    }

    func created(with arguments: EngineArguments) { replay = EngineReplay(arguments) }

    func stepped(_ engine: RaftEngine, _ input: Input) {
        guard isWatching else { return }
        if let divergence = replay?.divergence(from: engine, after: input) {
            fail("K5", "node \(process.node.id), after \(input): \(divergence)")
        }
        // A node that has given up its incarnation finishes its last step, and sends nothing more.
        let node = process.node
        if node.disk.image.hardState?.member != engine.member, node.disk.isFormer(engine.member) { return }
        let led = node.seen.role == .leader
        if let copiedAt, engine.copiedAt > copiedAt {
            process.cluster.properties.checkReplacement(engine, on: node, copiedAt: copiedAt, setAsideFor: setAsideFor)
        }
        copiedAt = engine.copiedAt
        process.cluster.properties.stepped(engine, input, of: node)
        guard engine.role == .leader, !led else { return }
        process.cluster.beganToLead(node)
        let priorities = process.cluster.options.priorities
        if priorities.dropFirst(node.index).first ?? .min == priorities.max() {
            process.cluster.world.coverage.add(.preferredLeader)
        }
    }

    func libraryChanged(to use: LibraryUse?) {
        guard isWatching, let use else { return }
        process.cluster.properties.checkSync(of: use, on: process.node)
    }

    func willPersist(_ batch: StorageBatch) {
        guard isWatching else { return }
        process.node.wholes?.expect(batch)
        process.node.submissions.append(process.node.clock.time(at: process.cluster.world.now))
    }

    // MARK: State machines: every one is fed the committed entries, each once and in order (rules C4, C6)

    func advanced(to entry: EntryPosition) {
        guard isWatching else { return }
        let index = entry.index
        if let current { process.cluster.properties.checkSession(at: current, applies: false, process.node.id) }
        current = advance(to: index) ? index : nil
        process.cluster.properties.checkTime(of: entry, on: process.node.id)
        process.cluster.properties.checkRandomKey(of: entry, on: process.node.id)
        let version = process.cluster.properties.machineVersion(at: index)
        if entry.version != version {
            fail(
                "C10",
                "the state machine of node \(process.node.id) gets version \(entry.version) at \(index), not \(version)"
            )
        }
        if process.knownVersion < version {
            fail("C10", "node \(process.node.id) applies entry \(index), but does not know version \(version)")
        }
    }

    func isFlawed(at index: LogIndex, wasFlawed: Bool) -> Bool {
        !isWatching ? wasFlawed : process.cluster.properties.divergence.advance(process.node, to: index, wasFlawed)
    }

    func willApply(_ bytes: [UInt8], at index: LogIndex) throws {
        guard !process.isDead else { throw MachineFailure() }
        guard isWatching else { return }
        guard current == index, let entry = process.cluster.properties.committedEntry(at: index) else {
            fail("C4", "the state machine of node \(process.node.id) applies the command at \(index) a second time")
            return
        }
        current = nil
        guard entry.kind(at: 0) == .command, entry.withPayload(at: 0, { $0.elementsEqual(bytes) }) else {
            fail(
                "state machine safety",
                "node \(process.node.id) applies a command other than the one committed at \(index)")
            return
        }
        process.cluster.properties.checkSession(at: index, applies: true, process.node.id)
        process.cluster.properties.checkLibrary(at: index, on: process)
        if process.cluster.version(of: bytes) > process.cluster.properties.machineVersion(at: index) {
            fail("C9", "the command at \(index) needs a later version than the cluster uses there")
        }
        guard let defect = process.node.defect, defect.index ?? index == index, defect.command ?? bytes == bytes else {
            return
        }
        process.node.defect?.index = index
        if defect.isFatal { crash(at: index, after: defect.crashes) } else { failedAt = index }
        process.node.applied = index.previous
        throw MachineFailure()
    }

    /// Crashes the process while its state machine applies a command.
    private func crash(at index: LogIndex, after crashes: Int) {
        let node = process.node
        if crashes == 3 {
            fail("C12", "the state machine of node \(node.id) gets entry \(index) again, after 3 crashes at this entry")
        }
        node.defect?.crashes += 1
        process.cluster.crash(node, restartAfter: 300_000_000)
    }

    func applied(at index: LogIndex, _ output: () -> [UInt8]?) {
        guard isWatching, process.cluster.properties.sessionFate(at: index) != nil else { return }
        process.cluster.properties.recordOutput(output(), at: index, of: process.node.id)
    }

    func hasTimer(_ bytes: [UInt8]) {
        if process.cluster.properties.times.timerCommands.insert(bytes).inserted {
            process.cluster.world.coverage.add(.timerSet)
        }
    }

    /// Called when a state was read from a snapshot of this node. It replaces the state machine's state before anything
    /// more is applied.
    func restored(to index: LogIndex) {
        // A state read from corrupt bytes may be anything. It is discarded as soon as the checksum is known.
        guard isWatching, process.node.disk.image.rottenBody == nil else { return }
        process.node.restored = index
        process.node.hasApplied = true
        if let failed = failedAt, index >= failed { failedAt = nil }
        // Position, configuration and log come first, in one transaction, then the state machine (rule S2).
        if process.node.disk.image.snapshot?.last.index ?? .zero < index {
            fail(
                "S2",
                "the state machine of node \(process.node.id) is restored to \(index), but that snapshot is not on disk"
            )
        }
        process.cluster.world.coverage.add(.snapshotRestored)
    }

    /// Called when a state on disk has undone its transaction.
    func rolledBack(to index: LogIndex) {
        guard isWatching else { return }
        process.node.applied = index
        current = nil
        process.cluster.world.coverage.add(.batchUndone)
    }

    /// Called when a state on disk has found no space. The batch is retried, also a command that failed in it.
    func postponed() { if process.isInTransaction { failedAt = nil } }

    private func advance(to index: LogIndex) -> Bool {
        let node = process.node
        if node.restored > node.applied, index == node.restored.next { node.applied = node.restored }
        // Only a state on disk has undone the failed command, so only that may continue after a skip (rule C22).
        if failedAt == index, process.cluster.options.isStored, process.cluster.properties.isSkipped(index) {
            failedAt = nil
        }
        // A state on disk gets the entries before the failed one again, because their transaction was undone.
        if let failedAt, index >= failedAt || !process.cluster.options.isStored {
            fail("C7", "the state machine of node \(node.id) applies entry \(index), but failed at \(failedAt)")
        }
        guard index == node.applied.next else {
            fail("C4", "the state machine of node \(node.id) is at \(node.applied), but gets entry \(index)")
            return false
        }
        if node.disk.database.isForeign {
            fail("C15", "node \(node.id) applies entries to the state of another cluster")
        }
        node.applied = index
        node.hasApplied = true
        guard let entry = process.cluster.properties.committedEntry(at: index) else {
            fail("state machine safety", "node \(node.id) applies entry \(index), which was not committed")
            return false
        }
        // Its data in memory is intact.
        if let first = node.disk.image.firstCorruption, index >= first, !process.rotsUnnoticed {
            fail("D3", "node \(node.id) applies entry \(index), but its entry \(first) is corrupt")
        }
        guard node.disk.image.term(at: index) == entry.term(at: 0) else {
            fail("C6", "node \(node.id) applies entry \(index) before it is durable on that node")
            return false
        }
        process.cluster.world.trace.record(process.cluster.world.now, .applied(node.id, index))
        return true
    }

    private func fail(_ property: String, _ what: String) { process.cluster.world.fail(property, what) }
}

/// The error with which a simulated state machine fails.
package struct MachineFailure: Error, CustomStringConvertible {
    package init() {}

    package var description: String { "the state machine was made to fail" }
}

/// A sink that counts a node's trace events in a simulation, and notices when the node stops.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulationSink: TraceSink, @unchecked Sendable {
    private let process: SimulatedProcess

    init(process: SimulatedProcess) { self.process = process }

    func record(_ event: TraceEvent) {
        guard !process.isDead else { return }
        let cluster = process.cluster
        if let point = Self.points[event.kind.name] { cluster.world.coverage.add(point) }
        cluster.world.trace.record(cluster.world.now, .event(process.node.id, event.message))
        // A quarantined node keeps running (rule H4).
        guard event.level == .critical, event.kind.name != EventKind.stateDiverged.name else { return }
        let process = process
        let code = process.driver?.observer.stopCode
        // Writing the data for its next incarnation takes time.
        cluster.world.after(code == .amnesiac ? 5_000_000_000 : 0) {
            if !process.isDead { cluster.stopped(process.node, event.message, code: code) }
        }
    }

    func flush() {}

    private static let points: [String: CoveragePoint] = [
        EventKind.conflictRepaired.name: .conflict, EventKind.entriesTruncated.name: .truncation,
        EventKind.quorumLost.name: .quorumLost, EventKind.voteRejected.name: .voteRejected,
        EventKind.snapshotTaken.name: .snapshotTaken, EventKind.snapshotInstalled.name: .snapshotInstalled,
        EventKind.snapshotFailed.name: .snapshotFailed, EventKind.clusterFormed.name: .clusterFormed,
        EventKind.diskStalled.name: .diskStalled, EventKind.memberReturned.name: .returned,
        EventKind.votesWithheld.name: .votesWithheld,
        EventKind.diskFull.name: .diskFull, EventKind.diskFreed.name: .diskFreed,
        EventKind.machineHalted.name: .machineHalted, EventKind.machineResumed.name: .machineResumed,
    ]
}
