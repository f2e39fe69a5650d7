import CLMDB
import RaftCore
import RaftPlatform
import Synchronization

/// An open LMDB environment. Transactions are closures.
///
/// Any number of threads may read, and one at a time may write. Resizing moves the map, so it waits for all running
/// transactions and delays new ones.
///
/// LMDB's lock file is not used: LMDB stores into it through a memory map, which terminates the process on a full
/// copy-on-write disk (rule D4). The lock on the data directory keeps other processes out, and `TransactionOrder` does
/// the rest.
final class LMDBEnvironment: @unchecked Sendable {
    // LMDB permits use of an environment from all threads, in the order that `order` keeps. Only mdb_env_set_mapsize is
    // unsafe beside other calls, and it runs under `gate`. `path` is constant.
    private let pointer: OpaquePointer
    private let gate = ReadWriteLock()
    private let order: TransactionOrder
    /// The size of the map for a write without a limit.
    private let fullSize: Atomic<Int>
    let path: String

    enum Access { case readWrite, readOnly }

    /// - Parameters:
    ///   - path: The path of the file, also for error messages.
    ///   - present: The present path of a file that will be renamed to `path`; nil if it has that name.
    ///   - mapSize: The size of the map in bytes. LMDB uses a larger one if the file says so.
    init(path: String, at present: String? = nil, access: Access, mapSize: Int) throws(LMDBError) {
        var made: OpaquePointer?
        try check("creating an environment", mdb_env_create(&made))
        guard let pointer = made else { throw LMDBError(result: .panic, operation: "creating an environment") }
        var flags = MDB_NOSUBDIR | MDB_NOTLS | MDB_NOLOCK
        if access == .readOnly { flags |= MDB_RDONLY }
        do {
            try check("setting the size of the map", mdb_env_set_mapsize(pointer, Self.rounded(mapSize)))
            try check("setting the number of tables", mdb_env_set_maxdbs(pointer, 1))
            try check("opening the environment", mdb_env_open(pointer, present ?? path, UInt32(flags), 0o600))
        } catch {
            mdb_env_close(pointer)
            throw error
        }
        var information = MDB_envinfo()
        mdb_env_info(pointer, &information)
        order = TransactionOrder(committed: information.me_last_txnid)
        fullSize = Atomic(information.me_mapsize)
        self.pointer = pointer
        self.path = path
        // LMDB lets child processes inherit the file, open for writing.
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
    }

    deinit { mdb_env_close(pointer) }

    /// Runs `body` on one unchanging view of the committed data. `body` must not write to this environment.
    func read<Result>(_ body: (Transaction) throws -> Result) throws -> Result {
        try gate.reading { () throws -> Result in
            while true {
                let committed = order.beginRead()
                defer { order.endRead(of: committed) }
                let transaction = try begin(UInt32(MDB_RDONLY))
                // A read transaction has nothing to commit.
                defer { mdb_txn_abort(transaction.pointer) }
                if mdb_txn_id(transaction.pointer) == committed || !order.waitForWrite(after: committed) {
                    return try body(transaction)
                }
            }
        }
    }

    /// Runs `body` and commits its changes, which are durable when this returns. If it throws, nothing is changed.
    /// - Parameters:
    ///   - limit: The offset in the file from which on no new pages are taken. The error then is `mapFull`.
    ///   - veto: Called after `body`. A number other than nil fails the commit with that error.
    func write<Result>(
        within limit: Int? = nil, veto: () -> Int32? = { nil }, _ body: (Transaction) throws -> Result
    ) throws -> Result {
        try limitMap(to: limit)
        return try gate.reading {
            order.beginWrite()
            defer {
                var information = MDB_envinfo()
                mdb_env_info(pointer, &information)
                order.endWrite(committed: information.me_last_txnid)
            }
            let transaction = try begin(0)
            let result: Result
            do {
                result = try body(transaction)
                if let error = veto() { try check("committing", error) }
            } catch {
                mdb_txn_abort(transaction.pointer)
                throw error
            }
            // Writes and syncs the pages, then the meta page. Frees the transaction in any case.
            errno = 0
            let outcome = mdb_txn_commit(transaction.pointer)
            // LMDB also returns EIO, without an error of the system, for a write that a full disk has cut short.
            try check("committing", outcome == EIO && errno != EIO ? ENOSPC : outcome)
            try check("committing", Platform.completeSync(descriptor) == 0 ? 0 : EIO)
            return result
        }
    }

    /// Makes the map end at `limit`, or gives it its full size again. LMDB has no other way to limit a transaction.
    private func limitMap(to limit: Int?) throws(LMDBError) {
        let present = information.me_mapsize
        let wanted = min(mapSize, limit.map { Self.rounded(max($0, usedBytes)) } ?? .max)
        guard wanted < present || wanted > present && Self.mappingError(ofAddressSpace: wanted - present) == nil else {
            return
        }
        // Another thread may have grown the map in the meantime.
        let result = gate.writing { mdb_env_set_mapsize(pointer, limit == nil ? mapSize : wanted) }
        try check("resizing the map", result)
    }

    /// Writes the data to an empty file, without the free pages. Does not sync it. Not during a write.
    func copy(to descriptor: Int32) throws(LMDBError) {
        let result = gate.reading { mdb_env_copyfd2(pointer, descriptor, UInt32(MDB_CP_COMPACT)) }
        try check("copying the data", result)
    }

    /// Whether writing a meta page failed. LMDB then rejects every transaction.
    var isBroken: Bool {
        do {
            try gate.reading { mdb_txn_abort(try begin(UInt32(MDB_RDONLY)).pointer) }
            return false
        } catch let error as LMDBError {
            return error.result == .panic
        } catch {
            return true
        }
    }

    private func begin(_ flags: UInt32) throws(LMDBError) -> Transaction {
        var transaction: OpaquePointer?
        try check("beginning a transaction", mdb_txn_begin(pointer, nil, flags, &transaction))
        guard let transaction else { throw LMDBError(result: .panic, operation: "beginning a transaction") }
        return Transaction(pointer: transaction)
    }

    // MARK: Size
    // LMDB reads these numbers from the map. Not within `read` and `write`, whose lock they take again.

    var mapSize: Int { fullSize.load(ordering: .relaxed) }

    /// The number of bytes in the file up to the last page ever used.
    var usedBytes: Int { (information.me_last_pgno + 1) * pageSize }

    var pageSize: Int {
        var statistics = MDB_stat()
        gate.reading { _ = mdb_env_stat(pointer, &statistics) }
        return Int(statistics.ms_psize)
    }

    /// Returns the number of bytes within `usedBytes` in free pages.
    func freeBytes() throws -> Int {
        let pages = try read { transaction in
            // Table 0 maps a transaction to the pages that it freed: a count, then their numbers.
            let cursor = try Cursor(transaction, 0)
            var pages = 0
            var item = try cursor.first()
            while let record = item {
                if record.value.count >= 8 { pages += record.value.loadUnaligned(as: Int.self) }
                item = try cursor.next()
            }
            return pages
        }
        return pages * pageSize
    }

    /// Returns the `errno` with which the system would refuse a map of `size` bytes, or nil. Check this before `grow`:
    /// LMDB releases the old map before it makes the new one, and would crash without any.
    static func mappingError(ofAddressSpace size: Int) -> Int32? {
        let size = rounded(size)
        let map = mmap(nil, size, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | Int32(MAP_NORESERVE), -1, 0)
        guard let map, map != MAP_FAILED else { return errno }
        munmap(map, size)
        return nil
    }

    /// Enlarges the map to at least `size` bytes. Waits for running transactions.
    func grow(to size: Int) throws(LMDBError) {
        let result = gate.writing { () -> Int32 in
            let size = max(mapSize, Self.rounded(size))
            fullSize.store(size, ordering: .relaxed)
            return mdb_env_set_mapsize(pointer, size)
        }
        try check("growing the map", result)
    }

    /// Rounds up to whole pages. 64 KiB is the largest page size of any supported system.
    private static func rounded(_ size: Int) -> Int { (size + 0xFFFF) & ~0xFFFF }

    /// The descriptor of the environment's file, for allocating disk ahead.
    var descriptor: Int32 {
        var number: Int32 = -1
        mdb_env_get_fd(pointer, &number)
        return number
    }

    private var information: MDB_envinfo {
        var information = MDB_envinfo()
        gate.reading { _ = mdb_env_info(pointer, &information) }
        return information
    }
}
