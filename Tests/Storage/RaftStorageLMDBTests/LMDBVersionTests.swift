import Foundation
import RaftCore
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Another version of LMDB is named, and never taken for corruption")
struct LMDBVersionTests {
    @Test("Each release of 0.9 is accepted", arguments: [24, 36, 70] as [Int32])
    func supported(patch: Int32) {
        #expect(throws: Never.self) { try LMDBVersion(major: 0, minor: 9, patch: patch).check() }
    }

    @Test(
        "A library with other pages is rejected with both versions and the remedy",
        arguments: [(1, 0, 2), (1, 9, 0), (0, 9, 90)] as [(Int32, Int32, Int32)])
    func unsupported(major: Int32, minor: Int32, patch: Int32) throws {
        let version = LMDBVersion(major: major, minor: minor, patch: patch)
        let error = try #require(throws: StorageError.self) { try version.check() }
        #expect(error.code == .misuse)
        for words in ["loaded LMDB \(major).\(minor).\(patch)", "LMDB 0.9,", "install 0.9", "storage sqlite"] {
            #expect(error.message.contains(words))
        }
    }

    @Test("A file of LMDB 1.0 is too new for a start and for an inspection, and stays unchanged (L13)")
    func laterFile() throws {
        let place = try TemporaryDirectory()
        try place.open(TemporaryDirectory.options { _ in }).close()
        // The page number, a transaction, padding, the flag of a meta page, two bounds, the magic and data version 3.
        let start: [UInt8] = Array(repeating: 0, count: 18) + [8, 0, 0, 0, 0, 0, 0xDE, 0xC0, 0xEF, 0xBE, 3]
        let file = URL(filePath: place.data + "/raft.mdb")
        let content = Data(start) + Data(count: 8192 - start.count)
        try content.write(to: file)

        let ofStart = #expect(throws: StorageError.self) { try place.open(TemporaryDirectory.options { _ in }) }
        #expect(ofStart?.code == .tooNew)
        #expect(ofStart?.message.contains("has the format of LMDB 1.0") == true)
        let ofInspection = #expect(throws: StorageError.self) { try LMDBInspection(directory: place.data) }
        #expect(ofInspection?.code == .tooNew)
        #expect(try Data(contentsOf: file) == content)
    }
}
