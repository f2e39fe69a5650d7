import Glibc
import RaftCore
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("The files of a running storage")
struct PlaceTests {
    @Test("The storage detects that its files were removed or replaced (D1)")
    func check() throws {
        let directory = try TemporaryDirectory()
        let storage = try directory.open()
        let place = try #require(storage.place)
        #expect(place.path == directory.data)
        try place.check()

        let bytes = try directory.bytes()
        unlink(directory.environment)
        let removed = storageError { try place.check() }
        #expect(removed?.message.contains("\(directory.data) was removed or replaced") == true)
        try directory.replace(with: bytes)
        #expect(storageError { try place.check() }?.code == .io)
        storage.close()
        // The directory is not in use any more.
        try place.check()
    }
}
