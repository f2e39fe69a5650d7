package import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// Stores bodies of snapshots as plain files in the data directory. `SnapshotFile` describes their names.
///
/// The log's storage decides which body is in use. A body is finished and durable under its final name before a commit
/// names it, and its predecessor is removed only after that commit. So the body that the storage names is always
/// complete. A start removes all other files except partly received bodies, so that their transfer can resume.
final class SnapshotFiles: SnapshotStore {
    private let directory: DataDirectory
    private let isClosed = Atomic(false)
    /// Bodies found at the start for which it is not yet known whether the log names them.
    private let found: Mutex<[SnapshotFile]>
    private let removal = GradualRemoval()
    /// Held while a body is opened or loses its name, so that `removal` sees every reader.
    private let names = Mutex(())

    /// Removes unfinished bodies that the previous process was writing.
    init(in directory: DataDirectory) throws {
        self.directory = directory
        var found: [SnapshotFile] = []
        for file in try directory.snapshotFiles() where !file.isPart {
            if file.id == nil { try directory.remove(directory.path(of: file)) } else { found.append(file) }
        }
        self.found = Mutex(found)
    }

    func create() throws -> any SnapshotWriter {
        try requireOpen()
        let file = SnapshotFile.building
        let path = directory.path(of: file)
        try directory.remove(path)
        return SnapshotFileWriter(try StorageFile(opening: path, O_WRONLY | O_CREAT | O_EXCL), file, in: directory)
    }

    func resume(_ snapshot: Snapshot) throws -> any SnapshotWriter {
        try requireOpen()
        let file = SnapshotFile.part(snapshot.id)
        for other in try directory.snapshotFiles() where other.isPart && other != file {
            try directory.remove(directory.path(of: other))
        }
        let part = try StorageFile(opening: directory.path(of: file), O_WRONLY | O_CREAT)
        var size = try part.size()
        if size > snapshot.size {
            try part.resize(to: snapshot.size)
            size = snapshot.size
        }
        return SnapshotFileWriter(part, file, in: directory, size: size)
    }

    func open(_ snapshot: SnapshotID) throws -> any SnapshotReader {
        try requireOpen()
        let path = directory.path(of: .finished(snapshot))
        return try names.withLock { _ in
            guard try directory.exists(path) else {
                throw StorageError(.missing, "there is no snapshot \(snapshot): \(path) does not exist")
            }
            return try SnapshotFileReader(StorageFile(opening: path, O_RDONLY), size: snapshot.size)
        }
    }

    func close() { isClosed.store(true, ordering: .relaxed) }

    /// Throws once closed, because another process may use the directory then.
    private func requireOpen() throws(StorageError) {
        guard !isClosed.load(ordering: .relaxed) else {
            throw StorageError(.misuse, "the storage in \(directory.path) was closed")
        }
    }

    // MARK: What the log's storage asks for

    /// - Throws: `StorageError` code `misuse` if a snapshot in `batches` has no finished body.
    func checkThatBodiesAreFinished(for batches: [StorageBatch]) throws(StorageError) {
        for batch in batches {
            guard let snapshot = batch.snapshot else { continue }
            let path = directory.path(of: .finished(snapshot.id))
            guard try directory.exists(path) else {
                throw StorageError(.misuse, "snapshot \(snapshot.id) cannot be used: its body is not complete")
            }
        }
    }

    /// Removes the bodies and parts that `snapshots` supersede: those at the same and earlier positions. A later body
    /// may be finished and not yet named. Errors are ignored, because the next start removes what is left.
    /// - Parameter isDue: Returns whether to remove a body, from its index and that of the new snapshot.
    func removeSuperseded(by snapshots: [Snapshot], where isDue: (LogIndex, LogIndex) -> Bool = (<=)) {
        for named in snapshots {
            for file in (try? directory.snapshotFiles()) ?? [] {
                guard let id = file.id, id != named.id, isDue(id.last.index, named.last.index) else { continue }
                let path = directory.path(of: file)
                let large =
                    id.size > GradualRemoval.smallSize ? try? OpenFile(StorageFile(opening: path, O_WRONLY)) : nil
                names.withLock { _ in try? directory.remove(path) }
                if let large { removal.free(large) }
            }
        }
    }

    /// Removes the bodies that the previous process finished but did not name (rule S8). The record of `named` must be
    /// durable. Otherwise a power failure could bring back an older record whose body is gone. The reader of the body
    /// checks whether it is complete.
    func settle(on named: Snapshot?) {
        let useless = found.withLock { found in
            defer { found = [] }
            return found.filter { $0.id != named?.id }
        }
        // Errors are ignored, because the next start removes what is left.
        for file in useless { try? directory.remove(directory.path(of: file)) }
    }
}

extension DataDirectory {
    package func path(of file: SnapshotFile) -> String { path + "/" + file.name }

    /// Returns the size of all bodies in the directory, also of unfinished ones, in bytes.
    package func sizeOfSnapshots() -> Int {
        ((try? snapshotFiles()) ?? []).reduce(0) { sum, file in
            var status = stat()
            // A sparse file can have any size, and the sum must not overflow.
            return stat(path(of: file), &status) == 0 ? sum + min(Int(status.st_size), 1 << 50) : sum
        }
    }

    /// Returns the files with bodies, in any order.
    func snapshotFiles() throws(StorageError) -> [SnapshotFile] {
        try names().compactMap { SnapshotFile(named: $0) }
    }

    /// Returns the path of the finished body with the highest index, or nil if there is none.
    package func newestSnapshotFile() throws(StorageError) -> String? {
        let finished = try snapshotFiles().filter { !$0.isPart && $0.id?.size != 0 }
            .compactMap { file in file.id.map { (file, $0.last) } }
        return finished.max { $0.1.index < $1.1.index }.map { path(of: $0.0) }
    }
}
