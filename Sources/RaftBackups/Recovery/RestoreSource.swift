package import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform

/// A verified file with the state for a new cluster.
package struct RestoreSource {
    package let snapshot: Snapshot
    let body: any SnapshotReader
    package let fileBytes: UInt64
    /// The identity of the cluster that the state is from, or `unknown`.
    package let cluster: String

    /// Opens and verifies a backup.
    /// - Parameter isImporter: Whether the state machine imports files, and has not recognised this one.
    init(backup path: String, of machine: String, isImporter: Bool) throws {
        if isImporter, try !BackupFileReader.beginsLikeBackup(path) {
            throw StorageError(
                .corrupt,
                "\(path) is not a backup file, and not a database that state machine \(machine) can import: if it is "
                    + "a dump, load it into a new database, and restore the file of that database")
        }
        let start = try BackupFile(opening: path, O_RDONLY).read(at: 0, count: BinaryFormat.magicBytes)
        if BinaryFormat(of: start) == .sqlite {
            throw StorageError(
                .foreign,
                "\(path) is an SQLite database, which state machine \(machine) cannot import: set machine.module to sql"
            )
        }
        let file = try BackupFileReader(path)
        try file.verify()
        try self.init(verified: file, of: machine)
    }

    init(verified file: BackupFileReader, of machine: String) throws {
        try file.check(isOf: machine)
        let header = file.header
        snapshot = header.snapshot
        body = file
        fileBytes = file.fileBytes
        cluster = "\(header.snapshot.cluster)"
    }

    /// Opens a snapshot file of a node whose log is lost. The name of the file has its position and checksum.
    /// Returns nil for a file with another name.
    /// - Parameter original: The path that has that name: `path`, unless that is a copy.
    init?(snapshotFile path: String, named original: String, for release: StateMachineRelease) throws {
        guard let name = original.split(separator: "/").last, let file = SnapshotFile(named: String(name)),
            case .finished(let id) = file
        else { return nil }
        // Only the log knows which version the cluster used (rule C10).
        guard release.version == 1 else {
            throw StorageError(
                .misuse, "\(path) does not say which version of the state machine wrote it: restore a backup instead")
        }
        guard id.size > 0 else {
            throw StorageError(
                .misuse, "\(path) has no state, because its node keeps its state in a database: use a backup")
        }
        var configuration = LoggedMembership.none
        configuration.membership.versions = release.versions
        snapshot = Snapshot(
            last: id.last, cluster: ClusterID(high: 0, low: 0), configuration: configuration, size: id.size,
            checksum: id.checksum)
        body = try SnapshotFileReader(StorageFile(opening: path, O_RDONLY), size: id.size)
        fileBytes = id.size
        cluster = "unknown"
        try SnapshotBody.verify(snapshot, from: body) {}
    }
}

extension BackupFileReader {
    /// Throws if this is the backup of another state machine.
    func check(isOf machine: String) throws(StorageError) {
        guard header.machine.isEmpty || header.machine == machine else {
            throw StorageError(
                .foreign, "\(path) is a backup of state machine \(header.machine), but this node runs \(machine)")
        }
    }
}
