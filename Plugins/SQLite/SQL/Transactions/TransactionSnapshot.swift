#if SQLite
import RaftCore
import Synchronization

/// The commit from which a transaction reads until its first write, with the reads that must give the same results
/// when it begins to write. Any thread may use it.
final class TransactionSnapshot: Sendable {
    private struct Read {
        let statement: SQLStatement
        let inputs: SQLTransaction.Inputs
        /// Nil if the statement was invalid.
        let digest: ResultDigest?
    }

    private struct History {
        /// The count of commands in the pinned commit.
        let base: Int64
        /// Nil if they are too large to keep. Any later command is a conflict then.
        var reads: [Read]? = []
        var bytes = 0
    }

    private enum Pin {
        case none
        case held(ReadConnections<SQLConnection>.Loan)
        case released
    }

    private static let maximumReadBytes = 1 << 20

    private let database: ReplicatedDatabase<SQLConnection>
    /// Locked throughout a query, because a cancelled read returns while its query may still be running.
    private let pin = Mutex(Pin.none)
    /// Nil until a commit is pinned. It outlasts the pin, and is never locked for long.
    private let history = Mutex<History?>(nil)

    /// Creates a snapshot without a commit. Its first read pins the last one.
    init(of database: ReplicatedDatabase<SQLConnection>) { self.database = database }

    /// Whether a read has pinned a commit. It stays true after ``release()``.
    var hasCommit: Bool { history.withLock { $0 != nil } }

    // MARK: The connection

    /// Lends out a connection that shows the pinned commit. Blocks.
    func read<Value: Sendable>(_ query: (SQLConnection) throws -> Value) throws -> Value {
        try pin.withLock { pin in
            if case .none = pin {
                pin = .held(try pinLastCommit())
            }
            guard case .held(let loan) = pin else { throw Draft.cancelled }
            return try loan.file.recordingCorruption { try query(loan.connection) }
        }
    }

    /// Waits for the running query, and returns the connection to its pool. Later reads fail. Idempotent.
    func release() {
        pin.withLock { pin in
            if case .held(let loan) = pin {
                checkIn(loan)
            }
            pin = .released
        }
    }

    private func pinLastCommit() throws -> ReadConnections<SQLConnection>.Loan {
        let loan = try database.readers.borrow()
        do {
            let base = try loan.file.recordingCorruption {
                try loan.connection.raw.pinLastCommit()
                try loan.connection.refreshSchema()
                return try RecordTable.commandCount(in: loan.connection.raw)
            }
            history.withLock { $0 = History(base: base) }
            return loan
        } catch {
            checkIn(loan)
            throw error
        }
    }

    private func checkIn(_ loan: ReadConnections<SQLConnection>.Loan) {
        _ = try? loan.connection.raw.run("ROLLBACK")
        database.readers.checkIn(loan)
    }

    // MARK: Validation

    /// Records a read for ``validate(at:by:)``.
    /// - Parameter digest: The digest of its result; nil if the statement was invalid.
    func record(_ statement: SQLStatement, with inputs: SQLTransaction.Inputs, digest: ResultDigest?) {
        let bytes = statement.encodedBytes + 128
        history.withLock { history in
            history?.bytes += bytes
            if history?.bytes ?? 0 > Self.maximumReadBytes {
                history?.reads = nil
            }
            history?.reads?.append(Read(statement: statement, inputs: inputs, digest: digest))
        }
    }

    /// Records a read that cannot be repeated. Any later command is a conflict then.
    func recordUnverifiableRead() { history.withLock { $0?.reads = nil } }

    /// Throws a conflict unless the recorded reads give the same results in another state.
    /// - Parameters:
    ///   - base: The count of commands in that state.
    ///   - query: Runs a query in that state.
    func validate(at base: Int64, by query: (SQLStatement, SQLTransaction.Inputs) throws -> ResultDigest?) throws {
        guard let history = history.withLock({ $0 }), history.base != base else { return }
        guard let reads = history.reads else { throw SQLError.conflict }
        for read in reads {
            guard try query(read.statement, read.inputs) == read.digest else { throw SQLError.conflict }
        }
    }
}
#endif
