package import RaftMembership

/// The identifier of a write to storage. A completed write marks only its own entries as durable (rule L9).
package struct WriteID: RawRepresentable, Hashable, Comparable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (lhs: WriteID, rhs: WriteID) -> Bool { lhs.rawValue < rhs.rawValue }
}

/// The identifier of a read that waits for its confirmation (§8, D§6.4).
package struct ReadID: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// The identifier of a call that waits for the engine, such as a membership change or a leadership transfer.
package struct CallID: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
}

/// A node named in a call to form a cluster (rule M9).
package struct FormationMember: Hashable, Sendable {
    package var id: NodeID
    package var addresses: [String]

    package init(id: NodeID, addresses: [String]) {
        self.id = id
        self.addresses = addresses
    }
}

/// The two things that a leader's engine knows about the admission of commands, which is decided outside it.
package struct AdmissionNotice: Hashable, Sendable {
    /// The restriction that heartbeats announce to members that forward commands (rule W9).
    var obstacle: ForwardingObstacle?
    /// Whether no client could renew a lease, so that the log's time must pause (rule K3).
    var pausesTime = false
}

/// An event that the engine processes. Large cases are boxed, which keeps the common ones small.
package enum Input: Sendable {
    // MARK: Elections and log replication (§5)

    /// The first input after recovery.
    case started
    indirect case received(Envelope)
    /// The time in `RaftEngine.nextDeadline` has come.
    case deadlineReached
    /// This leader has admitted entries. The callers of forwarded commands wait on the member `origin`.
    indirect case proposed([EntryDraft], origin: Member?)
    /// The write is durable.
    case persisted(WriteID)
    /// Storage answered `Effect.readEntries`. The batch is empty if the entries could not be read.
    indirect case entriesRead(EntryBatch, for: NodeID, attempt: UInt32)
    /// The state machine has applied all entries up to this index, and has reached this time of the log (rule K3).
    case applied(through: LogIndex, time: UInt64 = 0)
    /// A connection to this member was established and authenticated.
    case connected(Member)
    /// The node has failed or shuts down. The driver fails all calls itself, so this has no effects.
    case stopped

    // MARK: Membership changes (§6)

    indirect case changeRequested(CallID, ChangeRequest)
    /// A connection attempt to this node failed. The text gives the reason.
    case unreachable(NodeID, String)
    /// The caller of a membership change, or of a formation, no longer waits for it.
    case callGivenUp(CallID)

    // MARK: Snapshots (§7)

    /// A call asks for a snapshot of everything applied so far. If `compacts` is true, the log keeps no entries that
    /// the snapshot covers, except for those after `notAfter`.
    indirect case snapshotRequested(CallID, compacts: Bool, notAfter: LogIndex? = nil)
    /// The result of the `Effect.takeSnapshot` with this number.
    indirect case snapshotTaken(UInt64, SnapshotResult)
    /// A chunk of a snapshot's body; nil if the body no longer exists.
    indirect case snapshotRead([UInt8]?, offset: UInt64, for: NodeID, attempt: UInt32)
    /// This number of bytes of a snapshot body from the leader is written. If `isWhole` is true, the body is complete
    /// and its checksum is correct.
    indirect case snapshotReceived(SnapshotID, written: UInt64, isWhole: Bool)
    /// A snapshot body from the leader could not be written, or is corrupt. The text gives the reason.
    indirect case snapshotNotReceived(SnapshotID, String)

    // MARK: Reads (§8)

    case readRequested(ReadID, ReadKind = .linearizable)

    // MARK: The dissertation (D§3.10, D§5.2, D§6.3, D§6.4)

    /// A call asks to transfer leadership to this voter, or to the best one if `to` is nil (D§3.10). If `givesUp` is
    /// true, this node stops leading even if no other node takes over. A policy has no call, and gives a reason.
    indirect case transferRequested(CallID?, to: NodeID?, givesUp: Bool, reason: String? = nil)
    /// All reads of this event-loop iteration were requested, so a follower sends one request for them (rule R9).
    case readRequestDue
    /// A caller or a timer acts on the log's current time, so no later timestamp of this leader may be earlier
    /// (rule K4).
    case logTimeRead
    /// The `Effect.openSnapshotStream` with this number has computed the size and the checksum of its snapshot.
    indirect case snapshotStreamOpened(UInt64, Snapshot)
    /// The stream with this number could not be opened, or was closed early.
    indirect case snapshotStreamFailed(UInt64, StorageError)

    // MARK: Safeguards: admission control and idle nodes

    /// The commands that this leader admits have changed.
    case admissionChanged(AdmissionNotice)
    /// This leader has admitted a pulse (rule H5).
    case pulseAdmitted
    /// The commit index must be written, because no other write is expected to carry it (rule R8).
    case commitRecordDue

    // MARK: Safeguards: formation, the autopilot and versions

    /// A call asks to form a cluster of exactly these members (rule M9).
    case bootstrapRequested(CallID, [FormationMember])
    /// The transport is now in contact with exactly these namesakes (rule M9).
    case namesakesChanged([Namesake])
    /// Discovery has found the only cluster that this node may join while it is empty; nil if it may join none.
    indirect case joinableClusterChanged(ClusterID?)
    /// The autopilot runs on this node from now on, with these bounds of the number of voters (rule M13).
    indirect case autopilotEnabled(voters: ClosedRange<Int>)
    /// This learner has reported that it has applied the entries up to this one.
    case learnerApplied(Member, through: LogIndex)
    /// This node connected to an address and found this member there. It knows these versions in its current run.
    /// If `isEmpty` is true, it has never entered a term.
    case reached(Member, Versions = .first, isEmpty: Bool = false)
    case disconnected(NodeID)
    /// A message of this term arrived that only a newer release can read (rule L13).
    indirect case futureMessage(NodeID, Term, String)

    // MARK: Safeguards: full and slow disks

    /// The disk space, the speed or another part of the condition of this node has changed.
    indirect case conditionChanged(NodeCondition)
    /// Storage had no space for these writes and has not stored their entries (rule D4). The text gives the reason.
    indirect case writesRejected([WriteID], String)
    /// Storage answered `Effect.probeDisk`.
    case diskProbed(hasSpace: Bool)
    /// The disk lacks this number of bytes to receive and install a snapshot that the leader has offered.
    indirect case snapshotDoesNotFit(SnapshotID, missingBytes: UInt64)

    // MARK: Safeguards: halts, corruption and lost data

    /// The state machine has halted before an entry (rule C11).
    indirect case machineHalted(RaftStatus.Halt)
    /// The halted state machine could continue from a snapshot that covers this entry; nil if it no longer could.
    indirect case snapshotNeeded(through: LogIndex?)
    /// The state machine has found corruption in its state at this entry, and keeps running; nil when a snapshot has
    /// replaced it.
    indirect case corruptionFound(at: LogIndex?)
    /// The body of one of this node's snapshots is corrupt or cannot be read. The text gives the reason.
    indirect case snapshotCorrupt(SnapshotID, String)
    /// A comparison or an operator has changed the audit. The leader may drop this, so the sender retries (rule H4).
    indirect case auditChanged(from: StateAudit, to: StateAudit)
    /// This member has connected with a run that cannot follow the one that this node remembers (rule M10). Its
    /// log ended at `logEnd` when it started, which is nil if its release does not say so.
    indirect case peerRolledBack(Member, evidence: String, logEnd: LogIndex? = nil)
    /// This member says that it persists entries (rule H1), in a report that it has made after this time by this node's
    /// clock.
    case peerStores(Member, reportedAfter: Instant)
}
