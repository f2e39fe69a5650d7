import RaftCore
import RaftMembership
import RaftTesting

// Faults against a state machine that keeps its state on disk (rules C13 to C15, S11).
extension ClusterCore {
    func strikeDatabase(_ fault: PlannedFault, _ node: SimulatedNode) {
        var random = SeededRandom(seed: fault.salt, of: .database)
        let disk = node.disk
        switch fault.kind {
        case .blockedDatabase:
            let calls = DatabaseFaults.Call.allCases
            disk.databaseFaults.blocked = random.chance(300) ? calls : [random.pick(calls), random.pick(calls)]
            disk.databaseFaults.probability = random.pick([1000, 1000, 500, 100])
            endFault(after: 2 * fault.span) { disk.databaseFaults.blocked = [] }
        case .copyFillsDisk:
            disk.databaseFaults.isFilledByCopy = true
            endFault(after: 4 * fault.span) { disk.databaseFaults.isFilledByCopy = false }
        case .failingDatabase: disk.databaseFaults.failing = random.pick([.commit, .sync])
        case .crashInDatabase: disk.databaseFaults.fatal = random.pick([.commit, .sync, .install])
        case .deleteDatabase: replaceDatabase(of: node, with: SimulatedDatabase(), for: fault.span)
        case .oldDatabase:
            guard !disk.copies.isEmpty else { return }
            replaceDatabase(of: node, with: random.pick(disk.copies).database, for: fault.span)
        case .foreignDatabase:
            crash(node, restartAfter: fault.span)
            // A power cut could otherwise leave an empty database, which names no cluster.
            disk.database.sync()
            disk.database.isForeign = disk.database.committed.position > .zero
        default: takeBackup(of: node)
        }
    }

    /// Reads a backup of a state on disk, and checks that it is the snapshot that it claims to be (rule S11).
    private func takeBackup(of node: SimulatedNode) {
        node.process?.streamState? { [unowned self] result in
            guard let backup = try? result.get() else { return }
            backup.stream.read(at: 0, count: Int(backup.snapshot.size)) { [unowned self] result in
                guard let body = try? result.get() else { return }
                world.coverage.add(.backupDone)
                let snapshot = backup.snapshot
                if body.withUnsafeBytes({ CRC32C.checksum($0) }) != snapshot.checksum || body.isEmpty {
                    world.fail("S11", "the backup of \(node.id) at \(snapshot.last) has another body than it names")
                }
            }
        }
    }

    /// Gives a stopped node another database of its cluster, unless the cluster cannot spare the state that it loses.
    func replaceDatabase(of node: SimulatedNode, with database: SimulatedDatabase, for span: UInt64) {
        guard node.corruption == nil else { return }
        let isSpare = hasQuorumWithout(node)
        // When the process exits, a write that purges the log may still reach the disk.
        crash(node, restartAfter: span)
        let image = node.disk.image
        if image.base.index > .zero, image.needsState(beyond: database.committed.position) {
            guard isSpare else { return }
            node.disk.image.loseState()
            node.corruption = .rot
        }
        node.disk.database = database
        node.disk.database.sync()
    }

    /// Does what the error of a refused start advises: the node gets its own database back, or none.
    func removeForeignDatabase(of node: SimulatedNode) {
        if !node.disk.database.isForeign { node.disk.database = SimulatedDatabase() }
        node.disk.database.isForeign = false
    }

    /// Decides whether a process has crashed alone, so that all its commits stay, or with its host.
    func maybeCutPower(of node: SimulatedNode) {
        let disk = node.disk
        guard disk.databaseRandom.chance(500), disk.database.cutPower(using: &disk.databaseRandom) else { return }
        world.coverage.add(.commitsLost)
        world.trace.record(
            world.now, .event(node.id, "a power cut leaves the state at entry \(disk.database.committed.position)"))
    }
}
