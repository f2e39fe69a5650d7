package import RaftCore
package import RaftMembership

/// A node's response to a request.
package struct ClientResponse: Hashable, Sendable {
    // The largest values are `indirect`. With them inside, each response would have 500 bytes.
    package enum Kind: Hashable, Sendable {
        /// The answer to a query.
        case bytes([UInt8])
        /// The output of a command, and its index in the log. The index is 0 if the node does not report it.
        case output([UInt8], LogIndex)
        case error(RaftError)
        indirect case status(RaftStatus)
        indirect case members(Membership)
        case formed(ClusterID)
        /// The new leader after a handover.
        case leads(NodeID)
        /// The node's newest snapshot, and the last index that was removed from its log.
        case snapshotTaken(SnapshotID, purged: LogIndex)
        /// A snapshot whose body may now be read.
        indirect case backup(BackupOffer)
        case session(OpenedSession)
        case traceLevels(TraceLevels)
        case recording(RecordingPart)
        /// The log's time in nanoseconds.
        case time(UInt64)
        case streamPart(RemoteStreamPart)
        /// The entry at which the members compute their digests, and the leader's configuration.
        indirect case verifying(LogIndex, Membership)
        case digest(StateDigest)
    }

    package let kind: Kind

    package init(_ kind: Kind) { self.kind = kind }

    /// The output of a command, or the answer to a query.
    package var bytes: [UInt8]? {
        switch kind {
        case .bytes(let bytes), .output(let bytes, _): bytes
        default: nil
        }
    }

    /// The index of the command in the log, or nil if the node does not report it.
    package var index: LogIndex? {
        if case .output(_, let index) = kind, index > .zero { index } else { nil }
    }

    package var status: RaftStatus? {
        if case .status(let status) = kind { status } else { nil }
    }

    package var members: Membership? {
        if case .members(let members) = kind { members } else { nil }
    }

    /// The new leader after a handover of leadership.
    package var newLeader: NodeID? {
        if case .leads(let leader) = kind { leader } else { nil }
    }

    /// The node's newest snapshot, and the last index that was removed from its log.
    package var snapshot: (snapshot: SnapshotID, purged: LogIndex)? {
        if case .snapshotTaken(let snapshot, let purged) = kind { (snapshot, purged) } else { nil }
    }

    /// The snapshot that may be read as a backup.
    package var backup: BackupOffer? {
        if case .backup(let offer) = kind { offer } else { nil }
    }

    /// The session that was opened.
    package var session: OpenedSession? {
        if case .session(let session) = kind { session } else { nil }
    }

    /// The levels of the node's trace records.
    package var traceLevels: TraceLevels? {
        if case .traceLevels(let levels) = kind { levels } else { nil }
    }

    /// A part of the node's flight recorder.
    package var recording: RecordingPart? {
        if case .recording(let part) = kind { part } else { nil }
    }

    /// The log's time.
    package var time: Duration? {
        if case .time(let nanoseconds) = kind { .nanoseconds(nanoseconds) } else { nil }
    }

    package var streamPart: RemoteStreamPart? {
        if case .streamPart(let part) = kind { part } else { nil }
    }

    package var verifying: (index: LogIndex, membership: Membership)? {
        if case .verifying(let index, let membership) = kind { (index, membership) } else { nil }
    }

    package var digest: StateDigest? {
        if case .digest(let digest) = kind { digest } else { nil }
    }

    /// The identity of the cluster that was formed.
    package var cluster: ClusterID? {
        if case .formed(let cluster) = kind { cluster } else { nil }
    }
}
