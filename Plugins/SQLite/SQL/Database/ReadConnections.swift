#if SQLite
import GRDBSQLite
import RaftCore
import Synchronization

/// The read-only connections of a database. Any thread may use this object.
///
/// A read never waits for another one: a connection is opened if none is idle. The node runs at most 16 reads at
/// once.
final class ReadConnections<Connection: DatabaseConnection>: Sendable {
    typealias Loan = (connection: Connection, file: FileIntegrity)

    private struct State {
        /// The current file of the database; nil while it is closed.
        var file: FileIntegrity?
        var idle: [Connection] = []
        var busy: [ObjectIdentifier: Connection] = [:]
        /// The busy connections that were interrupted to shorten the write-ahead log.
        var interrupted: Set<ObjectIdentifier> = []

        func openFile() throws -> FileIntegrity {
            guard let file else { throw StorageError.closed }
            return file
        }
    }

    private let connect: ReplicatedDatabase<Connection>.Connect
    private let state = Mutex(State())
    /// The lock for which threads contend, which is the C library's mutex. On Linux, `Mutex` spins and then hands the
    /// lock to a sleeping thread, which makes readers form a convoy. It is unsafe only in name: the pointer never
    /// changes, SQLite's mutex is made for use by any thread, and only `deinit` frees it.
    nonisolated(unsafe) private let outerLock = sqlite3_mutex_alloc(SQLITE_MUTEX_FAST)

    init(connect: @escaping ReplicatedDatabase<Connection>.Connect) { self.connect = connect }

    deinit { sqlite3_mutex_free(outerLock) }

    private func withState<Value: Sendable>(_ body: (inout State) throws -> Value) rethrows -> Value {
        sqlite3_mutex_enter(outerLock)
        defer { sqlite3_mutex_leave(outerLock) }
        return try state.withLock { try body(&$0) }
    }

    func read<Value>(_ body: (Connection.Reader) throws -> Value) throws -> Value {
        let loan = try borrow()
        let result = Result { try loan.file.recordingCorruption { try loan.connection.read(body) } }
        let wasInterrupted = checkIn(loan)
        if wasInterrupted, case .failure = result {
            throw StorageError(
                .locked,
                "the read was interrupted, because the write-ahead log has reached its limit: read less at once")
        }
        return try result.get()
    }

    /// Returns the current file of the database, or throws if it is not open.
    func openFile() throws -> FileIntegrity { try withState { try $0.openFile() } }

    /// Returns a connection for the caller's use until ``checkIn(_:)``.
    func borrow() throws -> Loan {
        try withState { state in
            let file = try state.openFile()
            let connection = try state.idle.popLast() ?? file.recordingCorruption { try open(file) }
            state.busy[ObjectIdentifier(connection)] = connection
            return (connection, file)
        }
    }

    /// Takes back a connection, and returns whether it was interrupted to shorten the write-ahead log.
    @discardableResult
    func checkIn(_ loan: Loan) -> Bool {
        let (connection, file) = loan
        let (isKept, wasInterrupted) = withState { state in
            state.busy[ObjectIdentifier(connection)] = nil
            let isKept =
                file === state.file && state.idle.count < 16
                && sqlite3_get_autocommit(connection.handle) != 0
            if isKept { state.idle.append(connection) }
            return (isKept, state.interrupted.remove(ObjectIdentifier(connection)) != nil)
        }
        if !isKept { connection.close() }
        return wasInterrupted
    }

    /// Opens a connection, and all its files: later their names may belong to an installed snapshot.
    private func open(_ file: FileIntegrity) throws -> Connection {
        try file.checkFiles()
        return try withStorageErrors(at: file.path) {
            let connection = try connect(file.uri(), true)
            sqlite3_busy_timeout(connection.handle, 1000)
            do {
                try RawConnection(borrowing: connection.handle).setPragmas()
                try connection.read { _ in }
            } catch {
                connection.close()
                throw error
            }
            return connection
        }
    }

    /// Makes the statements fail that run now.
    func interrupt() {
        withState { state in
            for connection in state.busy.values { sqlite3_interrupt(connection.handle) }
            state.interrupted.formUnion(state.busy.keys)
        }
    }

    /// Runs `change`, which returns the file of the database, while no read can begin. Running reads finish on the
    /// old files. If it throws, later reads throw too.
    func replaceFiles(_ change: () throws -> FileIntegrity) rethrows {
        try withState { state in
            Self.retire(&state)
            state.file = try change()
        }
    }

    func close() {
        withState { state in
            Self.retire(&state)
            for connection in state.busy.values { sqlite3_interrupt(connection.handle) }
        }
    }

    private static func retire(_ state: inout State) {
        for connection in state.idle { connection.close() }
        state.file = nil
        state.idle = []
    }
}

extension StorageError {
    static var closed: Self { StorageError(.io, "the database is not open") }
}
#endif
