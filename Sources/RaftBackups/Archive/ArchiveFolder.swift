import RaftClient
package import RaftCore
import RaftFiles
package import RaftMembership
import RaftPlatform
import RaftTracing

/// The files that the archive of one cluster has at one moment. They are not pruned while this object exists.
package final class ArchiveFolder: Sendable {
    /// The kind of a file, which is the extension of its name.
    enum Kind: String {
        /// A full backup. Its name is the last index that it contains.
        case backup
        /// An `EntriesFile`. Its name is the first index of its first record.
        case entries

        /// Returns the name of a file. The index has leading zeros, so that listings are in order.
        func name(_ index: LogIndex) -> String {
            String(repeating: "0", count: 20 - "\(index)".count) + "\(index).\(rawValue)"
        }

        /// Returns the indexes of the files of this kind, in ascending order.
        func indexes(in names: [String]) -> [LogIndex] {
            names.compactMap { found in
                guard let number = UInt64(found.prefix(20)), number < maximumWireValue else { return nil }
                return found == name(LogIndex(number)) ? LogIndex(number) : nil
            }.sorted()
        }
    }

    /// The name of the file on which readers hold a shared lock, and pruning an exclusive one.
    static let lockName = "READERS"

    package let path: String
    package let cluster: ClusterID
    /// The last index of each full backup, in ascending order.
    package let backups: [LogIndex]
    /// The first index of each file of entries, in ascending order.
    package let files: [LogIndex]
    private let lock: OpenFile?
    /// The files that were opened ahead, by path.
    private let openFiles: [String: BackupFile]

    /// Opens the folder of a cluster, or a directory with exactly one such folder. It needs no right to write.
    /// - Parameter opensAhead: Whether to open all files now, so that they stay readable if the process changes its
    ///   user.
    /// - Throws: `StorageError`: `missing` if there is no archive, `misuse` if there are several, or `io`.
    package init(_ directory: String, opensAhead: Bool = false) throws(StorageError) {
        let path = try Self.find(in: DataDirectory(directory))
        // Root opens no file behind another user's link. This reports it once, and not as corruption of each file.
        _ = try StorageFile(named: path, O_RDONLY | O_DIRECTORY)
        // A copy of an archive may lack the file, and is not pruned.
        let lock = try? OpenFile(StorageFile(named: "\(path)/\(Self.lockName)", O_RDONLY | O_NONBLOCK))
        if let lock { while flock(lock.descriptor.number, LOCK_SH) != 0, errno == EINTR {} }
        let names = try DataDirectory(path).names()
        guard let cluster = ClusterID(String(path.suffix(32))) ?? Self.newestHeader(in: path)?.snapshot.cluster else {
            throw StorageError(.missing, "\(path) has no archive: name a directory that raftctl archive has written")
        }
        self.path = path
        self.cluster = cluster
        self.lock = lock
        backups = Kind.backup.indexes(in: names)
        files = Kind.entries.indexes(in: names)
        openFiles = opensAhead ? Self.openAll(names, in: path) : [:]
    }

    /// Opens the backups and entries among `names`. A file that fails is tried again, and reported, when it is needed.
    private static func openAll(_ names: [String], in folder: String) -> [String: BackupFile] {
        Platform.raiseDescriptorLimit()
        var opened: [String: BackupFile] = [:]
        for kind in [Kind.backup, Kind.entries] {
            for index in kind.indexes(in: names) {
                let path = "\(folder)/\(kind.name(index))"
                opened[path] = try? BackupFile(opening: path, O_RDONLY)
            }
        }
        return opened
    }

    private func file(at path: String) throws(StorageError) -> BackupFile {
        if let file = openFiles[path] { return file }
        return try BackupFile(opening: path, O_RDONLY)
    }

    /// Opens the file of entries that begins at `index`.
    fileprivate func openEntries(at index: LogIndex) throws(StorageError) -> EntriesFile {
        let location = path(of: .entries, index)
        return try EntriesFile(try file(at: location), at: location, of: cluster)
    }

    /// Returns the paths of the clusters' folders in a directory.
    static func folders(in directory: String) throws(StorageError) -> [String] {
        let directory = DataDirectory(directory)
        return try directory.names().filter { ClusterID($0) != nil }.sorted().map { "\(directory.path)/\($0)" }
    }

    private static func find(in directory: DataDirectory) throws(StorageError) -> String {
        let folders = try folders(in: directory.path)
        guard folders.count > 1 else { return folders.first ?? directory.path }
        let choices = folders.map { path in path + ((try? ArchiveFolder(path)).map { " (\($0.summary))" } ?? "") }
        throw StorageError(
            .misuse,
            "\(directory.path) has the archives of \(folders.count) clusters, because each restore makes a new one: "
                + "name one of \(choices.joined(separator: ", "))")
    }

    /// The facts by which an operator tells a real history from that of an empty cluster.
    private var summary: String {
        var count = 0
        forEachHead { count += $0.count }
        let bytes = Self.size(of: backups.map { path(of: .backup, $0) } + files.map { path(of: .entries, $0) })
        let backup = Self.newestHeader(in: path).map {
            "last full backup \(Diagnosis.text(bytes: $0.fileBytes)) through entry \($0.snapshot.last.index) at "
                + Self.text(ofTime: $0.taken)
        }
        return "\(Diagnosis.text(bytes: UInt64(bytes))) with \(count) entries; \(backup ?? "no full backup")"
    }

    /// Returns the total size of the files that can be opened.
    static func size(of paths: [String]) -> Int {
        // A sparse file can have any size, and the sum must not overflow.
        paths.reduce(0) { $0 + Int(min((try? BackupFile(opening: $1, O_RDONLY).size()) ?? 0, 1 << 50)) }
    }

    private static func newestHeader(in path: String) -> BackupHeader? {
        Kind.backup.indexes(in: (try? DataDirectory(path).names()) ?? []).reversed().lazy
            .compactMap { try? BackupFileReader("\(path)/\(Kind.backup.name($0))").header }.first { _ in true }
    }

    /// Formats milliseconds since 1970 like `2027-01-05T14:02:07.250Z`.
    package static func text(ofTime time: UInt64) -> String {
        "\(Timestamp(nanoseconds: min(time, .max / 1_000_000) * 1_000_000).description.dropLast(4))Z"
    }

    func path(of kind: Kind, _ index: LogIndex) -> String { "\(path)/\(kind.name(index))" }

    /// Returns the files that no restore from this backup or a later one needs, backups first.
    func paths(before backup: LogIndex) -> [String] {
        // The file with the backup's own entry stays: it has the time of that entry, which may also be the last one.
        backups.filter { $0 < backup }.map { path(of: .backup, $0) }
            + files.filter { $0 <= backup }.dropLast().map { path(of: .entries, $0) }
    }

    /// Visits the head of each record in order. It reads no entries, and skips what is corrupt.
    func forEachHead(_ body: (EntriesFile.Head) -> Void) {
        for index in files {
            let file = try? openEntries(at: index)
            while let head = try? file?.nextHead() { body(head) }
        }
    }

    /// Opens a full backup, and checks its header. Its function `verify` checks the rest.
    package func openBackup(at index: LogIndex) throws(StorageError) -> BackupFileReader {
        let location = path(of: .backup, index)
        let reader = try BackupFileReader(try file(at: location), at: location)
        let snapshot = reader.header.snapshot
        guard snapshot.cluster == cluster, snapshot.last.index == index else {
            throw StorageError(
                .corrupt,
                "\(reader.path) is a backup of cluster \(snapshot.cluster) at entry \(snapshot.last.index), which "
                    + "does not match its path: move it away")
        }
        return reader
    }

    /// Returns a reader of the entries after `index`; with nil, of all entries.
    package func records(after index: LogIndex? = nil) -> ArchiveReader {
        ArchiveReader(self, after: index ?? files.first?.previous ?? .zero)
    }

    /// Returns the last intact entry as a batch of one; nil if there is none. A full backup may be later.
    /// - Parameter onDrop: Gets a line for each part of the last files that is corrupt or torn.
    package func lastEntry(onDrop: (String) -> Void = { _ in }) throws(StorageError) -> EntryBatch? {
        for first in files.reversed() {
            let reader = records(after: first.previous)
            var last: EntryBatch?
            while let record = try reader.next(onLoss: { _ in }) {
                if !record.entries.isEmpty { last = record.entries.slice(from: record.lastIndex) }
            }
            guard let last else { continue }
            (reader.corruption.values.map(\.message).sorted() + reader.tornTails).forEach(onDrop)
            return last
        }
        return nil
    }
}

/// Reads the records of an archive in order, with one of them in memory. It never skips an entry without an error.
package final class ArchiveReader {
    /// The last index that was returned, or reported as lost.
    package private(set) var position: LogIndex
    /// The first corruption in each file so far, even if it has cost no entry.
    package private(set) var corruption: [LogIndex: StorageError] = [:]
    /// A line for each file so far whose last record is incomplete.
    package private(set) var tornTails: [String] = []
    /// Whether the errors `tooNew` and `io` count as corruption of the rest of their file.
    var skipsUnreadableFiles = false
    private let folder: ArchiveFolder
    /// The present file, and those after it.
    private var files: ArraySlice<LogIndex>
    private var file: EntriesFile?
    /// The record behind a loss that was just thrown.
    private var waiting: ArchiveRecord?

    fileprivate init(_ folder: ArchiveFolder, after index: LogIndex) {
        self.folder = folder
        position = index
        files = folder.files[(folder.files.lastIndex { $0.previous <= index } ?? 0)...]
    }

    /// Returns the record that begins right after `position`; nil at the end of the archive.
    /// - Throws: `StorageError` code `missing` at a gap, and `corrupt` if corruption has cost entries or hides the end.
    ///   The next call then resumes after the loss. The codes `tooNew` and `io` are final.
    package func next() throws(StorageError) -> ArchiveRecord? {
        var cause: StorageError?
        while var record = try nextIntact(skipping: &cause) {
            guard record.firstIndex.previous <= position else {
                let lost = "entries \(position.next) to \(record.firstIndex.previous)"
                waiting = record
                position = record.firstIndex.previous
                throw cause.map { StorageError(.corrupt, "\(lost) cannot be read: \($0)") }
                    ?? StorageError(.missing, "\(folder.path) has a gap: it lacks \(lost)")
            }
            cause = nil
            guard record.lastIndex > position || record.firstIndex > position else { continue }
            record.firstIndex = position.next
            record.entries = record.entries.slice(from: position.next)
            position = record.lastIndex
            return record
        }
        if let cause { throw StorageError(.corrupt, "cannot read past entry \(position): \(cause)") }
        return nil
    }

    /// Returns the next record that is left, and passes a loss before it to `onLoss`.
    package func next(onLoss: (StorageError) -> Void) throws(StorageError) -> ArchiveRecord? {
        do { return try next() } catch {
            guard error.code == .missing || error.code == .corrupt else { throw error }
            onLoss(error)
            return try next()
        }
    }

    private func nextIntact(skipping cause: inout StorageError?) throws(StorageError) -> ArchiveRecord? {
        if let record = waiting.take() { return record }
        while let index = files.first {
            do {
                if file == nil { file = try folder.openEntries(at: index) }
                if let record = try file?.next() { return record }
                if let tail = file?.tornTail { tornTails.append(tail) }
                file = nil
            } catch {
                guard error.code == .corrupt || skipsUnreadableFiles else { throw error }
                if error.code != .corrupt { file = nil }
                cause = cause ?? error
                corruption[index] = corruption[index] ?? error
            }
            if file == nil { files.removeFirst() }
        }
        return nil
    }
}
