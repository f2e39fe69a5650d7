import RaftCore
import RaftMembership

/// A snapshot with the log that it covers. The engine does not see that log. It lets the checker treat logs as equal
/// whether or not their beginning was compacted.
final class ModelSnapshot: Sendable {
    let snapshot: Snapshot
    let log: LogHandle

    init(_ snapshot: Snapshot, of log: LogHandle) {
        self.snapshot = snapshot
        self.log = log
    }

    /// The size of every snapshot body in bytes. The checksum stands for the content.
    static let size: UInt64 = 4
}

/// The snapshot that a disk names, and the start of its log (§7).
struct ModelBase: Sendable {
    let held: ModelSnapshot
    /// Entries up to this index were removed.
    let purged: LogIndex

    /// The index of the last entry that the snapshot covers.
    var index: LogIndex { held.snapshot.last.index }
}

/// Snapshot work that runs beside the log and may take any time.
enum ModelErrand: UInt8, CaseIterable, Sendable {
    /// Writes a snapshot body with the state machine's state at the time of the request.
    case build
    /// Writes the last piece of a body from the leader and verifies the whole body.
    case receive
    /// Restores the state machine from a snapshot.
    case restore
}

/// Snapshot work in progress. A crash ends it: a body has no effect until the disk names it.
struct ModelErrands: Sendable {
    var build: (order: UInt64, snapshot: ModelSnapshot)?
    var receiving: ModelSnapshot?
    /// Snapshots to restore, one after the other, as the applier does.
    var restores: [ModelSnapshot] = []
    /// Calls that wait for a snapshot, and the index that it must cover. The engine knows them too.
    var calls: [(id: CallID, through: LogIndex)] = []

    /// Returns whether this work can be done next. A snapshot can be written only after pending restores.
    func isDue(_ errand: ModelErrand) -> Bool {
        switch errand {
        case .build: build != nil && restores.isEmpty
        case .receive: receiving != nil
        case .restore: !restores.isEmpty
        }
    }

    func feed(_ hasher: inout StableHasher, _ logs: LogTree) {
        for snapshot in [build?.snapshot, receiving] {
            hasher.combine(snapshot.map { logs.fingerprint(of: $0.log) } ?? 0)
            hasher.combine(snapshot?.snapshot.size ?? 0)
        }
        hasher.combine(restores.count)
        for snapshot in restores { hasher.combine(logs.fingerprint(of: snapshot.log)) }
    }
}

extension ModelBase {
    func feed(_ hasher: inout StableHasher, _ logs: LogTree) {
        hasher.combine(logs.fingerprint(of: held.log))
        hasher.combine(held.snapshot.size)
        hasher.combine(purged.rawValue)
    }
}

extension LogTree {
    /// Returns the snapshot that covers all of the log.
    func snapshot(of log: LogHandle, cluster: ClusterID) -> Snapshot {
        let configuration = LoggedMembership(id: lastConfiguration(of: log), membership: membership(of: log))
        var snapshot = Snapshot(last: last(of: log), cluster: cluster, configuration: configuration)
        snapshot.size = ModelSnapshot.size
        snapshot.checksum = checksum(of: log)
        return snapshot
    }

    /// Returns the checksum of the snapshot body for this log. Different logs have different states.
    func checksum(of log: LogHandle) -> UInt32 { UInt32(truncatingIfNeeded: fingerprint(of: log)) }
}
