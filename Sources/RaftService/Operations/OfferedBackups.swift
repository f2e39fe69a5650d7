import RaftBackups
import RaftClient
import RaftCore
import Synchronization

/// The backups that a node has offered, and whose chunks clients read. Any thread may use this object.
///
/// A backup stays readable after a newer snapshot has replaced its own. It is released when no client has read from it
/// for a minute. A node has few open backups, so at its limit a new one replaces one that is finished or abandoned.
final class OfferedBackups<Machine: StateMachine>: Job {
    private struct Offer {
        let size: UInt64
        let read: @Sendable (UInt64, Int) async throws -> [UInt8]
        let didComplete: @Sendable () -> Void
        var bytesRead: UInt64 = 0
        var isEndRead = false
        var lastRead: Instant

        /// The count alone is not enough, because a client may ask for a chunk again.
        var isFinished: Bool { isEndRead && bytesRead >= size }
    }

    private static var limit: Int { 4 }

    private let raft: Raft<Machine>
    /// The time for which a backup is kept without a read, in nanoseconds.
    private let idleTimeout: UInt64
    /// The time without a read after which another backup may replace it. A finished one is then released anyway.
    private let shortTimeout: UInt64
    private let offers = Mutex<[UInt64: Offer]>([:])

    init(raft: Raft<Machine>, idleTimeout: UInt64 = 60_000_000_000, shortTimeout: UInt64 = 5_000_000_000) {
        self.raft = raft
        self.idleTimeout = idleTimeout
        self.shortTimeout = shortTimeout
    }

    var count: Int { offers.withLock { $0.count } }

    /// Takes a backup of what the node has applied, and keeps it.
    /// - Parameter machine: The name of the state machine.
    func offer(of machine: String) async throws(RaftError) -> BackupOffer {
        try ensureCapacity()
        let backup: RaftBackup
        do { backup = try await raft.backup(.stale) } catch {
            guard error.code == .overloaded, releaseUnused() else { throw error }
            backup = try await raft.backup(.stale)
        }
        guard !Task.isCancelled else { throw RaftError(.cancelled, "the client has disconnected") }
        let id = BackupID(node: backup.node, number: .random(in: 0 ... .max))
        let offer = Offer(
            size: backup.snapshot.size, read: backup.makeReader(), didComplete: backup.didComplete, lastRead: raft.now)
        // Other calls may have taken the capacity meanwhile.
        while !add(offer, as: id.number) { try ensureCapacity() }
        raft.timedQueue.schedule(self, at: raft.now)
        return BackupOffer(id: id, snapshot: backup.snapshot, clusterName: backup.clusterName, machine: machine)
    }

    /// Reads a chunk of a backup.
    func read(_ id: BackupID, at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8] {
        let now = raft.now
        let offer = offers.withLock { offers in
            offers[id.number]?.lastRead = now
            return offers[id.number]
        }
        guard let offer else {
            throw RaftError(.snapshotFailed, "this node does not have the backup any more: start the backup again")
        }
        guard offset < offer.size, (1...BackupOffer.largestChunk).contains(count) else {
            let message = "cannot read \(count) bytes at offset \(offset) of a backup of \(offer.size) bytes at once"
            throw RaftError(.refused, message, outcome: .rejected)
        }
        let bytes: [UInt8]
        do { bytes = try await offer.read(offset, count) } catch {
            // The client begins again, and needs the slot for that.
            _ = offers.withLock { $0.removeValue(forKey: id.number) }
            throw error as? RaftError ?? RaftError(.snapshotFailed, "\(error)")
        }
        let isFinished = offers.withLock { offers in
            offers[id.number]?.bytesRead += UInt64(bytes.count)
            if offer.size - offset <= UInt64(bytes.count) { offers[id.number]?.isEndRead = true }
            return offers[id.number]?.isFinished == true
        }
        if isFinished {
            offer.didComplete()
            raft.timedQueue.schedule(self, at: raft.now)
        }
        return bytes
    }

    private func ensureCapacity() throws(RaftError) {
        guard count < Self.limit || releaseUnused() else {
            throw RaftError(.overloaded, "\(Self.limit) backups are in progress, which is the limit: retry later")
        }
    }

    /// Keeps a backup, unless the limit is reached.
    private func add(_ offer: Offer, as number: UInt64) -> Bool {
        offers.withLock { offers in
            guard offers.count < Self.limit else { return false }
            offers[number] = offer
            return true
        }
    }

    /// Releases the backup that was unused for longest, if one is finished or abandoned.
    private func releaseUnused() -> Bool {
        let now = raft.now
        let released = offers.withLock { offers in
            let unused = offers.filter { $1.isFinished || now >= $1.lastRead + shortTimeout }
            return unused.min { $0.value.lastRead < $1.value.lastRead }.flatMap { offers.removeValue(forKey: $0.key) }
        }
        return released != nil
    }

    /// Releases the backups that are no longer read.
    func run() {
        func end(of offer: Offer) -> Instant {
            offer.lastRead + (offer.isFinished ? min(shortTimeout, idleTimeout) : idleTimeout)
        }
        let now = raft.now
        let (_, next) = offers.withLock { offers in
            // The result keeps the old backups until the lock is free.
            let before = offers
            offers = before.filter { now < end(of: $1) }
            return (before, offers.values.map(end).min())
        }
        if let next { raft.timedQueue.schedule(self, at: next) }
    }
}
