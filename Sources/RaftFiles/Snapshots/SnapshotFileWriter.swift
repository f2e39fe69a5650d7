import RaftCore
import RaftMembership
import RaftPlatform
import Synchronization

/// Writes the body of a snapshot by appending to its file.
final class SnapshotFileWriter: SnapshotWriter {
    private struct State: ~Copyable {
        var size: UInt64
        /// The end of the bytes that the system was asked to write to disk, and of those that are there.
        var pushed: UInt64
        var synced: UInt64
        /// Whether the file is finished, discarded, or unusable after an error.
        var isOver = false
        /// Whether bytes that are on disk stay in the page cache.
        var staysCached = false
        /// The writer of a snapshot that this node takes, unless that is read soon.
        var direct: DirectAppender?
    }

    /// The number of bytes that go to disk together, and the number that may wait there. Small enough that the log's
    /// syncs do not wait long (rule S7).
    private static let pushStep: UInt64 = 2 << 20
    private static let syncStep: UInt64 = 16 << 20

    private let descriptor: StorageFile
    private let file: SnapshotFile
    private let directory: DataDirectory
    private let state: Mutex<State>

    /// - Parameter size: The number of bytes already in the file.
    init(_ descriptor: consuming StorageFile, _ file: SnapshotFile, in directory: DataDirectory, size: UInt64 = 0) {
        self.descriptor = descriptor
        self.file = file
        self.directory = directory
        state = Mutex(State(size: size, pushed: size, synced: size, direct: file.id == nil ? DirectAppender() : nil))
    }

    var size: UInt64 { state.withLock { $0.size } }

    func append(_ bytes: UnsafeRawBufferPointer) throws {
        try state.withLock { state in
            try requireUnfinished(state)
            if state.direct == nil {
                try descriptor.write(bytes, at: state.size)
            } else {
                try trusting(&state) { state throws(StorageError) in try state.direct?.append(bytes, to: descriptor) }
            }
            state.size += UInt64(bytes.count)
            guard state.size - state.pushed >= Self.pushStep else { return }
            // Begins to write these bytes to disk, and does not wait.
            evict(state.pushed..<state.size)
            state.pushed = state.size
            guard state.size - state.synced >= Self.syncStep else { return }
            try trusting(&state) { _ throws(StorageError) in try descriptor.synchronizeData() }
            // The next bytes then reuse these pages. Fresh memory costs more than the write, above all on a virtual
            // host, and a large body would displace more useful pages.
            if !state.staysCached { evict(state.synced..<state.size) }
            state.synced = state.size
        }
    }

    func expectReader() {
        state.withLock { state in
            state.staysCached = true
            if state.size == 0 { state.direct = nil }
        }
    }

    /// Starts to write the changed pages in `range` to disk, and removes the others from the page cache.
    private func evict(_ range: Range<UInt64>) {
        Platform.dropCachedPages(of: descriptor.number, from: range.lowerBound, count: range.count)
    }

    func finish(as snapshot: Snapshot) throws {
        try state.withLock { state in
            try requireUnfinished(state)
            guard file.id == nil || file.id == snapshot.id, state.size == snapshot.size else {
                throw StorageError(
                    .misuse, "\(descriptor.path), with \(state.size) bytes, is not snapshot \(snapshot.id)")
            }
            try trusting(&state) { state throws(StorageError) in
                try state.direct?.flush(to: descriptor)
                try descriptor.synchronize()
            }
            let finished = directory.path(of: .finished(snapshot.id))
            let isAnew = try !directory.exists(finished)
            try directory.rename(descriptor.path, to: finished)
            state.isOver = true
            do {
                try directory.synchronize()
            } catch {
                // After a crash the file may or may not have its final name, so nothing may rely on it. A file that was
                // there before may already be named by the log, and has the same content.
                if isAnew { try? directory.remove(finished) }
                throw error
            }
        }
    }

    func discard() {
        state.withLock { state in
            guard !state.isOver else { return }
            abandon(&state)
        }
    }

    private func requireUnfinished(_ state: borrowing State) throws(StorageError) {
        guard !state.isOver else { throw StorageError(.misuse, "\(descriptor.path) was already finished or discarded") }
    }

    /// Removes the file after a failed write or sync: its state on disk is unknown, and no later sync can tell (rule
    /// D2).
    private func trusting(
        _ state: inout State, _ sync: (inout State) throws(StorageError) -> Void
    ) throws(StorageError) {
        do {
            try sync(&state)
        } catch {
            abandon(&state)
            throw error
        }
    }

    private func abandon(_ state: inout State) {
        state.isOver = true
        do {
            try directory.remove(descriptor.path)
        } catch {
            // An empty file is as harmless as a removed one.
            try? descriptor.resize(to: 0)
        }
    }
}
