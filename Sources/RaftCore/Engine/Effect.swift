package import RaftMembership

/// An instruction to the driver, other than a message or a write. Effects are moved often, so large and rare cases are
/// boxed.
package enum Effect: Equatable, Sendable {
    /// Ask storage whether it has space for this number of bytes of entries. Answered with `Input.diskProbed`.
    case probeDisk(bytes: Int)
    /// Read entries from storage for a peer that needs entries older than the cache. Answered with `Input.entriesRead`.
    case readEntries(from: LogIndex, through: LogIndex, for: NodeID, attempt: UInt32)
    /// Write the state machine's state as the body of this snapshot, after everything ordered so far has been applied.
    /// The body determines the snapshot's size and checksum. Answered with `Input.snapshotTaken`.
    indirect case takeSnapshot(UInt64, Snapshot)
    /// Keep the body of this snapshot readable for a peer, even if a newer snapshot replaces it.
    indirect case openSnapshot(Snapshot)
    /// Open a view of an on-disk state as the body of this snapshot, after everything ordered so far has been applied.
    /// Answered with `Input.snapshotStreamOpened` or `Input.snapshotStreamFailed`.
    indirect case openSnapshotStream(UInt64, Snapshot, for: NodeID)
    /// Read a chunk of a snapshot's body for a peer. Answered with `Input.snapshotRead`.
    indirect case readSnapshot(Snapshot, offset: UInt64, count: Int, for: NodeID, attempt: UInt32)
    /// Write a chunk of a snapshot's body that the leader sent, and verify the body when it is complete. Answered with
    /// `Input.snapshotReceived`.
    indirect case receiveSnapshot(Snapshot, offset: UInt64, [UInt8])
    /// Delete the snapshot body that is being received.
    case dropReceived
    /// Halt the state machine if its state is still corrupt (rule C18). Answered with `Input.machineHalted`.
    case haltForCorruption
    /// Replace the state machine's state with this snapshot, before any effect that is ordered later. Answered with
    /// `Input.applied`.
    indirect case restore(Snapshot)
    /// Apply the entries up to this index to the state machine. Answered with `Input.applied`.
    case apply(through: LogIndex)
    /// This node leads, and has appended its no-op.
    case leadershipBegan
    /// This node no longer leads. A later leader may still commit the entries of its proposals (rule W2).
    case leadershipEnded
    /// Fail all proposals that wait, because this node cannot learn their outcome in time (rules D4, D5).
    case abandon
    /// Execute this read after everything that was ordered to be applied so far. Some proofs must be checked again
    /// after the read was executed.
    case readReady(ReadID, ReadProof)
    case readFailed(ReadID, Rejection)
    /// The effective configuration changed, and with it the peers or their addresses. The driver updates the transport
    /// after it has sent the messages, because one of them may go to a member that was just removed.
    case membershipChanged
    /// The round-trip time of a heartbeat to this peer.
    case roundTrip(NodeID, nanoseconds: UInt64)
    /// The node joined a cluster, and this is durable.
    case identityChanged
    /// Complete this call. Each call completes exactly once.
    indirect case callEnded(CallID, CallOutcome)
    /// The node's data was rolled back, as the text shows. The node must stop, and have an incarnation above this one
    /// at its next start (rule M10).
    indirect case giveUpIncarnation(String, above: Incarnation)
    /// The node must stop taking part in the cluster. The text gives the reason.
    case fence(String)
    indirect case trace(EngineEvent)
}

/// The reason why the engine did not serve a read or an administrative call.
package enum Rejection: Hashable, Sendable {
    case notLeader(Member?)
    case notFormed
    case fenced
    /// Leadership is being transferred to this member. Retry there shortly.
    case transferring(Member)
    /// This node no longer belongs to the cluster.
    case removed
    /// The leader did not confirm a follower's read in time, or this node is too far behind.
    case unconfirmed
    /// This node must first receive and install a snapshot, which may take hours.
    case receivingSnapshot
    /// The state of this node was last known to be current `age` nanoseconds ago; nil if it never was since the start.
    case tooStale(age: UInt64?)
}

/// The outcome of an administrative call: bootstrap, membership change, leadership transfer or snapshot.
package enum CallOutcome: Hashable, Sendable {
    case formed(ClusterID)
    /// The requested configuration is committed.
    case changed(LoggedMembership)
    case transferred(to: Member)
    /// The snapshot is durable, and the log is purged up to and including the index `purged`.
    case snapshotTaken(Snapshot, purged: LogIndex)
    /// The call has failed, for this reason. Nothing was appended for it.
    case failed(String)
    /// This node cannot serve the call, for example because it does not lead.
    case rejected(Rejection)
    /// The call may still take effect. The text says how.
    case unknown(String)
}

/// The effects of one or more steps, in one list for each kind, so that the driver can use them without copying.
///
/// The driver executes `orders` first, then sends `messages`, then passes `writes` to storage. The engine emits an
/// effect that depends on a write only after that write is durable, so the driver never holds anything back.
package struct Effects: Sendable {
    /// Effects that are neither messages nor writes, in the order in which the driver carries them out.
    package internal(set) var orders: [Effect] = []
    /// Messages to send, in order.
    package internal(set) var messages: [Envelope] = []
    /// Writes to make durable, in order. Storage answers each with `Input.persisted` or `Input.writesRejected`.
    package internal(set) var writes: [StorageBatch] = []
    /// The identifier of each write, at the same position as in `writes`.
    package internal(set) var writeIDs: [WriteID] = []

    package init() {}

    package var isEmpty: Bool { orders.isEmpty && messages.isEmpty && writes.isEmpty }

    package mutating func append(_ order: Effect) { orders.append(order) }

    /// Removes all effects, and keeps the memory for the next step.
    package mutating func removeAll() {
        orders.clear()
        messages.clear()
        writes.clear()
        writeIDs.clear()
    }
}

/// Two engines are compared without their effects, so all effects are equal.
extension Effects: Hashable {
    package static func == (lhs: Self, rhs: Self) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}

/// An event in the engine. The driver turns it into a trace event.
package enum EngineEvent: Hashable, Sendable {
    case roleChanged(EngineRole, Term)
    case leaderChanged(Member?, Term)
    case electionStarted(Term, isPreVote: Bool)
    case voteGranted(Member, Term)
    case voteRejected(Member, Term, isPreVote: Bool)
    /// A voter answered a request for its vote or pre-vote after a time that is too long for the election timeout.
    case voteLate(NodeID, nanoseconds: UInt64)
    case quorumLost(Term)
    case conflict(NodeID, LogIndex)
    case truncated(after: LogIndex, lost: Int)
    case peerSuspect(NodeID, LogIndex)
    case peerRolledBack(NodeID, evidence: String)
    case logCorrupt(CorruptTail)
    case logRepaired(LogIndex)
    case peerCorrupt(NodeID, LogIndex)
    case configurationAdopted(LogID, Membership)
    case configurationCommitted(LogID, Membership)
    case learnerCaughtUp(Member, rounds: Int)
    case memberReturned(Member)
    case outdatedIncarnationMet(Member, highest: Incarnation)
    case incarnationRaised(from: Incarnation, toldBy: Member)
    case changeEnded(CallOutcome)
    case transferStarted(Member, reason: String? = nil)
    case transferEnded(CallOutcome)
    case removed(by: LogID)
    case snapshotTaken(SnapshotID, purged: LogIndex)
    case snapshotFailed(String)
    case snapshotOffered(NodeID, SnapshotID)
    case snapshotDelivered(NodeID, SnapshotID)
    case snapshotInstalling(SnapshotID)
    case snapshotInstalled(SnapshotID)
    /// A write of the leader takes too long. If `leadsOn` is true, it keeps its leadership, because the other nodes
    /// cannot elect a leader without it.
    case diskStalled(milliseconds: UInt64, leadsOn: Bool)
    case diskFilled(String)
    case diskFreed
    case stateSpaceChanged(isLowOnSpace: Bool)
    case peerSpaceChanged(NodeID, isDiskFull: Bool)
    case machineHalted(RaftStatus.Halt)
    case machineResumed(LogIndex)
    case departureGivenUp(NodeID)
    case clusterFormed(ClusterID)
    case clusterAdopted(ClusterID)
    case formationWaiting([NodeID])
    case formationRejected(String)
    case namesakeFound(Namesake)
    case votesWithheld(milliseconds: UInt64)
    case leaseSuspended(Term)
    case readsUnanswered(Member, count: Int)
    case protocolViolation(String)
}
