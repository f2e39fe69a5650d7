import RaftClient
import RaftCore
import Synchronization

/// The open bodies of snapshots that clients read as backups: files, or copies of a state on disk.
///
/// An open body stays readable after a newer snapshot has replaced it. It is closed when no client has read from it for
/// a minute. The number of bodies is limited. When the limit is reached, a new backup replaces one that has not been
/// read for some seconds; if there is none, it is refused as overloaded.
final class BackupBodies<Machine: StateMachine>: Job {
    private struct Body {
        var id: SnapshotID
        var reader: any SnapshotReader
        var lastRead: Instant

        var copy: CopyReader? { reader as? CopyReader }
    }

    static var most: Int { 4 }
    /// How long an unused body is kept, in nanoseconds.
    private let idleTimeout: UInt64
    /// How long an unused body is kept while another backup needs its place, in nanoseconds.
    private let idleTimeoutWhenFull: UInt64

    private let raft: Raft<Machine>
    private let state = Mutex<(bodies: [Body], serialQueue: (any SerialQueue)?)>(([], nil))

    init(
        raft: Raft<Machine>, idleTimeout: UInt64 = 60_000_000_000, idleTimeoutWhenFull: UInt64 = 5_000_000_000
    ) {
        self.raft = raft
        self.idleTimeout = idleTimeout
        self.idleTimeoutWhenFull = idleTimeoutWhenFull
    }

    /// The number of open bodies.
    var count: Int { state.withLock { $0.bodies.count } }

    deinit { state.withLock { $0.serialQueue?.stop() } }

    /// Opens the body of a snapshot for a new backup.
    func open(_ id: SnapshotID, completion: @escaping @Sendable (Result<Void, RaftError>) -> Void) {
        onQueue { bodies in completion(Result { () throws(RaftError) in _ = try bodies.openFile(of: id) }) }
    }

    /// Copies a state on disk for a new backup.
    func openCopy(completion: @escaping @Sendable (Result<Snapshot, RaftError>) -> Void) {
        onQueue { bodies in
            // An abandoned copy holds one of the node's places.
            do throws(RaftError) { try bodies.makeRoom(bodies.raft.now) } catch { return completion(.failure(error)) }
            bodies.raft.copyState { result in
                bodies.onQueue { bodies in completion(Result { () throws(RaftError) in try bodies.add(result.get()) }) }
            }
        }
    }

    private func add(_ copy: StateCopy) throws(RaftError) -> Snapshot {
        let id = copy.snapshot.id
        let now = raft.now
        // A small body stays in memory as a whole, so its clients can share it.
        if id.size <= CopyReader.keptBytes, knownReader(of: id, at: 0) != nil { return copy.snapshot }
        try makeRoom(now)
        let body = Body(id: id, reader: CopyReader(copy), lastRead: now)
        state.withLock { $0.bodies.append(body) }
        raft.timedQueue.schedule(self, at: now + idleTimeout)
        return copy.snapshot
    }

    func read(
        _ id: SnapshotID, at offset: UInt64, count: Int, hasRoom: @escaping @Sendable () -> Bool,
        completion: @escaping @Sendable (Result<[UInt8], RaftError>) -> Void
    ) {
        guard offset < id.size, (1...RaftClient.largestBackupChunk).contains(count) else {
            let message = "cannot read \(count) bytes at offset \(offset) of a backup of \(id.size) bytes at once"
            return completion(.failure(RaftError(.refused, message)))
        }
        onQueue { bodies in
            completion(
                Result { () throws(RaftError) in
                    let reader =
                        if let known = bodies.knownReader(of: id, at: offset) { known } else {
                            try bodies.openFile(of: id)
                        }
                    guard hasRoom() else {
                        throw RaftError(
                            .overloaded,
                            "the client has too many unread answers: read them before sending more requests")
                    }
                    do {
                        return try reader.read(at: offset, count: count)
                    } catch {
                        if !(reader is CopyReader) { bodies.raft.reportDamage(of: id, error) }
                        throw RaftError(.snapshotFailed, "snapshot \(id) cannot be read: \(error)")
                    }
                })
        }
    }

    private func onQueue(_ body: @escaping @Sendable (BackupBodies) -> Void) {
        let serialQueue = state.withLock { state in
            let serialQueue = state.serialQueue ?? raft.makeSnapshotQueue()
            state.serialQueue = serialQueue
            return serialQueue
        }
        serialQueue.schedule(BackupJob { body(self) })
    }

    /// Returns an open body that can be read at `offset`.
    ///
    /// Backups of the same state have the same identity, but a copy cannot go back. So each client has one, and gets
    /// the nearest copy that has not given this chunk yet. A copy that no client reads would keep its view.
    private func knownReader(of id: SnapshotID, at offset: UInt64) -> (any SnapshotReader)? {
        let now = raft.now
        return state.withLock { state -> (any SnapshotReader)? in
            let starts = state.bodies.map { $0.copy?.earliest ?? 0 }
            let usable = starts.indices.filter { state.bodies[$0].id == id && starts[$0] <= offset }
            let fresh = usable.filter { state.bodies[$0].copy?.hasRead(at: offset) != true }
            guard let at = (fresh.isEmpty ? usable : fresh).max(by: { starts[$0] < starts[$1] }) else { return nil }
            state.bodies[at].lastRead = now
            return state.bodies[at].reader
        }
    }

    /// Opens a body, also if it is open already: a damaged file is replaced by one with the same identity.
    private func openFile(of id: SnapshotID) throws(RaftError) -> any SnapshotReader {
        let now = raft.now
        if !state.withLock({ $0.bodies.contains { $0.id == id } }) { try makeRoom(now) }
        let reader: any SnapshotReader
        do {
            reader = try raft.openBody(of: id)
        } catch {
            raft.reportDamage(of: id, error)
            throw RaftError(.snapshotFailed, "this node does not have snapshot \(id) any more: start the backup again")
        }
        // Only this queue adds bodies, so the limit still holds. The former file is closed outside the lock.
        _ = state.withLock { state -> [Body] in
            let before = state.bodies
            state.bodies = before.filter { $0.id != id } + [Body(id: id, reader: reader, lastRead: now)]
            return before
        }
        raft.timedQueue.schedule(self, at: now + idleTimeout)
        return reader
    }

    private func makeRoom(_ now: Instant) throws(RaftError) {
        // If this removes the last reference to a body, the file is closed on this queue.
        _ = try state.withLock { state throws(RaftError) -> Body? in
            guard state.bodies.count >= Self.most else { return nil }
            let bodies = state.bodies
            let unused = bodies.indices.filter {
                now - bodies[$0].lastRead >= idleTimeoutWhenFull || bodies[$0].copy?.isFinished == true
            }
            guard let longest = unused.min(by: { bodies[$0].lastRead < bodies[$1].lastRead }) else {
                throw RaftError(
                    .overloaded, "\(Self.most) backups are in progress, which is the limit: try again later")
            }
            return state.bodies.remove(at: longest)
        }
    }

    /// Closes bodies that are no longer read.
    func run() {
        let now = raft.now
        let (gone, next) = state.withLock { [idleTimeout] state in
            let gone = state.bodies.filter { now - $0.lastRead >= idleTimeout }
            state.bodies.removeAll { now - $0.lastRead >= idleTimeout }
            return (gone, state.bodies.map(\.lastRead).min())
        }
        if let next { raft.timedQueue.schedule(self, at: next + idleTimeout) }
        // Closing a deleted file can take long, because the file system then frees its blocks.
        if !gone.isEmpty { onQueue { _ in withExtendedLifetime(gone) {} } }
    }
}

/// A closure that runs once on a queue.
private final class BackupJob: Job {
    private let body: @Sendable () -> Void
    init(_ body: @escaping @Sendable () -> Void) { self.body = body }
    func run() { body() }
}
