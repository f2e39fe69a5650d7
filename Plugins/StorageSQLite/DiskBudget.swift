#if SQLite
import RaftCore
import RaftFiles

/// The share of the disk that the log may take (rules D4, D14, D15).
struct DiskBudget: Sendable {
    /// The bytes that are allocated ahead in each of the two files. Entries leave half of them.
    let reserve: Int
    private let directory: String
    /// The reserve of a state on disk; 0 for a state in memory, which has snapshot files instead.
    private let stateReserve: Int

    init(in directory: String, reserve: Int, context: StorageContext) {
        let space = File.diskSpace(at: directory)
        self.directory = directory
        self.reserve = max(256 << 10, min(reserve, (space?.total ?? .max) / 32, 1 << 30))
        stateReserve = space?.reserve(atMost: context.stateReserve) ?? 0
    }

    /// Returns the bytes by which the files may grow; nil if the file system does not tell.
    /// - Parameters:
    ///   - logBytes: The size that the log will have then.
    ///   - snapshotBytes: The size of the newest snapshot.
    func allowedGrowth(logBytes: Int, snapshotBytes: Int) -> Int? {
        guard let space = File.diskSpace(at: directory) else { return nil }
        // A log of some size is needed also to make the state smaller.
        guard logBytes > reserve else { return space.available }
        // The state can grow by all that is in the log. Snapshots come long before that is a quarter of the disk.
        let snapshots = spaceForSnapshots(of: snapshotBytes, growingBy: min(logBytes, space.total / 4))
        return max(0, space.available - max(reserve, stateReserve / 2, snapshots + reserve))
    }

    /// Returns the free disk space that neither the state nor its next snapshot needs; nil if it is unknown.
    func spareBytes(snapshotBytes: Int) -> Int? {
        let kept = max(stateReserve, reserve + spaceForSnapshots(of: snapshotBytes, growingBy: 0))
        return File.diskSpace(at: directory).map { max(0, $0.available - kept) }
    }

    /// Returns the free space that the next snapshot needs. A file that is being written already has a part of it.
    private func spaceForSnapshots(of size: Int, growingBy growth: Int) -> Int {
        guard stateReserve == 0 else { return 0 }
        let names = ((try? File.names(in: directory)) ?? []).filter { $0.hasPrefix("snapshot-") }
        // A sparse file can have any size, and the sum must not overflow.
        let taken = names.reduce(0) { $0 + min((try? File(opening: "\(directory)/\($1)").size()) ?? 0, 1 << 50) }
        return max(0, 2 * size + growth - taken)
    }
}
#endif
