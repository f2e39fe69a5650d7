import RaftCore
import RaftFiles
import Synchronization

/// An append-only log of messages on disk, numbered from 0.
///
/// A commit appends its messages to one file, without an fsync. A sync makes that file durable, and then replaces the
/// *checkpoint*, which has the file's size and the framework's records. After a crash the state is that of the
/// checkpoint, and the node replays the rest from Raft's log. So a bad checksum before that size is always corruption,
/// and whatever follows it is a torn tail.
public final class MessageLog: StoredStateMachine {
    /// A change that clients propose.
    public enum Command: Codable, Sendable {
        /// Appends a message of up to 64 KiB. The output is its number.
        case append(message: String)
    }

    /// A question that clients ask.
    public enum Query: Codable, Sendable {
        /// Reads up to 50 messages, from this number on.
        case messages(from: Int)
    }

    private struct State {
        /// The messages of the last commit; nil while the log is closed, or if `open` has found corruption.
        var messages: Messages?
        /// The framework's records. They change together with `messages`, so that a checkpoint has a whole commit.
        var records: [Int64: [UInt8]] = [:]
        /// The messages of the open transaction.
        var pending: [[UInt8]] = []
        /// The corruption that `open` has found.
        var corruption: String?

        func lastCommit() throws -> Messages {
            if let messages { return messages }
            throw corruption.map { StorageError(.corrupt, $0) } ?? MessageLog.closed
        }
    }

    private static let closed = StorageError(.io, "the message log is closed")

    private let path: String
    private let isTemporary: Bool
    /// The open folder. Its lock orders checkpoints, and is taken before that of `state`.
    private let folder = Mutex<MessageFolder?>(nil)
    /// The state in memory. Its lock is never held during I/O, because `health` must not block.
    private let state = Mutex(State())
    private let progress = Atomic<UInt64>(0)

    /// Creates a log that has the folder at `path` for itself. No file is touched before a node opens it.
    public convenience init(in path: String) { self.init(in: path, isTemporary: false) }

    private init(in path: String, isTemporary: Bool) {
        self.path = path
        self.isTemporary = isTemporary
    }

    // MARK: Opening and closing

    public func open() throws -> [StateRecord] {
        let opened = try MessageFolder(locking: path)
        var recovered = State()
        do {
            let checkpoint = try opened.recoverCheckpoint()
            let file = try opened.openFile(of: checkpoint)
            try file.recover(size: checkpoint.size) { progress.add(1, ordering: .relaxed) }
            try opened.removeFiles(except: file)
            recovered = State(messages: file.messages, records: checkpoint.records)
        } catch let error as StorageError where error.code == .corrupt {
            // Throwing would keep the node from starting. This way it starts, and gets a snapshot from another member.
            recovered.corruption = error.message
        }
        folder.withLock { $0 = opened }
        state.withLock { [recovered] in $0 = recovered }
        return recovered.records.map { StateRecord(key: $0.key, value: $0.value) }
    }

    public func close() {
        // If this fails, the next start replays more of Raft's log.
        try? writeCheckpoint()
        folder.withLock { $0 = nil }
        state.withLock { $0 = State() }
        if isTemporary { try? File.removeDirectory(path) }
    }

    public func makeTemporary() throws -> MessageLog {
        // A process that was killed may have left one.
        try File.removeDirectory(path + "-temporary")
        return MessageLog(in: path + "-temporary", isTemporary: true)
    }

    public var health: StateHealth {
        let corruption = state.withLock { $0.corruption ?? $0.messages?.file.corruption }
        return StateHealth(corruption: corruption, progress: progress.load(ordering: .relaxed))
    }

    // MARK: Transactions

    public func apply(_ command: Command, at entry: EntryPosition) throws -> Int {
        switch command {
        case .append(let message):
            guard message.utf8.count <= MessageFile.maximumMessageBytes else {
                throw CommandRefused("a message may have at most \(MessageFile.maximumMessageBytes) bytes")
            }
            return try state.withLock { state in
                let number = try state.lastCommit().count + state.pending.count
                state.pending.append(Array(message.utf8))
                return number
            }
        }
    }

    public func commit(_ changes: [StateRecord]) throws {
        let (file, pending) = try state.withLock { (try $0.lastCommit().file, $0.pending) }
        // On a full disk this throws the code `full`. The node then rolls back, and retries the batch.
        try file.append(pending)
        let messages = file.messages
        state.withLock { state in
            state.messages = messages
            state.pending = []
            for change in changes {
                state.records[change.key] = change.value.isEmpty ? nil : change.value
            }
        }
    }

    public func rollback() { state.withLock { $0.pending = [] } }

    /// Leaves all work to the closure, so that commands do not wait for an fsync.
    public func sync() -> @Sendable () throws -> Void { { try self.writeCheckpoint() } }

    /// Makes the last commit durable. That may be a later one than `sync` was called for, which does no harm.
    private func writeCheckpoint() throws {
        try withFolder { folder in
            let last = state.withLock { (messages: $0.messages, records: $0.records) }
            // Corrupt files stay as they are until a snapshot replaces them.
            guard let messages = last.messages else { return }
            try folder.writeCheckpoint(of: messages, records: last.records)
        }
    }

    private func withFolder(_ body: (inout MessageFolder) throws -> Void) throws {
        try folder.withLock { folder in
            guard var opened = folder else { throw Self.closed }
            defer { folder = opened }
            try body(&opened)
        }
    }

    // MARK: Reading

    public func withReader<Value>(_ body: (Messages) throws -> Value) throws -> Value {
        try body(state.withLock { try $0.lastCommit() })
    }

    public func answer(_ query: Query) throws -> [String] {
        switch query {
        case .messages(let first): try withReader { try $0.read(from: first, limit: 50) }
        }
    }

    // MARK: Snapshots

    public func snapshot() throws -> (any SnapshotView)? { try withReader { $0 } }

    /// Writes the snapshot into a new file, and switches to that with a checkpoint. Readers keep the old file open.
    public func install(_ source: SnapshotSource, records: [StateRecord]) throws {
        let records = Dictionary(records.map { ($0.key, $0.value) }) { $1 }
        let file = try MessageFile(creating: .random(in: 1...UInt64.max), in: path)
        do {
            try file.restore(from: source) { progress.add(1, ordering: .relaxed) }
            try withFolder { folder in
                let messages = file.messages
                try folder.writeCheckpoint(of: messages, records: records)
                state.withLock { $0 = State(messages: messages, records: records) }
                // The install has succeeded even if this fails. The next `open` removes what is left.
                try? folder.removeFiles(except: file)
            }
        } catch {
            // After a failed fsync the new checkpoint may be on disk, and then needs its file.
            if folder.withLock({ $0?.failure == nil }) { try? File.remove(file.path) }
            throw error
        }
    }
}
