/// A kind of fault. The names appear in the coverage table and in the list of a failing seed.
package enum FaultKind: String, CaseIterable, Sendable {
    // Processes.
    case crash, crashLeader, crashAtEffect, crashAll, restart, pause, pauseLeader
    // Network.
    case partition, partitionLeader, cutOneWay, partialPartition, clog, slowLink, loss, duplication, reconnect
    /// The leader hears no replies, and returns when the others have committed and compacted its last entries.
    case overtakeLeader
    // Against leases: the leader keeps only a minority, or is partitioned just after a voter restarted or just after a
    // transfer.
    case minorityLeader, promiserRestart, deafTransfer
    // Disks.
    case slowDisk, hangingDisk, failingSync, fullDisk
    // The disks of all nodes together.
    case slowDisks, pausedDisks, fullDisks
    // Clocks.
    case clockJump, clockDrift
    // The state machine.
    case machineFailure, hungMachine
    // Administrative calls, which are not faults.
    case changeMembership, transfer, stepDown, snapshot, compact
    // Lost or corrupt data, within the limits that the cluster tolerates. The rules detect it and keep the node out of
    // the cluster.
    case rot, wipe, rollback
    // Against the repair of logs: entries rot while the node runs, the process dies during the repair, the disk is
    // full then, or the entries rot that a leader without a quorum appended.
    case rotUnnoticed, rotUnderRepair, rotStranded
    /// Loss of both data and mark. A node without any data is unknown to the cluster; from one with older data, its
    /// peers must withhold their votes.
    case wipeWithMark, rollbackWithMark
    /// A confused node connects (`ConfusedNode`).
    case confusedNode
    // Against a state on disk: its calls find no space or a lock, fail, or crash the process.
    case blockedDatabase, copyFillsDisk, failingDatabase, crashInDatabase
    // An operator deletes the database, puts an older one or that of another cluster in its place, or takes a backup.
    case deleteDatabase, oldDatabase, foreignDatabase, backup
    // Other files fill a disk, the state lacks memory, or many large commands arrive at once.
    case lowDiskSpace, lowMemory, writeBurst
    /// Commands arrive that exceed their budget.
    case heavyWrites
    // An operator switches the library of the cluster, or starts a node with another one.
    case switchLibrary, wrongLibrary
    /// A part of a state on disk becomes corrupt.
    case corruptState
    /// Data and mark are restored from a snapshot of the volume, whether or not a peer can detect it.
    case restoreVolume
    /// All nodes are stopped, and all voters but one return to older snapshots of their volumes.
    case restoreVolumes
    /// A state changes without an error.
    case diverge
    /// Nodes are restarted with another executable, one after the other.
    case rollOut
    /// A node is restarted with an executable whose state diverges, while others start late or are busy.
    case carelessRelease

    /// The faults of a run without features.
    static let everyday: [FaultKind] = [
        .crash, .crashLeader, .crashAtEffect, .crashAll, .restart, .pause, .pauseLeader, .partition, .partitionLeader,
        .cutOneWay, .partialPartition, .clog, .slowLink, .loss, .duplication, .reconnect, .minorityLeader,
        .promiserRestart, .deafTransfer, .slowDisk, .hangingDisk, .failingSync, .fullDisk, .clockJump, .clockDrift,
        .overtakeLeader, .machineFailure, .hungMachine, .transfer, .stepDown, .snapshot, .compact, .rot, .rot,
    ]

    /// The faults that phase 2 may add outside its core. Most leave a member running that cannot work.
    static let lasting: [FaultKind] = [
        .hungMachine, .machineFailure, .hangingDisk, .fullDisk, .crash, .partialPartition, .cutOneWay, .slowLink,
    ]

    static let againstDatabase: [FaultKind] = [
        .blockedDatabase, .copyFillsDisk, .failingDatabase, .crashInDatabase, .deleteDatabase, .oldDatabase,
        .foreignDatabase, .backup,
    ]
}

/// One fault in the plan of a seed. The affected node may depend on the leader at that time.
public struct PlannedFault: Hashable, Sendable, CustomStringConvertible {
    /// The fault's number in the plan.
    package var number: Int
    /// The start, in simulated nanoseconds from the beginning.
    package var at: UInt64
    package var kind: FaultKind
    var node: Int
    var other: Int
    /// The duration in nanoseconds.
    var span: UInt64
    /// Random bits for choices that depend on the kind.
    var salt: UInt64

    package init(number: Int, at: UInt64, kind: FaultKind, node: Int, other: Int, span: UInt64, salt: UInt64) {
        self.number = number
        self.at = at
        self.kind = kind
        self.node = node
        self.other = other
        self.span = span
        self.salt = salt
    }

    public var description: String {
        "#\(number) at \(at / 1_000_000) ms: \(kind.rawValue) of node \(node + 1) and \(other + 1), "
            + "for \(span / 1_000_000) ms"
    }
}
