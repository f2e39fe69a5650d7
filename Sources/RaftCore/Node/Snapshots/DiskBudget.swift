import Synchronization

/// The disk space that views of the state, and snapshots from the leader, may take (rules S13, S14).
///
/// Thread-safe.
struct DiskBudget: Sendable {
    /// The data directory; nil if the storage has none.
    var place: StorageLocation?
    /// Returns the last measurement of the disk of an on-disk state; nil if there is none.
    var stateDisk: @Sendable () -> DiskSpace? = { nil }
    /// The value of ``RaftOptions/diskReserve``.
    var reserve = 0
    /// Held from the measurement for a spool to its allocation, so that no two spools count on the same space.
    private static let allocation = Mutex(())

    /// Throws if a view that retains these bytes would soon leave its disk low on space.
    ///
    /// That is the case below twice the reserve. If the disk was that full before, a view may still take half of the
    /// space above the reserve: otherwise such a node could serve neither snapshots nor backups.
    /// - Throws: `StorageError` code `full`.
    func check(retaining bytes: Int) throws(StorageError) {
        guard let disk = stateDisk() else { return }
        let surplus = disk.surplus(withReserve: reserve)
        let kept = disk.transferReserve(atMost: reserve)
        guard surplus < 0, bytes > max(surplus + kept, kept / 16) else { return }
        throw StorageError(
            .full,
            "the view of the state retains \(bytes >> 20) MiB, and only \(disk.available >> 20) MiB of disk space are "
                + "left: grow the volume, or read the snapshot faster")
    }

    /// Returns a temporary file for this number of bytes; nil if they do not fit above twice the reserve.
    func makeSpool(for bytes: UInt64) -> (any SnapshotSpool)? {
        Self.allocation.withLock { _ in
            guard let space = place?.space(), space.surplus(withReserve: reserve) >= bytes else { return nil }
            return try? place?.makeSpool?(Int(bytes))
        }
    }

    /// Returns the disk space that this node lacks to receive and install a snapshot; zero if it has enough.
    /// - Parameter written: The bytes of the snapshot that it already has.
    func shortfall(for snapshot: Snapshot, written: UInt64) -> UInt64 {
        guard let space = place?.space() else { return 0 }
        return Self.shortfall(size: snapshot.size, written: written, log: space, state: stateDisk())
    }

    /// Returns the disk space that a new member with empty disks of the same sizes would lack to install this node's
    /// on-disk state; zero if it would have enough.
    func replacementShortfall(on log: DiskSpace) -> UInt64 {
        guard let state = stateDisk() else { return 0 }
        func emptied(_ disk: DiskSpace) -> DiskSpace {
            var empty = disk
            // A new log allocates up to an eighth of a small disk. On a large one, this lets the warning come early.
            empty.available = disk.total - disk.total / 8
            return empty
        }
        let size = UInt64(clamping: state.snapshotBytes ?? state.stateBytes)
        return Self.shortfall(size: size, written: 0, log: emptied(log), state: emptied(state))
    }

    private static func shortfall(size: UInt64, written: UInt64, log: DiskSpace, state: DiskSpace?) -> UInt64 {
        func lack(_ needed: UInt64, on disk: DiskSpace) -> UInt64 {
            needed - min(needed, UInt64(max(0, disk.available)))
        }
        let rest = size - min(size, written)
        // An on-disk state is built from the received file, beside that file and the former state.
        guard let state else { return lack(rest, on: log) }
        if state.device != nil, state.device == log.device { return lack(rest + size, on: log) }
        return max(lack(rest, on: log), lack(size, on: state))
    }
}
