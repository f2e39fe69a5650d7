import RaftCore
import RaftMembership
import RaftTesting

/// The storage of one process. Production code calls it like any other, and the simulated disk decides the result.
///
/// Unchecked, because a simulation is confined to one thread.
final class SimulatedStorage: CompleteStorage, @unchecked Sendable {
    private let process: SimulatedProcess
    /// The user's own storage, which then holds the data. The image records what it should contain.
    private let own: (any LogStorage)?
    /// The number of batches that remain of a commit during which the process died.
    var survivors: Int?

    init(process: SimulatedProcess, own: (any LogStorage)?) {
        self.process = process
        self.own = own
    }

    private var disk: SimulatedDisk { process.node.disk }

    func recover() throws -> RecoveredLog {
        guard let own else {
            process.properties?.willRecover(on: process.node)
            let found = try disk.image.recover(vouches: process.node.index.isMultiple(of: 2))
            process.properties?.recovered(found, on: process.node)
            return found
        }
        let found = try own.recover()
        try compare(found)
        process.properties?.willRecover(on: process.node)
        if process.cluster.world.violation == nil { try readThrough(own) }
        return found
    }

    /// Checks that a user's own storage finds everything that it committed, and all or nothing of an interrupted
    /// commit.
    private func compare(_ found: RecoveredLog) throws {
        if let whole = disk.isInDoubt, try whole.recover() == found { disk.image = whole }
        disk.isInDoubt = nil
        let expected = try disk.image.recover()
        guard found != expected else { return }
        process.cluster.world.fail(
            "D1",
            "the storage of node \(process.node.id) recovers \(Self.describe(found)), but "
                + "\(Self.describe(expected)) was committed")
    }

    private static func describe(_ found: RecoveredLog) -> String {
        let vote = found.hardState?.votedFor.map { ", a vote for \($0.id)" } ?? ""
        return "entries to \(found.terms.last) in term \(found.hardState?.term ?? .zero)\(vote)"
    }

    private func readThrough(_ own: any LogStorage) throws {
        var next = disk.image.base.index.next
        while next <= disk.image.last.index {
            let found = try own.entries(in: next..<disk.image.last.index.next, maxBytes: 1 << 16)
            guard isRight(found, from: next) else { return }
            next = found.lastIndex.next
        }
    }

    /// Returns whether entries from a user's own storage equal those that it was given.
    private func isRight(_ found: EntryBatch, from first: LogIndex) -> Bool {
        var isRight = !found.isEmpty && found.firstIndex == first && found.lastIndex <= disk.image.last.index
        if isRight {
            for index in first.rawValue...found.lastIndex.rawValue where isRight {
                isRight = found.slice(from: LogIndex(index), maxCount: 1) == disk.image.entry(at: LogIndex(index))
            }
        }
        if !isRight {
            process.cluster.world.fail(
                "D3",
                "the storage of node \(process.node.id) returns entries from \(first) on that differ from those written"
            )
        }
        return isRight
    }

    func commit(_ batches: [StorageBatch]) throws {
        process.storageQueue?.willCommit()
        if let own { return try commit(batches, to: own) }
        if survivors == nil {
            guard process.passesBoundary() else { throw StorageError(.io, "the process is dead") }
            if disk.failsNextSync {
                disk.failsNextSync = false
                process.hasFailedSync = true
                // After a failed sync, the data may or may not be on disk (rule D2).
                if disk.random.chance(500) { try write(batches) }
                throw StorageError(.io, "the sync failed: Input/output error")
            }
            try checkDiskSpace(for: batches)
        }
        try write(batches)
    }

    /// Checks the free space. There is a reserve for writes without entries, and for entries that include a no-op or
    /// a configuration (rule D4).
    private func checkDiskSpace(for batches: [StorageBatch]) throws {
        func mayUseLogReserve(_ entries: EntryBatch) -> Bool {
            (0..<entries.count).contains { entries.kind(at: $0) == .noOp || entries.kind(at: $0) == .configuration }
        }
        guard disk.isFull, batches.contains(where: { !$0.entries.isEmpty }),
            !batches.contains(where: { mayUseLogReserve($0.entries) })
        else { return }
        process.node.wholes?.rejected(disk.image)
        throw StorageError(.full, "no space left on device")
    }

    func hasSpace(forEntries bytes: Int) throws -> Bool {
        guard process.passesBoundary() else { throw StorageError(.io, "the process is dead") }
        return try !disk.isFull && own?.hasSpace(forEntries: bytes) ?? true
    }

    /// Commits batches as one transaction. If it fails, the next start shows what was written.
    private func commit(_ batches: [StorageBatch], to own: any LogStorage) throws {
        guard disk.isInDoubt == nil else { throw StorageError(.io, "an earlier commit failed") }
        if let left = survivors {
            if left != .max { disk.files.die(afterCalls: left) }
        } else {
            guard process.passesBoundary() else { throw StorageError(.io, "the process is dead") }
            try checkDiskSpace(for: batches)
            if disk.failsNextSync {
                disk.files.failNextSync()
                process.hasFailedSync = true
            }
            disk.failsNextSync = false
        }
        let before = disk.image
        for batch in batches {
            process.properties?.willWrite(batch, on: process.node)
            try disk.image.write(batch, history: process.cluster.properties.committedTerms)
        }
        do {
            try own.commit(batches)
        } catch {
            disk.isInDoubt = disk.image
            disk.image = before
            throw error
        }
        recordWritten(batches)
    }

    private func write(_ batches: [StorageBatch]) throws {
        for batch in batches {
            if let left = survivors {
                guard left > 0 else { throw StorageError(.io, "the process died") }
                survivors = left - 1
            }
            process.properties?.willWrite(batch, on: process.node)
            try disk.image.write(batch, history: process.cluster.properties.committedTerms)
        }
        recordWritten(batches)
    }

    private func recordWritten(_ batches: [StorageBatch]) {
        process.node.submissions.removeFirst(min(batches.count, process.node.submissions.count))
        if !process.node.submissions.isEmpty { process.cluster.world.coverage.add(.writeDuringCommit) }
        process.properties?.wrote(batches, on: process.node)
        if batches.contains(where: { !$0.repairs.isEmpty }) { process.cluster.repaired(process) }
        process.cluster.world.trace.record(
            process.cluster.world.now, .committed(process.node.id, disk.image.last.index, batches.count))
    }

    func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
        process.cluster.world.coverage.add(.readFromStorage)
        guard let own else { return try disk.image.entries(in: range, maxBytes: maxBytes) }
        let found = try own.entries(in: range, maxBytes: maxBytes)
        guard isRight(found, from: range.lowerBound), found.lastIndex < range.upperBound else {
            throw StorageError(.corrupt, "the entries that were read differ from those written")
        }
        return found
    }

    /// The snapshot store. A user's own storage keeps the bodies itself.
    var snapshots: (any SnapshotStore)? { own == nil ? SimulatedSnapshots(process: process) : own?.snapshots }

    /// A location, for runs that need the periodic checks of a state on disk. A node makes none without one.
    var place: StorageLocation? {
        guard disk.capacity != nil else {
            return process.cluster.options.watchesState ? StorageLocation(path: "simulation") : nil
        }
        let reserve = process.cluster.options.raft.diskReserve
        return StorageLocation(
            path: "simulation",
            logCapacity: { [self] in
                disk.measuredSpace.map {
                    UInt64(disk.image.logBytes + max(0, $0.available - $0.reserve(atMost: reserve)))
                }
            }, space: { [self] in disk.measuredSpace })
    }

    func openCrashCounter() -> CrashCounter? {
        let node = process.node
        node.crashes.start(program: UInt64(process.executable))
        // Only the crashes of one program at one entry in a row are counted (rule C12).
        if node.lastExecutable != process.executable { node.defect?.crashes = 0 }
        node.lastExecutable = process.executable
        if let index = node.defect?.index, let work = node.crashes.lastCrash, work != .applying(index) {
            node.defect?.crashes = 0
        }
        if node.crashes.barrier != nil { process.cluster.world.coverage.add(.haltedAfterCrashes) }
        return node.crashes
    }

    func makePeerFile() -> (any PeerFile)? { SimulatedPeerFile(process: process) }

    func close() { own?.close() }
}

/// The records of a node's peers, as one process writes them.
private struct SimulatedPeerFile: PeerFile {
    let process: SimulatedProcess

    func read() -> [UInt8] { process.node.disk.peers }

    func write(_ bytes: [UInt8]) throws {
        guard !process.isDead else { throw StorageError(.io, "the process is dead") }
        process.node.disk.peers = bytes
    }

    func synchronize() {}
}
