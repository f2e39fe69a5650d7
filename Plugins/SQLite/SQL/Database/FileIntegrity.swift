#if SQLite
import RaftCore
import Synchronization

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// The error for a view of a database that is corrupt.
struct DatabaseCorruption: Error, CustomStringConvertible {
    let description: String
    /// Whether the state machine halts at its next commit. A digest must not cause that: all members compute one at the
    /// same entry (rule C18).
    var haltsCommits = false
}

/// The corruption that was found in one database. Any thread may use it.
final class CorruptionFindings: Sendable {
    private let found = Mutex<DatabaseCorruption?>(nil)

    /// The first corruption, or the first that halts commits.
    var first: DatabaseCorruption? { found.withLock { $0 } }

    func record(_ corruption: DatabaseCorruption) {
        found.withLock { found in
            guard found == nil || (corruption.haltsCommits && found?.haltsCommits == false) else { return }
            found = corruption
        }
    }
}

/// The corruption that any query, draft or view has found in one database file (rule C18). Any thread may use it.
///
/// An install creates a new object, so a read that finishes on the old file cannot mark the new one as corrupt.
final class FileIntegrity: Sendable {
    /// The absolute path of the database.
    let path: String
    private let files: [(path: String, inode: ino_t)]
    private let checked: CheckedDatabase?
    private let findings: CorruptionFindings

    /// Remembers the files of a database. Its writing connection must be open, which keeps the write-ahead log.
    /// - Parameter checked: Nil if its pages have no checksums.
    init(of path: String, checked: CheckedDatabase? = nil) {
        self.path = path
        self.checked = checked
        findings = checked?.findings ?? CorruptionFindings()
        files = [path, path + "-wal"].compactMap { path in
            var status = stat()
            return stat(path, &status) == 0 ? (path, status.st_ino) : nil
        }
    }

    var corruption: DatabaseCorruption? { findings.first }
    var hasChecksums: Bool { checked != nil }

    func record(_ corruption: DatabaseCorruption) { findings.record(corruption) }

    /// Returns the URI with which a connection opens the database, and verifies its pages.
    /// - Parameter other: The name of the VFS that does everything else; nil for the default one.
    func uri(basedOn other: String? = nil) -> String {
        ScratchFiles.uri(of: path, basedOn: other) + (checked?.parameter ?? "")
    }

    /// Runs `body`. If it meets a corrupt page, records that, and throws `StorageError` code `corrupt`.
    func recordingCorruption<Value>(_ body: () throws -> Value) throws -> Value {
        do {
            return try body()
        } catch let failure as SQLiteFailure where failure.isCorruption {
            throw report("\(path): \(failure)")
        } catch let error as StorageError where error.code == .corrupt {
            throw report(error.message)
        }
    }

    /// Throws if another program has deleted or replaced a file. Open connections keep working then, but a restart
    /// would lose their commits, and a new connection would not see them.
    func checkFiles() throws {
        for file in files {
            var status = stat()
            let isGone = stat(file.path, &status) == 0 ? status.st_ino != file.inode : errno == ENOENT
            if isGone { throw report("\(file.path) was deleted or replaced while the node ran") }
        }
    }

    private func report(_ finding: String) -> StorageError {
        record(DatabaseCorruption(description: finding))
        return StorageError(.corrupt, finding)
    }
}
#endif
