package import RaftMembership
package import RaftTracing

/// A message between two members, with the addresses and hints that a transport needs.
package struct Envelope: Hashable, Sendable {
    package var from: Member
    /// The receiver. A transport delivers only to exactly this member; incarnation `unknown` matches any.
    package var to: Member
    package var message: Message
    /// The trace context of the message's cause, if it is traced.
    package var trace: TraceContext?

    package init(from: Member, to: Member, message: Message, trace: TraceContext? = nil) {
        self.trace = trace
        self.from = from
        self.to = to
        self.message = message
    }

    /// Whether the message may travel on a connection whose ends do not share a cluster identity (rule M9).
    package var isFormation: Bool {
        switch message {
        case .formationQuery, .formationAnswer, .adopt, .outdatedIncarnation: true
        default: false
        }
    }

    /// Whether the message goes before bulk data in a transport's queues (rule P6).
    package var isUrgent: Bool {
        switch message {
        case .appendEntries, .installSnapshot, .forwardedCommands: false
        default: true
        }
    }
}

/// A message between members. Names and fields follow the paper (figure 2). Fields that the dissertation or the rules
/// add are documented there.
package enum Message: Hashable, Sendable {
    case voteRequest(VoteRequest)
    case voteReply(VoteReply)
    case appendEntries(AppendEntries)
    case appendReply(AppendReply)
    case heartbeat(Heartbeat)
    case heartbeatReply(HeartbeatReply)
    indirect case installSnapshot(InstallSnapshot)
    case installSnapshotReply(InstallSnapshotReply)
    case timeoutNow(TimeoutNow)
    case removed(Removed)
    case readIndex(ReadIndex)
    case readIndexReply(ReadIndexReply)
    case logCorrupt(LogCorrupt)
    case formationQuery(FormationQuery)
    indirect case formationAnswer(FormationAnswer)
    case adopt(Adopt)
    case outdatedIncarnation(OutdatedIncarnation)
    case forwardedCommands(ForwardedCommands)
    indirect case commandsRejected(CommandsRejected)
    /// A member's report on its state for operators, or a request for one. It is not input for the engine.
    case report([UInt8])
    indirect case advertisement(Advertisement)
    indirect case standing(StandingReport)

    /// The sender's term; nil for messages without one.
    package var term: Term? {
        switch self {
        case .voteRequest(let message): message.term
        case .voteReply(let message): message.term
        case .appendEntries(let message): message.term
        case .appendReply(let message): message.term
        case .heartbeat(let message): message.term
        case .heartbeatReply(let message): message.term
        case .installSnapshot(let message): message.term
        case .installSnapshotReply(let message): message.term
        case .timeoutNow(let message): message.term
        case .readIndex(let message): message.term
        case .readIndexReply(let message): message.term
        case .logCorrupt(let message): message.term
        case .forwardedCommands(let message): message.term
        case .commandsRejected(let message): message.term
        case .removed, .formationQuery, .formationAnswer, .adopt, .outdatedIncarnation, .report, .advertisement,
            .standing:
            nil
        }
    }

    /// The entries in the message. They are encoded after all its other fields.
    var entries: EntryBatch? {
        switch self {
        case .appendEntries(let message): message.entries
        case .forwardedCommands(let message): message.entries
        default: nil
        }
    }

    package var name: String {
        switch self {
        case .voteRequest(let request): request.isPreVote ? "PreVoteRequest" : "VoteRequest"
        case .voteReply(let reply): reply.isPreVote ? "PreVoteReply" : "VoteReply"
        case .appendEntries: "AppendEntries"
        case .appendReply: "AppendReply"
        case .heartbeat: "Heartbeat"
        case .heartbeatReply: "HeartbeatReply"
        case .installSnapshot: "InstallSnapshot"
        case .installSnapshotReply: "InstallSnapshotReply"
        case .timeoutNow: "TimeoutNow"
        case .removed: "Removed"
        case .readIndex: "ReadIndex"
        case .readIndexReply: "ReadIndexReply"
        case .logCorrupt: "LogCorrupt"
        case .formationQuery: "FormationQuery"
        case .formationAnswer: "FormationAnswer"
        case .adopt: "Adopt"
        case .outdatedIncarnation: "OutdatedIncarnation"
        case .forwardedCommands: "ForwardedCommands"
        case .commandsRejected: "CommandsRejected"
        case .report: "Report"
        case .advertisement: "Advertisement"
        case .standing: "Standing"
        }
    }
}

/// RequestVote (§5.2), and the pre-vote that precedes it (D§9.6).
package struct VoteRequest: Hashable, Sendable {
    /// The term of the election. In a pre-vote the sender has not entered it yet.
    package var term: Term
    /// The number of the sender's campaign. Late replies to an earlier campaign are ignored (rule V5).
    package var round: UInt64
    package var isPreVote: Bool
    /// The last entry of the sender's log (§5.4.1).
    package var last: LogID
    /// The term of the leader that transfers leadership to the sender (D§3.10); zero for an ordinary election. Voters
    /// in that term or an earlier one then do not insist on their current leader (rule T2).
    package var transferredFrom = Term.zero
}

package struct VoteReply: Hashable, Sendable {
    /// The voter's term.
    package var term: Term
    /// The term of the request, repeated (rule V5).
    package var askedTerm: Term
    package var round: UInt64
    package var isPreVote: Bool
    package var isGranted: Bool
    /// Whether the vote is denied, and the voter has committed entries beyond the candidate's log (rule M10).
    package var lacksCommittedEntries = false
}

/// AppendEntries with entries, or without any as a probe (§5.3).
package struct AppendEntries: Hashable, Sendable {
    package var term: Term
    /// The number of the leader's attempt to replicate to this peer. A new one starts after each loss (rule P3).
    package var attempt: UInt32
    /// The number of the request within its attempt.
    package var sequence: UInt64
    /// The entry before the first one sent: prevLogTerm and prevLogIndex.
    package var previous: LogID
    package var leaderCommit: LogIndex
    package var entries: EntryBatch
}

package struct AppendReply: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        /// The log matches the leader's and is durable up to here *now* (rule L10).
        case matched(LogIndex)
        /// The previous entry is missing or has another term: search again at or below `hint` (§5.3, rule L6).
        case conflict(hint: LogID)
    }
    package var term: Term
    package var attempt: UInt32
    package var sequence: UInt64
    package var outcome: Outcome
    /// The time in nanoseconds for which the sender votes for no other node, counted from its receipt of the request
    /// (rule R4). Zero without a promise.
    package var promise: UInt64 = 0
    /// Whether the sender's disk has no space for entries (rule D4).
    package var isDiskFull = false
}

/// AppendEntries without entries, in a separate queue (rules L3, P6).
package struct Heartbeat: Hashable, Sendable {
    package var term: Term
    package var attempt: UInt32
    /// The peer's matchIndex and the term of that entry.
    package var previous: LogID
    /// The leader's commit index, limited to `previous.index`.
    package var leaderCommit: LogIndex
    /// The confirmation round of ReadIndex (D§6.4), a new one for each confirmation (rule R2).
    package var round: UInt64
    /// The reason why the leader would reject commands that the peer forwards; nil if it would append them (rule W9).
    package var obstacle: ForwardingObstacle?
    /// The log's time; nil from a leader of release 0.1.0 that stamps only sessions (rule K3).
    package var time: UInt64?
}

/// The reason why a leader rejects the commands that a member forwards. The raw value is the byte in a heartbeat.
package enum ForwardingObstacle: UInt8, Hashable, Sendable, CaseIterable {
    /// The leader has not found the member at the member's own address (rule N6).
    case undialled = 1
    /// The member's messages do not arrive at the leader.
    case unheard
    /// The leader's disk is full (rule D4).
    case diskFull
    /// The disks of too many other voters are full (rule D4).
    case quorumFull
    /// The leader's state machine has halted (rule C11).
    case halted
    /// Voters are low on space. The member forwards only commands that free space (rule D15).
    case quorumLowOnSpace
    /// The leader holds commands back for its write lock. The member forwards them, and waits longer (rule P11).
    case writeLocked
    /// The leader is transferring leadership, or is about to. The member keeps its commands for the successor.
    case transferring

    /// Whether the leader would append none of the member's commands.
    var rejectsAll: Bool { self != .quorumLowOnSpace && self != .writeLocked }
    /// Whether the obstacle usually passes within an election timeout, so that callers wait for that.
    var isTransient: Bool { isMissingLink || self == .transferring }
    /// Whether the obstacle concerns only this member, so that its clients should ask another.
    var isMissingLink: Bool { self == .undialled || self == .unheard }
}

package struct HeartbeatReply: Hashable, Sendable {
    package var term: Term
    package var attempt: UInt32
    /// The disk space that the holder of the write lock may take on the sender; the maximum for no limit (rule C21).
    package var availableKibibytes = UInt32.max
    package var round: UInt64
    /// False if the sender no longer has what it acknowledged (rules L3, M10).
    package var hasMatch: Bool
    /// The number of entries up to `accepted` that the sender had not applied when it measured its disk.
    package var entriesSinceMeasurement: UInt32 = 0
    /// The index up to which the sender's log is proven to match, durable or not. It distinguishes lost requests from a
    /// slow disk.
    package var accepted: LogIndex
    /// The index up to which the matching log is also durable (rule L10).
    package var matched: LogIndex
    /// A promise as in ``AppendReply``.
    package var promise: UInt64 = 0
    package var faults = MemberFaults()
    package var fitness = Fitness()
    package var request: MemberRequest?

    package var isDiskFull: Bool { faults.contains(.fullDisk) }
}

/// A member's request to its leader, which it repeats with each reply to a heartbeat (rules C17, C18).
package enum MemberRequest: Hashable, Sendable {
    /// The member has applied the entry that began a switch, and runs with the next library.
    case endSwitch(LogIndex)
    /// The member needs a snapshot that covers this entry, although its log has the entry too.
    case snapshot(through: LogIndex)
}

/// Reports corrupt entries, in reply to a request that builds on them (rule D3).
package struct LogCorrupt: Hashable, Sendable {
    package var term: Term
    package var attempt: UInt32
    /// The last entry before the corruption.
    package var intact: LogID
    /// The position of the sender's own snapshot if it is lost: the leader must first send one that is at least as new.
    /// Zero if the snapshot is intact.
    package var lostSnapshot: LogIndex
}

/// InstallSnapshot (§7, figure 13): a chunk of a snapshot's body, or, without bytes, an offer of the snapshot.
package struct InstallSnapshot: Hashable, Sendable {
    package var term: Term
    /// The number of the leader's attempt to replicate to this peer (rule P3).
    package var attempt: UInt32
    /// The snapshot's description: lastIncludedIndex, lastIncludedTerm, the configuration, and the identity of its body
    /// (rule S1).
    package var snapshot: Snapshot
    /// The offset of `bytes` in the body.
    package var offset: UInt64
    package var bytes: [UInt8]
}

package struct InstallSnapshotReply: Hashable, Sendable {
    package enum Outcome: Hashable, Sendable {
        /// The number of bytes of the body that are written; the full size while the snapshot is being installed.
        case wants(UInt64)
        /// The state machine has the state, possibly from before, or has halted (rule C11). The log is durable up to
        /// this index (rules S2, S3).
        case installed(LogIndex)
        /// The receiver needs this number of bytes more of disk space to install the snapshot (rule S13).
        case lacksSpace(UInt64)
    }
    package var term: Term
    package var attempt: UInt32
    package var snapshot: SnapshotID
    package var outcome: Outcome
}

/// Asks the receiver to start an election at once, because the leader is transferring leadership (D§3.10).
package struct TimeoutNow: Hashable, Sendable {
    package var term: Term
    /// The last entry of the leader's log. The receiver has all of it (rule T2).
    package var last: LogID
    /// Whether a caller asked for the transfer, so that the receiver keeps leadership whatever its priority (rule T3).
    package var isChosen = false
}

/// Tells a node that a committed configuration does not contain it (rule M6).
package struct Removed: Hashable, Sendable {
    package var configuration: LogID
    /// The round of the vote request, or the nonce of the query, that this message answers; zero for none. Only answers
    /// are trusted (rule N6).
    package var answers: UInt64 = 0
}

/// Asks the leader for the index that a follower must have applied to read everything committed so far (D§6.4). One
/// question serves all waiting reads (rule R7).
package struct ReadIndex: Hashable, Sendable {
    /// The sender's term. It shows that the sender had not voted in a later one (rule R9).
    package var term: Term
    /// The `MemberRun.start` of the sender. Together with `number` it identifies the question: an answer counts for no
    /// later question, and in no other process (rules R2, R9).
    package var start: UInt64
    package var number: UInt64
    /// The time of the question on the sender's own clock, repeated in the answer. It limits how old the data can be.
    package var asked: Instant
}

package struct ReadIndexReply: Hashable, Sendable {
    package var term: Term
    package var start: UInt64
    package var number: UInt64
    package var asked: Instant
    /// The leader's commit index when the question arrived. No later leader had been elected when the question was
    /// sent. Nil if the node does not lead.
    package var index: LogIndex?
}

/// Asks a node which cluster it belongs to, if any (rule M9). Also used to confirm a claim about this node (rule N6).
package struct FormationQuery: Hashable, Sendable {
    package var nonce: UInt64
}

package struct FormationAnswer: Hashable, Sendable {
    package var nonce: UInt64
    /// The node's cluster. Nil if the node is new; the envelope then names its incarnation.
    package var cluster: ClusterID?
    /// The versions that the node knows. A new cluster uses the lowest of its members' (rule C10).
    package var versions = Versions.first
    /// Whether the node has listened for too short a time to know all its namesakes. A founder must retry.
    package var isListening = false
    /// A namesake that is in contact with this empty node, and does not have the identity of the asker.
    package var survivor: Namesake?
}

/// The new addresses of a member that has moved (rule M8). It is not input for the engine.
///
/// A follower sends its own to the leader. A leader sends its own to the followers, and one that finds it there sends
/// that address back.
package struct Advertisement: Hashable, Sendable {
    package var node: NodeID
    /// The `ProcessRun.directory` of that node.
    package var directory: UInt64 = 0
    package var addresses: [String]
}

/// Tells a new member that it belongs to this cluster. A new member with the addressed incarnation verifies this with a
/// query, and trusts the answer (rules M9, N6).
package struct Adopt: Hashable, Sendable {
    package var cluster: ClusterID
}

/// Tells a node to take a new incarnation: its id has had a higher one (rule M11), or it is suspect (rule L3).
package struct OutdatedIncarnation: Hashable, Sendable {
    /// The highest incarnation of the receiver's id that the cluster knows.
    package var highest: Incarnation
    /// The nonce of the query that this message answers; zero for none. Only answers are trusted (rule N6).
    package var answers: UInt64 = 0
    /// The last entry that a suspect had acknowledged; zero if the receiver is none.
    package var acknowledged = LogIndex.zero
}

/// Commands that a member forwards to the leader (rule W6).
///
/// The member sends its pending commands in order. When a message may be lost, it retransmits from the lowest pending
/// command. The leader ignores a message if it does not have the commands before it, so the commands also enter the log
/// in order.
package struct ForwardedCommands: Hashable, Sendable {
    /// The only term in which the commands may be appended (rule W8).
    package var term: Term
    /// The `through` of the last ``CommandsRejected`` of that term that the sender has handled; zero for none.
    package var rejectedThrough: UInt64 = 0
    /// The serial of the last command that was sent before these; zero if no command before them waits.
    package var after: UInt64
    /// The checksum of the sender's executable; zero if it is unknown (rule T4).
    package var executable: UInt32 = 0
    /// The bytes of disk space that the sender has reserved for each command; empty without a state on disk (rule D15).
    package var diskBytes: [UInt32] = []
    /// The commands, each with its `ForwardedCall`. Their indices and terms have no meaning.
    package var entries: EntryBatch
}

/// Tells a member that the leader of `term` will never append some of its forwarded commands (rule W8).
package struct CommandsRejected: Hashable, Sendable {
    package var term: Term
    /// The `MemberRun.start` of the process that has forwarded them.
    package var start: UInt64
    /// The serial of the last command that the leader has appended. The rejected ones follow it.
    package var after: UInt64
    /// The serial of the last rejected command. The member must retransmit the later ones.
    package var through: UInt64
    package var code: RaftError.Code
    /// The message of the callers' error.
    package var reason: String
}

/// A message that only a newer release can read (rule L13).
package struct FutureMessage: Error, Hashable, Sendable {
    /// The term of the message; zero if it has none.
    package var term: Term
    package var reason: String
}
