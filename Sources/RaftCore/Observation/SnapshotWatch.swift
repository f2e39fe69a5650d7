import RaftMembership

/// A converter from engine events to events about snapshots and log compaction.
struct SnapshotWatch {
    private var purged: LogIndex
    /// New snapshots whose data is durable, but whose record in the log's storage may not be durable yet.
    private var unnamed: [SnapshotID] = []

    init(purged: LogIndex) { self.purged = purged }

    /// Returns the event that tells a new reader the present state.
    func present(_ newest: SnapshotID?) -> SnapshotEvent { SnapshotEvent(.present, newest, purged: purged) }

    mutating func note(_ event: EngineEvent) -> [SnapshotEvent] {
        switch event {
        case .snapshotTaken(let id, _):
            unnamed.append(id)
            return []
        case .snapshotFailed(let reason): return [SnapshotEvent(.failed, purged: purged, reason: reason)]
        case .snapshotOffered(let peer, let id): return [SnapshotEvent(.offered, id, purged: purged, peer: peer)]
        case .snapshotDelivered(let peer, let id): return [SnapshotEvent(.delivered, id, purged: purged, peer: peer)]
        case .snapshotInstalling(let id): return [SnapshotEvent(.received, id, purged: purged)]
        case .snapshotInstalled(let id): return [SnapshotEvent(.installed, id, purged: purged)]
        default: return []
        }
    }

    /// Returns events for snapshots and compactions that have become durable.
    /// - Parameters:
    ///   - isNamed: whether no write of a snapshot's record is pending. The last snapshot and the compaction are then
    ///     durable.
    ///   - purged: the index of the last compacted entry.
    mutating func align(isNamed: Bool, purged: LogIndex) -> [SnapshotEvent] {
        guard isNamed, !unnamed.isEmpty || purged != self.purged else { return [] }
        var events = unnamed.map { SnapshotEvent(.taken, $0, purged: self.purged) }
        unnamed = []
        if purged != self.purged {
            self.purged = purged
            events.append(SnapshotEvent(.purged, purged: purged))
        }
        return events
    }
}
