/// A kind of fault. The names appear in the coverage table and in the list of a failing seed.
package enum FaultKind: String, CaseIterable, Sendable {
    // Processes.
    case crash, crashLeader, crashAtEffect, crashAll, restart, pause, pauseLeader
    // Network.
    case partition, partitionLeader, cutOneWay, partialPartition, clog, slowLink, loss, duplication, reconnect
    // Against leases: the leader keeps only a minority, or is partitioned just after a voter restarted or just after a
    // transfer.
    case minorityLeader, promiserRestart, deafTransfer
    // Disks.
    case slowDisk, hangingDisk, failingSync, fullDisk
    // Clocks.
    case clockJump, clockDrift
    // The state machine.
    case machineFailure
    // Administrative calls, which are not faults.
    case changeMembership, transfer, stepDown, snapshot, compact
    // Lost or corrupt data, within the limits that the cluster tolerates. The rules detect it and keep the node out of
    // the cluster.
    case rot, wipe, rollback
    // Against the repair of logs: entries rot while the node runs, the process dies during the repair, the disk is
    // full then, or the entries rot that a leader without a quorum appended.
    case rotUnnoticed, rotUnderRepair, rotStranded
    /// Loss of both data and mark. The peers' memory must detect it; a node without any data is unknown to the
    /// cluster.
    case wipeWithMark, rollbackWithMark
    /// A confused node connects (`ConfusedNode`).
    case confusedNode
    // Against a state on disk: its calls find no space or a lock, fail, or crash the process.
    case blockedDatabase, copyFillsDisk, failingDatabase, crashInDatabase
    // An operator deletes the database, puts an older one or that of another cluster in its place, or takes a backup.
    case deleteDatabase, oldDatabase, foreignDatabase, backup
    // Other files fill a disk, the state lacks memory, or many large commands arrive at once.
    case lowDiskSpace, lowMemory, writeBurst
    // An operator switches the library of the cluster, or starts a node with another one.
    case switchLibrary, wrongLibrary
    /// A part of a state on disk becomes corrupt.
    case corruptState
    /// Data and mark are restored from a snapshot of the volume, whether or not a peer can detect it.
    case restoreVolume

    static let againstDatabase: [FaultKind] = [
        .blockedDatabase, .copyFillsDisk, .failingDatabase, .crashInDatabase, .deleteDatabase, .oldDatabase,
        .foreignDatabase, .backup,
    ]

    /// Whether only a workload of its own has the fault, so that all other seeds stay the same.
    package var needsOwnWorkload: Bool { self == .restoreVolume || StateFaults.owns(self) }
    /// Whether the fault is an administrative call. These are not made where the number of corrupt disks matters.
    var isAdministration: Bool { [.changeMembership, .transfer, .stepDown, .deafTransfer].contains(self) }
    var isCorruption: Bool { [.wipe, .rollback, .wipeWithMark, .rollbackWithMark].contains(self) }
    /// Whether the fault belongs only to seeds that test the repair of logs.
    var isAgainstRepair: Bool { [.rotUnnoticed, .rotUnderRepair, .rotStranded].contains(self) }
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

    public var description: String {
        "#\(number) at \(at / 1_000_000) ms: \(kind.rawValue) of node \(node + 1) and \(other + 1), "
            + "for \(span / 1_000_000) ms"
    }
}
