#if SQLite
import RaftCore
import TestHelpers

@testable import RaftSQLite
@testable import RaftTesting

/// A state machine on a copy of the files of a database `db`, as a crash or a faulty disk has left them.
final class DatabaseCopy {
    let machine: SQLiteMachine
    let folder: String
    private let directory: TemporaryDirectory

    init(of image: DirectoryImage) throws {
        directory = try TemporaryDirectory()
        folder = directory.path + "/copy"
        try image.write(to: folder)
        machine = SQLiteMachine(at: folder + "/db")
    }

    deinit { machine.close() }

    func rows(_ query: SQLStatement) throws -> [[SQLValue]] { try machine.answer([query]).flatMap(\.rows) }
}

extension DirectoryImage {
    /// The files that a kill would leave now.
    init(ofDatabaseIn folder: String) throws { try self.init(of: folder, skipping: ["*-shm"]) }
}

extension CrashStates {
    /// Visits each set of files that a kill or a power failure can leave, once.
    func visitEachImage(_ visit: (State) throws -> Void) throws {
        var seen: Set<Int> = []
        var random = SeededRandom(seed: 1)
        func visitNew(_ state: State) throws {
            var state = state
            state.image = state.image.without(["*-shm"])
            // A start deletes these files unread.
            if seen.insert(state.image.without(["*-copy", "*-recv"]).hashValue).inserted { try visit(state) }
        }
        try killed(visitNew)
        try powerLost(most: 3, using: &random, visitNew)
    }
}

extension SQLiteMachine {
    func snapshotBytes() throws -> [UInt8] { try bytes { try snapshot()?.write(to: $0) } }
    func digestBytes() throws -> [UInt8] { try bytes { try snapshot()?.writeForDigest(to: $0) } }
    var hasChecksums: Bool { get throws { try database.readers.openFile().hasChecksums } }
}
#endif
