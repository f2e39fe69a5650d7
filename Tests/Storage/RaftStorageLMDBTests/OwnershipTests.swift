import Glibc
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("An LMDB environment belongs to one process at a time")
struct OwnershipTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    @Test("The error of a second process names the first one, which continues")
    func locked() throws {
        let storage = try place.open()
        for attempt in [{ _ = try place.open() }, { _ = try LMDBInspection(directory: place.data) }] {
            let error = storageError(attempt)
            #expect(error?.code == .locked)
            #expect(error?.message.contains("in use by process \(getpid())") == true)
        }
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        storage.close()
        #expect(try place.recovered().terms.last.index == 1)
    }

    @Test("Files of an interrupted start are removed")
    func leftovers() throws {
        let directory = DataDirectory(place.data)
        try place.open().close()
        unlink(directory.environment)
        for name in [directory.fresh, directory.repair, directory.dirtyFlag] {
            _ = try StorageFile(opening: name, O_RDWR | O_CREAT)
        }
        try place.open().close()
        #expect(!place.exists("raft.mdb.new") && !place.exists("raft.mdb.repair") && !place.exists("DIRTY"))
    }

    @Test(
        "A link or a pipe instead of one of its files is refused, and nothing is written to it",
        arguments: ["LOCK", "raft.mdb", "DIRTY"], [false, true])
    func trap(name: String, isPipe: Bool) throws {
        try place.open().close()
        let victim = place.path + "/victim"
        _ = try StorageFile(opening: victim, O_RDWR | O_CREAT)
        let trap = place.data + "/" + name
        unlink(trap)
        #expect((isPipe ? mkfifo(trap, 0o600) : symlink(victim, trap)) == 0)
        let error = storageError {
            if name == "DIRTY" { try DataDirectory(place.data).markDirty() } else { _ = try place.open() }
        }
        #expect(error?.code == .io && error?.message == "\(trap) is not a regular file: move it away")
        #expect(try StorageFile(opening: victim, O_RDONLY).size() == 0)
    }

    @Test("A path that cannot be a directory causes a one-line error")
    func notADirectory() throws {
        _ = try StorageFile(opening: place.path + "/node", O_RDWR | O_CREAT)
        defer { unlink(place.path + "/node") }
        #expect(storageError { _ = try place.open() }?.code == .io)
        #expect(storageError { _ = try LMDBInspection(directory: place.data) }?.code == .io)
    }
}
