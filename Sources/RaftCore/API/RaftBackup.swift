public import RaftMembership
import Synchronization

/// The state of a cluster at one log index, from which the command `restore` can create a new cluster (rule Q1).
///
/// `write(to:)` of the module `RaftBackups` writes the backup file; call it once. The value keeps a snapshot file open,
/// or an old commit of an on-disk state, so release it soon. A node can have at most four backups open.
public struct RaftBackup: Sendable {
    package let snapshot: Snapshot
    package let clusterName: String
    package let node: NodeID
    /// The name of the state machine; empty if unknown.
    package var machine: String
    package let body: Body
    /// Tells the node that the whole body was read.
    package var didComplete: @Sendable () -> Void = {}
    /// Throws if the state has been found wrong meanwhile (rule H4).
    package var checkState: @Sendable () throws -> Void = {}

    package enum Body: Sendable {
        case file(BackupBody)
        case stream(StreamedBackup)
        /// A function that asks another process for a part of the body.
        case remote(@Sendable (_ offset: UInt64, _ count: Int) async throws -> [UInt8])
    }

    package init(snapshot: Snapshot, clusterName: String, node: NodeID, machine: String = "", body: Body) {
        self.snapshot = snapshot
        self.clusterName = clusterName
        self.node = node
        self.machine = machine
        self.body = body
    }

    /// The last log index that the backup contains.
    public var index: LogIndex { snapshot.last.index }
}

extension Raft {
    /// Takes a snapshot of this node's state, and returns it as a backup. Any member can do this.
    ///
    /// An on-disk state is read from its database (rule S11). If the reader is slow and the database changes much
    /// meanwhile, the unread part is spooled to a temporary file (rule S14).
    ///
    /// - Parameter guarantee: how fresh the state must be.
    /// - Throws: `RaftError` as ``query(_:_:)`` does; `snapshotFailed`; `overloaded` if four backups are open.
    public func backup(_ guarantee: ReadGuarantee) async throws(RaftError) -> RaftBackup {
        // A deposed leader that does not know it yet may lack acknowledged writes (rule R1), and a node that has not
        // caught up may have nothing (rule R8).
        do throws(RaftError) {
            try await CancellableCall<Void>.run(ifCancelled: .cancelledWait) { call in
                read(guarantee, trace: nil) { call.complete(with: $0.map { _ in }) }
            }
        } catch {
            // The snapshot fails too after a halt, and its error says more.
            guard guarantee == .stale, error.code == .halted else { throw error }
        }
        let gate = driver.applyQueue.gate
        let changes = gate.quarantineChanges
        guard !gate.isQuarantined else { throw .quarantined }
        var backup = try await openBackup()
        backup.checkState = {
            guard gate.quarantineChanges == changes else { throw RaftError.quarantined }
        }
        backup.didComplete = { [openBackups] in openBackups.completed.withLock { $0 += 1 } }
        return backup
    }

    /// Returns the applied state, even if it is quarantined. It does not count as a backup of the cluster.
    package func openBackup() async throws(RaftError) -> RaftBackup {
        // A halted state machine takes no snapshot, but may still have the state before its entry (rule C11).
        if await status().halt != nil || isStored {
            let body = try await CancellableCall<StreamedBackup>.run(ifCancelled: .cancelledWait) { call in
                streamState { call.complete(with: $0) }
            }
            return makeBackup(of: body.snapshot, body: .stream(body))
        }
        let slot = try BackupSlot(in: openBackups)
        var attempts = 3
        while true {
            let snapshot = try await snapshot()
            let body = BackupBody(of: snapshot.id, in: self, slot: slot)
            do {
                try await body.use { _ in }
                return makeBackup(of: snapshot, body: .file(body))
            } catch {
                // A newer snapshot may have replaced this one before it was opened.
                attempts -= 1
                if attempts == 0 { throw error }
            }
        }
    }

    /// The number of this node's backups that were read to their end.
    package var completedBackups: UInt64 { openBackups.completed.withLock { $0 } }

    private func makeBackup(of snapshot: Snapshot, body: RaftBackup.Body) -> RaftBackup {
        RaftBackup(
            snapshot: snapshot, clusterName: host.clusterName, node: host.node, machine: release.name, body: body)
    }
}

/// One of the slots for open backups, which are limited because each holds a file and a thread.
final class BackupSlot: Sendable {
    /// The number of slots that a node has allocated, and of the backups that were completed in them.
    final class Count: Sendable {
        fileprivate let value = Mutex(0)
        fileprivate let completed = Mutex<UInt64>(0)
    }

    private static let most = 4
    private let count: Count

    init(in count: Count) throws(RaftError) {
        try count.value.withLock { value throws(RaftError) in
            guard value < Self.most else {
                throw RaftError(.overloaded, "\(value) backups are in progress, which is the limit: retry later")
            }
            value += 1
        }
        self.count = count
    }

    deinit { count.value.withLock { $0 -= 1 } }
}

/// The file of a snapshot, with a queue for its reads, which block.
package final class BackupBody: Sendable {
    private let id: SnapshotID
    private let queue: any SerialQueue
    private let slot: BackupSlot
    private let open: @Sendable () throws -> any SnapshotReader
    private let reportCorruption: @Sendable (any Error) -> Void
    private let reader = Mutex<(any SnapshotReader)?>(nil)

    init<Machine>(of id: SnapshotID, in raft: Raft<Machine>, slot: BackupSlot) {
        self.id = id
        self.slot = slot
        queue = raft.makeSnapshotQueue()
        open = { try raft.openBody(of: id) }
        reportCorruption = { raft.reportCorruption(of: id, $0) }
    }

    deinit {
        // Closing a deleted file can take long, because the file system then frees its blocks.
        let reader = reader.withLock { $0 }
        queue.schedule(ClosureJob { withExtendedLifetime(reader) {} })
        queue.stop()
    }

    /// Returns `count` bytes of the snapshot's body from `offset` on; fewer only at the end.
    package func read(at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8] {
        try await use { try $0.read(at: offset, count: count) }
    }

    /// Runs `body` on the queue. The first call opens the file.
    func use<Value: Sendable>(
        _ body: @escaping @Sendable (any SnapshotReader) throws -> Value
    ) async throws(RaftError) -> Value {
        let known = reader.withLock { $0 }
        let result = await withCheckedContinuation { [open] continuation in
            queue.schedule(
                ClosureJob {
                    continuation.resume(
                        returning: Result<(any SnapshotReader, Value), any Error> {
                            let file = try known ?? open()
                            return (file, try body(file))
                        })
                })
        }
        do {
            let (file, value) = try result.get()
            reader.withLock { $0 = file }
            return value
        } catch {
            reportCorruption(error)
            throw RaftError(.snapshotFailed, "snapshot \(id) cannot be read: \(error)")
        }
    }
}

/// The body of a backup of an on-disk state. It can be read once.
package struct StreamedBackup: Sendable {
    package let snapshot: Snapshot
    package let stream: StateStream
    let slot: BackupSlot
}

extension Raft {
    /// Opens a stream of what an on-disk state has applied. The callback runs on any queue, and must not block.
    package func streamState(completion: @escaping @Sendable (Result<StreamedBackup, RaftError>) -> Void) {
        let slot: BackupSlot
        do { slot = try BackupSlot(in: openBackups) } catch { return completion(.failure(error)) }
        let request = BackupViewRequest { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let (view, position)):
                let context = StateStream.Context(
                    queue: makeSnapshotQueue(), clock: host.environment.readClock, budget: driver.applyQueue.budget)
                let stream = StateStream(view, as: position, in: context)
                stream.open { result in
                    let backup = result.map { StreamedBackup(snapshot: $0, stream: stream, slot: slot) }
                    completion(backup.mapError(RaftError.snapshotUnavailable))
                }
            }
        }
        host.mailbox.post(.backupView(request))
    }
}
