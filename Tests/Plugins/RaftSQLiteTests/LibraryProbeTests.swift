#if SQLite
import GRDBSQLite
import Testing

@testable import RaftSQLite

@Suite("The probes that tell builds of SQLite apart")
struct LibraryProbeTests {
    #if arch(x86_64) && os(Linux)
    /// The fingerprints that clusters have recorded for Debian 12's package, and for the version of installed programs.
    private static let recorded: [Int32: UInt64] = [
        3_040_001: 0xbf70_c2ee_c941_d484, 3_053_004: 0x6168_f14c_965f_e9ae,
    ]

    @Test("The fingerprint of a build never changes (C17)", .enabled(if: recorded[sqlite3_libversion_number()] != nil))
    func isStable() throws {
        #expect(SQLiteMachine(at: "unused").libraryFingerprint == Self.recorded[sqlite3_libversion_number()])
    }
    #endif

    @Test("Another result of one function changes the fingerprint (C17)", arguments: ["strftime", "round", "like"])
    func differs(function: String) throws {
        let connection = try RawConnection(":memory:", isReadOnly: false)
        sqlite3_create_function(
            connection.handle, function, 2, SQLITE_UTF8, nil, { call, _, _ in sqlite3_result_int(call, 0) }, nil, nil)
        #expect(try LibraryProbes.fingerprint(on: connection) != #require(LibraryProbes.fingerprint))
    }
}
#endif
