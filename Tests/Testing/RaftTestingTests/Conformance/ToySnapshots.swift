import Glibc
import RaftCore
import RaftMembership
import Synchronization

/// The bodies of snapshots of ``ToyStorage``, each in a file, and the snapshot that a commit has named.
final class ToySnapshots: SnapshotStore {
    private let directory: String
    private let fault: ToyFault?
    private let named = Mutex<Snapshot?>(nil)

    init(in directory: String, fault: ToyFault?) {
        self.directory = directory
        self.fault = fault
    }

    private func path(_ kind: String, _ id: SnapshotID) -> String {
        "\(directory)/\(kind)-\(id.last.index)-\(id.last.term)-\(id.size)-\(id.checksum)"
    }

    func create() throws -> any SnapshotWriter {
        let path = "\(directory)/building"
        return ToySnapshotWriter(
            try ToyFile(path, O_RDWR | O_CREAT | O_TRUNC), size: 0, fault,
            finishedAs: { self.path("body", $0) })
    }

    func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter {
        let path = path("part", snapshot.id)
        for name in try ToyFile.names(in: directory) where name.hasPrefix("part-") {
            let other = "\(directory)/\(name)"
            guard other != path || fault == .partsForgotten else { continue }
            if fault == .otherPartContinued { rename(other, path) } else { unlink(other) }
        }
        let file = try ToyFile(path)
        return ToySnapshotWriter(file, size: file.readAll().count, fault, finishedAs: { self.path("body", $0) })
    }

    func open(_ snapshot: SnapshotID) throws -> any SnapshotReader {
        let kinds = fault == .partsServed ? ["body", "part"] : ["body"]
        for kind in kinds where access(path(kind, snapshot), F_OK) == 0 {
            return ToySnapshotReader(
                file: try ToyFile(path(kind, snapshot), O_RDONLY),
                ignoresOffset: fault == .bodiesReadFromStart)
        }
        throw StorageError(.missing, "there is no snapshot \(snapshot)")
    }

    // MARK: Snapshots in commits

    var snapshot: Snapshot? { named.withLock { $0 } }

    /// - Parameter base: returns the base of the log.
    /// - Throws: `misuse` for a snapshot or a purge that is not allowed.
    func check(_ batches: [StorageBatch], base: () throws -> LogIndex) throws {
        var known = named.withLock { $0 }
        for batch in batches {
            if let snapshot = batch.snapshot {
                let isFinished = access(path("body", snapshot.id), F_OK) == 0
                guard isFinished || fault == .unfinishedSnapshotsNamed else {
                    throw StorageError(.misuse, "snapshot \(snapshot.id) has no body")
                }
                guard snapshot.last.index >= max(known?.last.index ?? 0, try base()) else {
                    throw StorageError(.misuse, "snapshot \(snapshot.id) is older than what is there")
                }
                known = snapshot
            }
            if let purge = batch.purgeThrough, let last = known?.last, purge.index > last.index {
                throw StorageError(.misuse, "a purge through \(purge) is not covered by the snapshot of \(last)")
            }
        }
    }

    /// Remembers the snapshots in `batches`, which were committed or read at start.
    func recordBatches(_ batches: [StorageBatch]) {
        let snapshots = batches.compactMap(\.snapshot)
        guard let snapshot = fault == .firstSnapshotOfCommitWins ? snapshots.first : snapshots.last else { return }
        named.withLock { $0 = snapshot }
    }

    /// Removes the bodies of snapshots that `batches` replace.
    func removeSuperseded(by batches: [StorageBatch]) {
        guard fault != .supersededBodiesKept else { return }
        for batch in batches {
            guard let snapshot = batch.snapshot else { continue }
            let old = Set([self.snapshot?.id].compactMap { $0 }).subtracting([snapshot.id])
            for id in old { unlink(path("body", id)) }
        }
    }

    /// Checks the bodies at start, and removes those that no commit has named.
    func settle() throws {
        let wanted = snapshot.map { [path("body", $0.id)] } ?? []
        for path in wanted where access(path, F_OK) != 0 { throw StorageError(.corrupt, "\(path) is missing") }
        for name in try ToyFile.names(in: directory) where name.hasPrefix("body-") || name.hasPrefix("building") {
            if !wanted.contains("\(directory)/\(name)") { unlink("\(directory)/\(name)") }
        }
    }
}
