import RaftCore
import RaftFiles
import RaftPlatform
import RaftTracing
import Synchronization

// Decides whether entries fit, before they are written (rules D4, D12, D14, D15).
//
// Only the allocated space after the last used page is guaranteed to be usable. Free pages may be scattered, and a
// large entry needs consecutive ones: only a transaction can tell whether it fits there.
extension LMDBStorage {
    /// The space for a commit.
    struct CommitSpace {
        /// The most that its batches need, in bytes.
        var need = 0
        /// The offset in the file from which on it must take no new pages; nil if the file can grow.
        var limit: Int?
        /// Whether it fits without any free page.
        var isCertain = true
    }

    func hasSpace(forEntries bytes: Int) throws -> Bool {
        try compactIfUseful()
        let (environment, _) = try usable()
        // The commit decides; asking for all that it may need would reject large entries for ever. The margin is for a
        // disk that is nearly full: it gains a few pages with each commit, and would be full at every other one.
        let need = 64 * environment.pageSize + 2 * bytes + reserve / 4
        do {
            _ = try ensureSpace(for: need, leaving: reserve, in: environment)
            return true
        } catch let error as StorageError where error.code == .full {
            return false
        }
    }

    /// Makes sure that map and disk have space for `batches`, before anything is written. Batches with entries must
    /// also leave the reserve. They may use half of it if they contain a no-op or a configuration (rule D4).
    /// - Parameters:
    ///   - waiting: The space that earlier batches need which are not written yet, in bytes.
    ///   - isPromised: Whether the batches may use the whole reserve.
    func ensureSpace(for batches: [StorageBatch], beside waiting: Int = 0, isPromised: Bool = false) throws
        -> CommitSpace
    {
        let (environment, _) = try usable()
        let page = environment.pageSize
        var need = 0
        func count(_ entries: EntryBatch) {
            guard !entries.isEmpty else { return }
            let bytes = entries.byteCount + 24 * entries.count
            // Entries that do not fit on a shared page have their own pages, the last of which is partly empty.
            let large = entries.byteCount / max(1, page / 4)
            need += bytes + bytes / 4 + min(entries.count, large) * page
        }
        for batch in batches {
            count(batch.repairs)
            count(batch.entries)
        }
        // Repairs need no more space than the entries that they replace, so they may use the reserve like a hard state.
        let mayBeRejected = !isPromised && batches.contains(where: \.mayBeRejected)
        var space = try ensureSpace(
            for: 64 * page + waiting + need, leaving: mayBeRejected ? share(for: batches) : nil, in: environment)
        space.need = need
        return space
    }

    /// Returns how much of the reserve entries must leave.
    private func share(for batches: [StorageBatch]) -> Int {
        batches.contains { $0.entries.mayUseReserve } ? reserve / 2 : reserve
    }

    /// - Parameter left: The space that must remain afterwards, or nil to accept the batches in any case.
    private func ensureSpace(
        for need: Int, leaving left: @autoclosure () -> Int?, in environment: LMDBEnvironment
    ) throws -> CommitSpace {
        let used = environment.usedBytes
        let target = used + need + reserve
        var limit = options.maximumMapSize
        let errorNumber = try disk.withLock { disk -> Int32 in
            // A compaction has just replaced the file, and allocated space to the new one.
            guard disk.descriptor == environment.descriptor else { return 0 }
            let size = min(target, limit)
            let step = min(reserve / 4, limit - size)
            disk.lastFailure = try disk.extend(to: size, step: step, fault: options.faults?(.allocate)) {
                try allowedGrowth(of: environment, used: used, need: need)
            }
            return disk.lastFailure
        }
        var noMap: StorageError?
        if target > environment.mapSize, environment.mapSize < limit {
            do {
                try grow(environment, to: max(2 * environment.mapSize, target))
            } catch let error as StorageError where error.code == .full {
                noMap = error
                limit = environment.mapSize
            }
        }
        guard errorNumber != 0 || target > limit, let left = left() else { return CommitSpace() }
        // The file cannot grow, but free pages within it may be enough.
        let allocated = min(disk.withLock { $0.allocated }, limit)
        let free = try directory.translating { try environment.freeBytes() }
        guard max(0, allocated - used) + free >= need + left else {
            guard errorNumber == 0 else {
                throw StorageError(system: errorNumber, "allocate space in", environment.path)
            }
            throw noMap ?? mapIsFull(environment)
        }
        // Half of what must remain stays in one piece.
        let end = allocated - left / 2
        return CommitSpace(limit: end, isCertain: used + need <= end)
    }

    /// Returns the number of bytes by which the file may grow, so that `need` more bytes fit after those `used`.
    private func allowedGrowth(of environment: LMDBEnvironment, used: Int, need: Int) throws -> Int {
        let space = options.space(around: environment)
        // A log of some size is needed also to make the state smaller.
        guard used + need > reserve else { return space.available - reserve }
        // The state can grow by all that is in the log. Snapshots come long before that is a quarter of the disk,
        // unless the state machine takes none.
        let live = try used - directory.translating { try environment.freeBytes() }
        let growth = min(max(0, live) + need, space.total / 4)
        // Half of the state's reserve is for the log of the commands in flight, and of those that free space.
        return space.available - max(reserve, stateReserve / 2, spaceForSnapshots(growingBy: growth) + reserve / 4)
    }

    /// Enlarges file and map beyond what the next commits need, so that none of them waits for that. Call this after a
    /// commit, on the same thread.
    ///
    /// Does nothing on a disk that is nearly full, and ignores a failure: `ensureSpace` alone decides what fits.
    func growAhead() throws {
        let (environment, _) = try usable()
        let used = environment.usedBytes
        let ahead = reserve / 2
        let target = used + reserve + ahead
        let step = reserve / 16
        // A copy, because commits take the lock. One that allocates the same space meanwhile does no harm.
        var copy = disk.withLock { $0 }
        guard target > copy.allocated, target + step <= options.maximumMapSize else { return }
        let errorNumber = try copy.extend(to: target, step: step, fault: options.faults?(.allocate)) {
            try allowedGrowth(of: environment, used: used, need: ahead) - max(2 * reserve, stateReserve)
        }
        guard errorNumber == 0 else { return }
        disk.withLock { if copy.allocated > $0.allocated { $0 = copy } }
        guard target > environment.mapSize else { return }
        do {
            try grow(environment, to: max(2 * environment.mapSize, target))
        } catch let error as StorageError where error.code == .full {}
    }

    /// The size of the body of the newest snapshot, in bytes.
    private var sizeOfState: Int {
        Int(min((try? usable())?.log.snapshot?.size ?? 0, 1 << 50))
    }

    /// Returns the free disk space that the next snapshots need, in bytes. A body that is being written already has a
    /// part of it.
    /// - Parameter growth: The number of bytes by which they may be larger than the newest ones.
    func spaceForSnapshots(growingBy growth: Int) -> Int {
        // A state on disk is its own snapshot, and writes no body (rule S11).
        isStateOnDisk ? 0 : 2 * sizeOfState + growth - directory.sizeOfSnapshots()
    }

    /// Returns the number of bytes that entries may take: the size that the file can have, without the reserve, and
    /// without the space for the bodies of the next snapshots.
    func logCapacity() -> UInt64? {
        guard let (environment, _) = try? usable() else { return nil }
        var status = stat()
        guard fstat(environment.descriptor, &status) == 0 else { return nil }
        let kept = max(stateReserve, reserve + spaceForSnapshots(growingBy: 0))
        let growth = max(0, options.space(around: environment).available - kept)
        return UInt64(max(0, min(options.maximumMapSize, min(Int(status.st_size), 1 << 60) + growth) - reserve))
    }

    /// - Throws: `full` if the system refuses the address space. The map then keeps its size.
    func grow(_ environment: LMDBEnvironment, to size: Int) throws {
        let size = min(size, options.maximumMapSize)
        if let code = options.faults?(.map) ?? LMDBEnvironment.mappingError(ofAddressSpace: size) {
            throw StorageError(
                .full,
                """
                \(environment.path) needs \(size) bytes of address space, and the system refuses them: \
                \(String(cString: strerror(code))) (error \(code)); raise the limit of the process (RLIMIT_AS)
                """)
        }
        try directory.translating { try environment.grow(to: size) }
        tracer.info(
            .mapGrown, "the map of \(environment.path) has grown to \(size) bytes",
            fields: [.path(environment.path), .bytes(UInt64(size))])
    }

    func mapIsFull(_ environment: LMDBEnvironment) -> StorageError {
        StorageError(
            .full,
            """
            \(environment.path) is full: \(environment.usedBytes) bytes are in use, and the limit is \
            \(options.maximumMapSize)
            """)
    }
}
