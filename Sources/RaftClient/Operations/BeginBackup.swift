public import RaftCore
package import RaftMembership
import Synchronization

/// Has a node take a snapshot and offer it as a backup. The request `backupChunk` then reads its body.
package struct BeginBackup: OperatorCall {
    package typealias Reply = BackupOffer
    package static let name = "backup"
    /// A snapshot of a large state takes long, and another attempt would only take another one.
    package static let policy = CallPolicy(role: .operate, target: .leader, isSlow: true)

    /// Whether any node may offer what it has applied. Otherwise the leader offers all that was acknowledged before.
    package var isStale: Bool

    package var target: CallPolicy.Target { isStale ? .anyNode : .leader }
}

/// The identity of a backup that a node has offered.
package struct BackupID: Hashable, Codable, Sendable {
    /// The node that has the backup.
    package var node: NodeID
    /// A random number, so that a node does not take a backup from before its restart for a new one.
    package var number: UInt64

    package init(node: NodeID, number: UInt64) {
        self.node = node
        self.number = number
    }
}

/// The description of a backup that a node keeps for a client.
package struct BackupOffer: Hashable, Codable, Sendable {
    /// The maximum number of bytes of a backup in one response.
    package static let largestChunk = 1 << 20

    package var id: BackupID
    /// The snapshot's position, configuration and cluster identity, and the size and checksum of its body.
    @SnapshotRecord package var snapshot: Snapshot
    package var clusterName: String
    /// The kind of state machine, as named in the node's settings. Empty if unknown.
    package var machine: String

    package init(id: BackupID, snapshot: Snapshot, clusterName: String, machine: String) {
        self.id = id
        self.snapshot = snapshot
        self.clusterName = clusterName
        self.machine = machine
    }
}

extension RaftClient {
    /// Takes a snapshot on one node, and returns it as a backup. `write(to:)` of `RaftBackups` writes the file.
    ///
    /// The node keeps the backup until it has been read once, or has not been read for a minute. Keep the client open
    /// meanwhile.
    /// - Parameter guarantee: With `stale`, the first endpoint returns what it has applied. With any other, the leader
    ///   returns everything that was acknowledged before.
    /// - Throws: `RaftError` as a query does; `snapshotFailed`; `overloaded` if four backups are open.
    public func backup(_ guarantee: ReadGuarantee = .linearizable) async throws(RaftError) -> RaftBackup {
        let offer = try await beginBackup(stale: guarantee == .stale)
        return RaftBackup(
            snapshot: offer.snapshot, clusterName: offer.clusterName, node: offer.id.node, machine: offer.machine,
            body: .remote { try await self.backupChunk(of: offer.id, at: $0, count: $1) })
    }

    /// Has a node offer a backup, and keeps the route to that node for the chunks.
    package func beginBackup(stale: Bool = false) async throws(RaftError) -> BackupOffer {
        let route = Mutex<ClientRoute?>(nil)
        let offer = try await perform(
            .call(BeginBackup(isStale: stale)), answeredBy: { _, used in route.withLock { $0 = used } },
            { $0.reply(to: BeginBackup.self) })
        if let used = route.withLock({ $0 }) { withRouter { $0.offered(offer.id, at: used) } }
        return offer
    }

    /// Reads at most `count` bytes of a backup, and fewer only at its end.
    /// - Throws: `RaftError`, with code `snapshotFailed` if the node no longer has the backup, and `connectionLost` if
    ///   it cannot be reached. In both cases begin a new backup.
    package func backupChunk(of backup: BackupID, at offset: UInt64, count: Int) async throws(RaftError) -> [UInt8] {
        try await perform(.backupChunk(of: backup, at: offset, count: count)) { $0.bytes }
    }
}
