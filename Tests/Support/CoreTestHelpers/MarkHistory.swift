import RaftMembership
import RaftMemory
import Synchronization

@testable import RaftCore

/// The content of a data directory and of the node's mark after each durable write to one of them. A crash can happen
/// after any of these steps.
final class MarkHistory: Sendable {
    struct Image: Sendable {
        /// The number of durable batches.
        var batches: Int
        var mark: [UInt8]?
    }

    private struct State {
        var batches: [StorageBatch] = []
        var images = [Image(batches: 0, mark: nil)]
        var markFailure: StorageError?
        var failsNextSync = false
        var duringNextMark: (@Sendable () throws -> Void)?
    }

    private let state = Mutex(State())

    var images: [Image] { state.withLock { $0.images } }
    var last: Image { state.withLock { $0.images[$0.images.count - 1] } }
    /// Makes the next commit reach the disk but report an error.
    func failNextSync() { state.withLock { $0.failsNextSync = true } }
    func failMarks(_ error: StorageError?) { state.withLock { $0.markFailure = error } }
    /// Calls `body` once, while the next mark is being written.
    func duringNextMark(_ body: @escaping @Sendable () throws -> Void) { state.withLock { $0.duringNextMark = body } }

    /// Returns the data at the time of an image.
    func data(_ image: Image) throws -> MemoryStorage {
        let storage = MemoryStorage()
        for batch in state.withLock({ Array($0.batches[..<image.batches]) }) { try storage.commit([batch]) }
        return storage
    }

    fileprivate func commit(_ batches: [StorageBatch]) throws {
        try state.withLock { state in
            state.batches += batches
            var image = state.images[state.images.count - 1]
            image.batches = state.batches.count
            state.images.append(image)
            guard state.failsNextSync else { return }
            state.failsNextSync = false
            throw StorageError(.io, "the sync failed")
        }
    }

    fileprivate func write(_ mark: NodeMark) throws {
        let body = state.withLock { state in
            defer { state.duringNextMark = nil }
            return state.duringNextMark
        }
        try body?()
        try state.withLock { state in
            if let error = state.markFailure { throw error }
            var image = state.images[state.images.count - 1]
            image.mark = mark.encoded()
            state.images.append(image)
        }
    }

    /// Opens the data and the mark as a new process finds them after a crash at this moment.
    func open(commitsInstantly: Bool = false) throws -> MarkedStorage {
        let last = last
        return try Self.open(data(last), mark: last.mark, in: self, commitsInstantly: commitsInstantly)
    }

    /// Opens data and a mark from any two moments.
    static func open(
        _ data: MemoryStorage, mark: [UInt8]?, in history: MarkHistory? = nil, commitsInstantly: Bool = false
    ) throws -> MarkedStorage {
        let store = Store(history: history, bytes: mark)
        return MarkedStorage(
            Disk(data: data, history: history, commitsInstantly: commitsInstantly), mark: store, node: 1)
    }

    private final class Disk: LogStorage {
        let data: MemoryStorage
        let history: MarkHistory?
        let commitsInstantly: Bool
        init(data: MemoryStorage, history: MarkHistory?, commitsInstantly: Bool) {
            self.data = data
            self.history = history
            self.commitsInstantly = commitsInstantly
        }
        func recover() throws -> RecoveredLog { try data.recover() }
        func commit(_ batches: [StorageBatch]) throws {
            try history?.commit(batches)
            try data.commit(batches)
        }
        func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
            try data.entries(in: range, maxBytes: maxBytes)
        }
        func close() {}
    }

    private final class Store: MarkStore {
        let history: MarkHistory?
        let memory = MemoryMarkStore()
        init(history: MarkHistory?, bytes: [UInt8]?) {
            self.history = history
            memory.stored = bytes
        }
        var location: String { "the mark" }
        func read() throws -> NodeMark? { try memory.read() }
        func write(_ mark: NodeMark) throws {
            try history?.write(mark)
            try memory.write(mark)
        }
    }
}
