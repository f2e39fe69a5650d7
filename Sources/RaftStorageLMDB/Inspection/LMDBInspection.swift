import RaftCore
import RaftFiles
package import RaftMembership
import RaftPlatform

/// The verified content of a data directory.
///
/// `raftd inspect` and other tools use it while no node runs on the directory. Reading checks every page and every
/// checksum and changes nothing. Corruption is listed, not thrown, together with everything that can still be read.
package struct LMDBInspection: Hashable, Sendable {
    /// The node that owns the directory, or nil if the directory does not name one.
    package private(set) var node: NodeID?
    package private(set) var clusterName: String?
    /// The version of the environment's format, see `Schema`.
    package var formatVersion: UInt32 { Schema.version }
    /// Whether a write or a sync failed. If so, the next start copies and verifies the environment first (rule D2).
    package private(set) var isDirty = false
    /// The length of the environment's file, including space allocated ahead.
    package private(set) var fileBytes = 0
    /// The number of bytes up to the last page ever used.
    package private(set) var usedBytes = 0
    /// The content of all commits. Nil if there was none, or if the environment as a whole is corrupt, because opening
    /// it could end the process.
    package private(set) var log: LMDBLogInspection?
    /// Corruption of the environment as a whole, one line for each finding.
    package private(set) var corruption: [String] = []
    /// Findings that need not be corruption, one line for each.
    package private(set) var notices: [String] = []

    /// Whether the directory has no corruption.
    package var isIntact: Bool { corruption.isEmpty && log?.corruption.isEmpty != false }

    /// Reads and verifies the whole directory. Blocks, and may be called on any thread.
    /// - Throws: `StorageError`: `locked` if a node runs on the directory, `io` if it cannot be read or is not a data
    ///   directory, `tooNew`, or `misuse` with an unsupported version of LMDB.
    package init(directory path: String, advice: String = "check its path") throws {
        try LMDBVersion.loaded.check()
        let directory = DataDirectory(path)
        guard try directory.exists(directory.environment) else {
            if let loss = try directory.lossOfEnvironment() {
                corruption = [loss]
                return
            }
            throw StorageError(
                .io,
                "\(directory.path) is not a data directory of storage lmdb: it has no file raft.mdb; \(advice)")
        }
        // A directory copied from elsewhere may have no lock file. Then no process holds it.
        let isShared = try directory.exists(directory.path + "/LOCK")
        let lock = isShared ? try DirectoryLock(directory: directory.path, for: .inspect) : nil
        defer { withExtendedLifetime(lock) {} }
        try WriteAheadLog.checkFormat(at: directory.writeAheadLog)
        isDirty = try directory.exists(directory.dirtyFlag)
        fileBytes = Int(try StorageFile(opening: directory.environment, O_RDONLY).size())
        do {
            let file = try PageFile(opening: directory.environment)
            usedBytes = Int(file.usedBytes)
            corruption = PageVerifier.verify(file)
        } catch let error as StorageError where error.code == .corrupt {
            corruption = [error.message]
        }
        let isReadable = corruption.isEmpty
        do {
            let owner = try DirectoryOwner(of: directory)
            node = owner?.node
            clusterName = owner?.clusterName
        } catch let error as StorageError where error.code == .corrupt {
            corruption.append(error.message)
        }
        guard isReadable else { return }
        try directory.translating { try read(directory) }
    }

    private mutating func read(_ directory: DataDirectory) throws {
        let environment = try LMDBEnvironment(path: directory.environment, access: .readOnly, mapSize: usedBytes)
        try environment.read { transaction in
            let reader = try EnvironmentReader(transaction, path: environment.path)
            do {
                try reader.checkFormat()
            } catch let error as StorageError where error.code == .corrupt {
                corruption.append(error.message)
            }
            let (hasLog, unknown) = try reader.content()
            if unknown > 0 { corruption.append("\(environment.path) has \(unknown) records of an unknown kind") }
            var uncopied: [StorageBatch] = []
            do {
                if let note = try reader.writeAheadLogMarker(), note.isInUse {
                    let content = try WriteAheadLogContent(of: directory.writeAheadLog, after: note)
                    if let found = content.corruption { corruption.append(found) }
                    if let notice = content.discarded { notices.append(notice) }
                    uncopied = content.batches
                }
            } catch let error as StorageError where error.code != .tooNew {
                corruption.append(error.message)
            }
            guard hasLog || !uncopied.isEmpty else { return }
            log = try LMDBLogInspection(reader, in: directory, uncopied: uncopied)
        }
    }
}
