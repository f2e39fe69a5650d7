import Glibc
import RaftCore
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("A failed write is final, and its data is verified")
struct FailureTests {
    let place: TemporaryDirectory
    /// Makes commits or other calls fail while it is set.
    let fault = StorageFault()

    init() throws { place = try TemporaryDirectory() }

    private var options: LMDBOptions { TemporaryDirectory.options { $0.faults = { [fault] in fault($0) } } }

    /// Returns a storage with five entries whose next commit failed.
    private func failed() throws -> any LogStorage {
        let storage = try place.open(options)
        try storage.commit([StorageBatch(entries: commands(1, 5), hardState: hardState(1))])
        fault.set(.commit)
        #expect(storageError { try storage.commit([StorageBatch(entries: commands(6, 1))]) }?.code == .io)
        fault.set(nil)
        return storage
    }

    @Test("After a failed commit every call throws the same error, even if the disk works again (D2)")
    func final() throws {
        let storage = try failed()
        defer { storage.close() }
        let first = storageError { try storage.commit([StorageBatch(hardState: hardState(2))]) }
        #expect(first?.code == .io)
        #expect(storageError { _ = try storage.entries(in: 1..<2, maxBytes: 1) } == first)
        #expect(storageError { _ = try storage.recover() } == first)
        #expect(place.exists("DIRTY"))
        // The storage is still locked by this process.
        #expect(storageError { _ = try place.open() }?.code == .locked)
    }

    @Test("After a failed write the next start copies and verifies the data, and reports that (D2)")
    func repaired() throws {
        try failed().close()
        #expect(try LMDBInspection(directory: place.data).isDirty)
        let sink = MemorySink()
        let storage = try place.open(tracer: RaftTracer(sink: sink, level: .info))
        #expect(sink.events(of: .storageRepaired).count == 1)
        #expect(!place.exists("DIRTY"))
        #expect(!place.exists("raft.mdb.repair"))
        #expect(try storage.recover().terms.last.index == 5)
        #expect(try storage.recover().hardState == hardState(1))
        try storage.commit([StorageBatch(entries: commands(6, 1))])
        storage.close()
        #expect(try place.recovered().terms.last.index == 6)
    }

    @Test("A storage without a tracer of its own reports a failure to the node's tracer (D2)")
    func reported() throws {
        let sink = MemorySink()
        var context = TemporaryDirectory.context
        context.tracer = RaftTracer(sink: sink, level: .warning)
        let storage = try StorageProvider.lmdb(at: place.data, options: options).open(context)
        defer { storage.close() }
        fault.set(.commit)
        #expect(storageError { try storage.commit([StorageBatch(hardState: hardState(1))]) } != nil)
        #expect(sink.events(of: .storageFailed).count == 1)
    }

    @Test("If that copy fails, nothing is changed, and the next start tries again (D2)")
    func repairFails() throws {
        try failed().close()
        fault.set(.repair)
        #expect(storageError { _ = try place.open(options) }?.code == .io)
        #expect(place.exists("DIRTY"))
        // A leftover file would take disk space that the next start needs.
        #expect(!place.exists("raft.mdb.repair"))
        fault.set(nil)
        #expect(try place.recovered(options).terms.last.index == 5)
        #expect(!place.exists("DIRTY"))
    }

    /// Lets a commit fail, corrupts entry 3, and returns the error with which the storage then refuses to open.
    func errorOfStartWithCorruptionAfterFailure() throws -> StorageError? {
        try failed().close()
        var bytes = try place.bytes()
        try CorruptionTests.spoil(&bytes, entry: 3, commands(1, 5))
        try place.replace(with: bytes)
        return storageError { try place.open().close() }
    }

    @Test("After a failed write, data with a wrong checksum is not served (D2, D3)")
    func repairRejected() throws {
        let error = try errorOfStartWithCorruptionAfterFailure()
        #expect(error?.code == .corrupt)
        #expect(error?.message.contains("log entry 3") == true)
        #expect(place.exists("DIRTY"))
    }
}
