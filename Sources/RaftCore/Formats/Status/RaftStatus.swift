public import RaftMembership

/// The status of a node at one point in time (rule W5).
public struct RaftStatus: Hashable, Codable, Sendable {
    /// The node in its present incarnation.
    public var member: Member
    /// The node's id.
    public var node: NodeID { member.id }
    public var clusterName: String
    /// The identity of the cluster; nil until it is formed.
    public var cluster: ClusterID?
    public var role: RaftRole
    public var term: Term
    public var leader: LeaderHint?

    // MARK: Health

    /// The abilities that this node has recently proven. Send clients here only while it `serves` (rule H1).
    public var standing = Standing(of: 0)
    /// The health of the cluster: whether it is writable, and how many members it can lose (rule H2).
    public var assessment = Assessment()
    /// Whether this node serves nothing, because its state has diverged from that of the majority (rule H4).
    public var isQuarantined: Bool { membership.audit.isQuarantined(node) }
    /// Whether nothing compares this node's state with those of the other members, so that they can diverge unnoticed.
    ///
    /// That is so for a node from `Raft.start` without `RaftService`, unless it is the only member. Such a node never
    /// calls its cluster healthy (rule H2).
    public var skipsComparisons: Bool { isUnsupervised == true }
    /// True if the node has other members, and no supervisor; else nil, as in the reports of all releases.
    var isUnsupervised: Bool?
    /// The position of the last snapshot that this node has installed from a leader; nil if there was none.
    package var copiedAt: LogIndex?
    /// A checksum of this node's executable; nil if it is unknown, as without `RaftService`.
    package var executable: UInt32?
    /// The entry after which a comparison must confirm this node's release before it serves; nil unless it is on
    /// probation (rule H7).
    package var probationFrom: LogIndex?
    /// True if the state comes from another executable, and no comparison has confirmed it since; else nil.
    package var hasInheritedState: Bool?
    /// True if the node would serve, but its leader takes no commands from it for lack of a link (rule W9); else nil.
    package var isUnlinked: Bool?
    /// Whether the node serves, or lacks only the link for that. Either way, its state can be compared.
    package var keepsUp: Bool { standing.serves || isUnlinked == true }

    // MARK: The log

    /// The highest log index known to be committed.
    public var commitIndex = LogIndex.zero
    /// The highest log index that the state machine has applied.
    public var appliedIndex = LogIndex.zero
    /// The highest log index that is durable on this node.
    public var flushedIndex = LogIndex.zero
    /// The index of the last log entry.
    public var lastIndex = LogIndex.zero
    /// The last log entry that is not known to be a pulse; nil unless this node leads.
    package var lastChange: LogIndex?
    /// The last index that the newest snapshot covers; zero without one.
    public var snapshotIndex = LogIndex.zero
    /// The last index that was removed from the log; zero while none was.
    public var purgedIndex = LogIndex.zero

    // MARK: Members

    /// The configuration in effect.
    public var membership = Membership()
    /// The position of that configuration in the log. A change may be made to depend on it.
    public var membershipID = LogID.zero
    /// Whether that configuration is known to be committed, so that another change may begin.
    public var isMembershipCommitted = false
    /// The other members as this leader sees them; empty on other nodes.
    public var peers: [Peer] = []
    /// Members that are connected but cannot be reached at their recorded addresses.
    ///
    /// These addresses are needed when the nodes that such a member connects to are down. The leader corrects them if
    /// the member advertises others that work (rule M8).
    public var unreachableMembers: [NodeID] = []
    /// The nodes that have the name of this cluster and another identity, as far as this node knows of them.
    package var namesakes: [Namesake] = []
    /// The wait of a node that was restored from a backup; nil on all other nodes, and once it serves (rule M12).
    package var pendingRestore: PendingRestore?
    /// Members that prevent the cluster from using a later version of the state machine or feature level: their release
    /// does not support it, or they are not connected (rules C10, L13). `membership` has the version in use.
    public var outdatedMembers: [NodeID] = []
    /// A later version of the state machine that all members support, and that `RaftOptions.holdsVersion` holds back.
    /// Nil if there is none, or if this node does not lead.
    public var availableVersion: Int?
    /// A later feature level of the log that is held back in the same way (rule L13).
    package var availableFeatures: Int?
    /// The ``UpgradeAwareStateMachine/library`` of this node, such as `SQLite 3.40.1`.
    public var library: String?
    /// The library with which the cluster applies entries, as far as this node has applied them (rule C17).
    public var libraryInUse: String?
    /// The ``UpgradeAwareStateMachine/libraryFingerprint`` of this node, and the one that is recorded for the library
    /// in use.
    package var libraryFingerprint: UInt64?
    package var libraryFingerprintInUse: UInt64?
    /// The library to which the cluster is switching; nil if it is not. Commands are refused meanwhile.
    public var nextLibrary: String?

    // MARK: Load

    /// The number of proposals that are waiting for their outcome.
    public var pendingProposals = 0
    /// The bytes that this leader has appended and that are not committed yet.
    public var uncommittedBytes = 0
    /// The number of open client sessions, as far as this node has applied (rule W4).
    public var openSessions = 0
    /// The remaining time of a leader's lease (rule R4); nil without one, ``endlessLease`` for a leader that is the
    /// only voter.
    public var lease: Duration?
    /// The depths of the node's internal queues.
    public var queues = Queues()
    /// The state of this leader's write lock; nil while it is free (rule P11).
    public var writeLock: WriteLock?
    /// The latencies of writes, commits, applied entries and reads.
    public var latencies = Latencies()

    // MARK: Failures

    /// Whether the log has no space: the disk is full, or a file has reached a size limit. The node's log says which.
    ///
    /// The node rejects proposals and transfers leadership until there is space (rule D4).
    public var isDiskFull = false
    /// Whether the on-disk state has less free space than ``RaftOptions/diskReserve``, or is low on memory (rule D15).
    ///
    /// The node transfers leadership. While too many voters are low, only commands that free space are accepted.
    public var isLowOnSpace = false
    /// Whether disk space is low, and the state takes over a quarter of the disk. One such voter stops growth.
    public var hasOutgrownDisk = false
    /// The entry before which the state machine has halted, and the reason; nil while the state machine works (rule
    /// C11).
    ///
    /// A halted state machine applies no commands. It answers no reads, except stale ones if the halt is temporary or
    /// only its library is the wrong one (rule C17). The node votes and stores entries as before.
    public var halt: Halt?
    /// The state machine's answer to an operator's request to skip an entry; nil if there is none (rule C22).
    package var skipAnswer: SkipAnswer?
    /// The reason why the node stopped itself; nil while it runs.
    public var failure: String?

    /// The ``lease`` of a leader that needs no other vote.
    public static let endlessLease = Duration.milliseconds(UInt64.max)
}

extension RaftStatus {
    /// Whether only `RaftOptions.holdsVersion` keeps this leader from completing an upgrade.
    package var holdsUpgrade: Bool { availableVersion != nil || availableFeatures != nil }

    package init(member: Member, clusterName: String, role: RaftRole, term: Term) {
        self.init(member: member, clusterName: clusterName, cluster: nil, role: role, term: term, leader: nil)
        standing = Standing(of: member.id)
    }

    /// Another member as the leader sees it.
    public struct Peer: Hashable, Codable, Sendable {
        public var id: NodeID
        /// The highest log index known to be durable on the peer.
        public var matchIndex: LogIndex
        /// The replication state of the peer.
        ///
        /// | state | meaning |
        /// |---|---|
        /// | `probe` | the leader looks for the last entry that both have |
        /// | `replicate` | gets entries as they come |
        /// | `lagging` | gets entries from the leader's storage |
        /// | `snapshot` | gets a snapshot |
        /// | `leaving` | was removed, and has yet to be notified |
        /// | `unreachable` | was not heard from for an election timeout |
        /// | `suspect` | lost data that it had acknowledged (rule L3) |
        /// | `full` | its disk is full (rule D4) |
        /// | `halted` | its state machine has halted (rule C11) |
        public var state: String
        /// The time since the peer was last heard from; nil if it never was.
        public var lastContact: Duration?
        /// The round-trip time of the last answered heartbeat.
        public var roundTrip: Duration?
        /// The number of entries that were sent and not acknowledged.
        public var inflightEntries = 0
        /// The snapshot transfer in progress to the peer.
        public var snapshot: Transfer?
        /// The snapshot transfers that were aborted since the peer last caught up; nil if there was none.
        public var abortedTransfers: AbortedTransfers?

        package init(id: NodeID, matchIndex: LogIndex, state: String) {
            self.id = id
            self.matchIndex = matchIndex
            self.state = state
        }
    }

    /// A write lock that holds commands back.
    public struct WriteLock: Hashable, Codable, Sendable {
        /// The time for which the current holder has held commands back.
        public var heldFor: Duration
        /// The number of requests for the lock that wait behind the holder.
        public var waitingRequests: Int
        /// The number of commands that are held back.
        public var waitingCommands: Int
    }

    /// The condition of a node that was restored from a backup and is waiting to be bootstrapped.
    package struct PendingRestore: Hashable, Codable, Sendable {
        /// The peers that have not answered that they are empty; nil until the node has learned its members.
        package var missing: [NodeID]?
        /// The data directory and the mark of the node, as text for operators.
        package var files: String

        package init(missing: [NodeID]?, files: String) {
            self.missing = missing
            self.files = files
        }
    }

    /// The position of a state machine that has halted.
    public struct Halt: Hashable, Codable, Sendable {
        /// The index of the first entry that the state machine has not applied.
        public var index: LogIndex
        /// The reason, in one line.
        public var reason: String
        /// Whether the state machine retries automatically, because its disk is full or its database is locked.
        public var isTemporary: Bool
        package var cause: Cause

        /// The kind of a halt, which determines the advice for operators.
        package enum Cause: String, Codable, Sendable {
            /// The disk, a snapshot, or a commit.
            case other
            /// The state does not fit on the disk. The state machine resumes when there is space (rule D15).
            case diskFull
            /// The state machine has failed at the command of the entry, or the process has crashed there.
            case command
            /// The entry needs another library than that of this node (rule C17).
            case library
            /// The state on disk is corrupt, and a snapshot from the leader replaces it (rule C18).
            case corruption
            /// This program cannot read the command or the snapshot, or does not know the version in use (rule L13).
            case release
            /// This program has replayed the log to another state than the previous program had (rule C20).
            case replay
            /// The state is wrong, and a snapshot from the leader is about to replace it (rules H4, C22).
            case divergence
            /// An operator has asked to skip the entry, and this node does not know the decision yet (rule C22).
            case skip

            /// Whether the entry is the obstacle, and the state before it was sound.
            package var isAtEntry: Bool { self == .command || self == .release || self == .skip }

            /// Whether the node repairs this by itself, with a snapshot from the leader.
            package var awaitsSnapshot: Bool { self == .corruption || self == .divergence }

            /// Decodes a cause. One of a later release must not make the status unreadable.
            package init(from decoder: any Decoder) throws {
                self = Self(rawValue: try decoder.singleValueContainer().decode(String.self)) ?? .other
            }
        }

        package init(index: LogIndex, reason: String, isTemporary: Bool = false, cause: Cause = .other) {
            self.cause = cause
            self.isTemporary = isTemporary
            self.index = index
            self.reason = reason
        }
    }

    /// The progress of a snapshot that is being sent.
    public struct Transfer: Hashable, Codable, Sendable {
        /// The last index that the snapshot covers.
        public var index: LogIndex
        /// The size of the snapshot; zero while the leader still computes it.
        public var bytes: UInt64
        /// The bytes that the peer has acknowledged.
        public var acknowledgedBytes: UInt64
        /// The mean rate of the transfer; nil at its start. Only the leader knows it.
        public var bytesPerSecond: UInt64?
        /// The time until the last byte is sent at that rate. The install and the catch-up follow.
        public var secondsLeft: UInt64?

        package init(index: LogIndex, bytes: UInt64, acknowledgedBytes: UInt64) {
            self.index = index
            self.bytes = bytes
            self.acknowledgedBytes = acknowledgedBytes
        }
    }

    /// The consecutive aborted snapshot transfers to a peer, with details of the last one (rule S13).
    public struct AbortedTransfers: Hashable, Codable, Sendable {
        /// The number of aborted transfers.
        public var count = 1
        /// The reason for the last abort, in one line.
        public var reason: String
        /// The mean rate at which the snapshot was sent, in bytes per second; nil if none of it was.
        public var transferRate: UInt64?
        /// The mean rate at which the log grew meanwhile, in bytes per second; nil if the time was too short.
        public var writeRate: UInt64?
        /// The node whose disk was too small: the leader or the peer. Nil if there was another reason.
        public var nodeLackingSpace: NodeID?
        /// An estimate of the additional disk space that this node needs; nil if there is none.
        public var missingBytes: UInt64?

        package init(reason: String) { self.reason = reason }
    }

    /// The depths of a node's internal queues. Each queue is bounded.
    public struct Queues: Hashable, Codable, Sendable {
        /// Calls, reports and messages of peers that were not processed yet.
        public var inbox: Int
        /// Reads that wait for a quorum or the leader.
        public var reads: Int
        /// Writes to disk that are not durable yet.
        public var writes: Int
        /// Batches of entries, reads and snapshots that wait for the state machine.
        public var machine: Int

        package init(inbox: Int = 0, reads: Int = 0, writes: Int = 0, machine: Int = 0) {
            self.inbox = inbox
            self.reads = reads
            self.writes = writes
            self.machine = machine
        }
    }

    /// Latency measurements of one kind since startup. Subtract two values to get those of the interval between them.
    public struct Latency: Hashable, Codable, Sendable {
        /// The number of measurements.
        public var count: UInt64
        public var total: Duration
        public var last: Duration
        public var longest: Duration
        /// The mean duration in about the last five seconds, or five election timeouts if those are longer; nil if
        /// nothing was measured in that time.
        public var recent: Duration?

        /// The mean duration; nil without measurements.
        public var mean: Duration? { count == 0 ? nil : total / count }

        package init(
            count: UInt64 = 0, total: Duration = .zero, last: Duration = .zero, longest: Duration = .zero,
            recent: Duration? = nil
        ) {
            self.count = count
            self.total = total
            self.last = last
            self.longest = longest
            self.recent = recent
        }
    }

    /// Latencies in a node, measured with its own clock.
    ///
    /// The clock is read once per event-loop iteration, so work that completes within one iteration, as in a
    /// single-node in-memory cluster, counts as zero.
    public struct Latencies: Hashable, Codable, Sendable {
        /// From the request of a write until it is durable. Nothing is measured where storage commits at once.
        public var write: Latency
        /// From the append of a proposal on the leader until it is committed (§5.3).
        public var commit: Latency
        /// From the commitment of an entry until the state machine has applied it.
        public var apply: Latency
        /// From the call of a read until it is confirmed (§8, D§6.4). Stale reads are not measured.
        public var read: Latency

        package init(
            write: Latency = Latency(), commit: Latency = Latency(), apply: Latency = Latency(),
            read: Latency = Latency()
        ) {
            self.write = write
            self.commit = commit
            self.apply = apply
            self.read = read
        }
    }
}

/// The leader of a cluster, as one node knows it (§5.1, §5.2).
public struct RaftLeadership: Hashable, Sendable {
    /// The latest term that the node has seen.
    public var term: Term
    /// The leader of that term; nil while there is none, or the node has not heard of it.
    public var leader: LeaderHint?
    /// The role of the node itself.
    public var role: RaftRole

    package init(term: Term, leader: LeaderHint?, role: RaftRole) {
        self.term = term
        self.leader = leader
        self.role = role
    }
}

extension RaftStatus: CustomStringConvertible {
    /// A one-line summary: `node 1 is follower in term 3, leader 2, commit 10, applied 9, last 12, voters 1, 2 (7@2)`.
    /// Uncompared states, a full disk, a halted state machine and the reason why the node has stopped follow.
    public var description: String {
        let leader = leader.map { "leader \($0.id)" } ?? "no leader"
        let members = membership.isEmpty ? "no members yet" : "\(membership.summary) (\(membershipID))"
        let open = membership.isEmpty || isMembershipCommitted ? "" : ", not committed"
        var text =
            "node \(node) is \(role.rawValue) in term \(term), \(leader), commit \(commitIndex), "
            + "applied \(appliedIndex), last \(lastIndex), \(members)\(open)"
        if skipsComparisons { text += ", states are not compared (use withRaft or RaftService)" }
        if isDiskFull { text += ", out of space" }
        if isLowOnSpace { text += ", low on space" }
        if let halt { text += ", state machine halted before entry \(halt.index)" }
        if let failure { text += ", stopped: \(failure)" }
        return text
    }
}

extension Membership {
    /// A text such as `voters 1, 2, 3 (before: 1, 2), learners 4, machine version 2`.
    package var summary: String {
        func list(_ ids: [NodeID]) -> String { ids.map(\.description).joined(separator: ", ") }
        let learners = members.map(\.member.id).filter { !isVoter($0) }
        var text = "voters \(list(voters))"
        if let outgoing = outgoingVoters { text += " (before: \(list(outgoing)))" }
        if !learners.isEmpty { text += ", learners \(list(learners))" }
        if machineVersion > 1 { text += ", state machine version \(machineVersion)" }
        return text
    }
}

// The synthesized code of this file uses these overloads, so a duration is coded as nanoseconds. The standard form has
// 128 bits, which other languages do not expect, and with which a peer could cause an overflow.

extension KeyedEncodingContainer {
    fileprivate mutating func encode(_ duration: Duration, forKey key: Key) throws {
        try encode(duration.nanoseconds, forKey: key)
    }

    fileprivate mutating func encodeIfPresent(_ duration: Duration?, forKey key: Key) throws {
        try encodeIfPresent(duration?.nanoseconds, forKey: key)
    }
}

extension KeyedDecodingContainer {
    fileprivate func decode(_: Duration.Type, forKey key: Key) throws -> Duration {
        .nanoseconds(try decode(UInt64.self, forKey: key))
    }

    fileprivate func decodeIfPresent(_: Duration.Type, forKey key: Key) throws -> Duration? {
        try decodeIfPresent(UInt64.self, forKey: key).map { $0 == .max ? RaftStatus.endlessLease : .nanoseconds($0) }
    }
}

extension RaftStatus {
    /// The error that sends a client from this node to the leader.
    package var notLeaderError: RaftError {
        guard let leader, leader.id != node else {
            return RaftError(.notLeader, "no leader is known at the moment: retry")
        }
        return RaftError(.notLeader, "node \(leader.id) leads: ask it", leader: leader)
    }
}
