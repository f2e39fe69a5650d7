public import RaftCore
public import RaftMembership

/// Takes a snapshot of everything that a node has applied (§7), and compacts its log.
package struct TakeSnapshot: OperatorCall {
    package struct Reply: Codable {
        /// The node's newest snapshot, which is durable.
        @SnapshotRecord package var snapshot: Snapshot
        /// The last entry that was removed from the log.
        package var purged: LogIndex

        package init(_ taken: (snapshot: Snapshot, purged: LogIndex)) {
            snapshot = taken.snapshot
            purged = taken.purged
        }
    }

    package static let name = "snapshot"
    /// A snapshot of a large state takes long, and another attempt would only take another one.
    package static let policy = CallPolicy(role: .operate, isChange: true)

    /// Whether no entries are kept before the snapshot.
    package var compacts: Bool
    /// Whether only the leader may take the snapshot.
    package var needsLeader = false

    package var target: CallPolicy.Target { needsLeader ? .leader : .anyNode }
}

/// Codes the description of a snapshot as its record on disk, whose decoder checks it.
@propertyWrapper
package struct SnapshotRecord: Hashable, Codable, Sendable {
    package var wrappedValue: Snapshot

    package init(wrappedValue: Snapshot) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws {
        wrappedValue = try Base64Bytes(from: decoder).bytes.withUnsafeBytes { try Snapshot(decoding: $0) }
    }

    package func encode(to encoder: any Encoder) throws { try Base64Bytes(wrappedValue.encoded()).encode(to: encoder) }
}

extension RaftClient {
    /// Takes a snapshot of everything that the leader has applied. If the client does not follow the leader, the first
    /// endpoint takes the snapshot.
    /// - Returns: The node's newest snapshot, which is durable.
    @discardableResult
    public func snapshot() async throws(RaftError) -> Snapshot { try await takeSnapshot(compacting: false).snapshot }

    /// Takes a snapshot as ``snapshot()`` does, and removes the entries that it covers from that node's log.
    ///
    /// Entries that connected followers or a running archiver still need are retained.
    /// - Returns: The last entry that was removed from the log.
    @discardableResult
    public func compact() async throws(RaftError) -> LogIndex { try await takeSnapshot(compacting: true).purged }

    package func takeSnapshot(compacting: Bool) async throws(RaftError) -> TakeSnapshot.Reply {
        try await call(TakeSnapshot(compacts: compacting, needsLeader: options.followsLeader))
    }
}
