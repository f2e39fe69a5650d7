import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Rebuilding LMDB's table of entries at a purge")
struct TableRebuildTests {
    let place: TemporaryDirectory
    /// A purge rebuilds the table from 160 entries on, if at most 16 KiB stay.
    let options = TemporaryDirectory.options { $0.purgeStep = 10 }

    init() throws { place = try TemporaryDirectory() }

    private func purge(through index: LogIndex) -> StorageBatch {
        StorageBatch(purgeThrough: LogID(term: 1, index: index))
    }

    private func store(_ entries: EntryBatch) throws {
        let storage = try place.open(options)
        try storage.commit([StorageBatch(entries: entries, hardState: hardState(1))])
        storage.close()
    }

    /// Commits the batches in one transaction, and returns the log on disk.
    private func commit(_ batches: StorageBatch...) throws -> LMDBLogInspection {
        let storage = try place.open(options)
        try storage.commit(batches)
        storage.close()
        return try #require(try LMDBInspection(directory: place.data).log)
    }

    @Test("A large purge removes all its entries at once, and keeps the others (L7)", arguments: [900, 999, 1000])
    func rebuilds(base: Int) throws {
        try store(commands(1, 1000))
        let log = try commit(purge(through: .zero + base), StorageBatch(entries: commands(1001, 10)))
        #expect(log.purgedCount == 0)
        #expect(log.corruption == [])
        let storage = try place.open(options)
        defer { storage.close() }
        let first = LogIndex.zero + base + 1
        #expect(try storage.entries(in: first..<1011, maxBytes: .max) == commands(first, 1010 - base))
    }

    @Test("A purge beyond the last entry leaves an empty table, which takes the next entries (L7)")
    func beyondTheLog() throws {
        try store(commands(1, 100))
        let log = try commit(purge(through: 5000), StorageBatch(entries: commands(5001, 3)))
        #expect(log.purgedCount == 0)
        #expect(log.entryCount == 3)
        #expect(log.corruption == [])
    }

    @Test(
        "Entries are deleted in steps if too many or too large ones stay",
        arguments: [(count: 400, size: 40, base: 250), (count: 300, size: 2000, base: 290)])
    func deletesInSteps(count: Int, size: Int, base: Int) throws {
        try store(commands(1, count, size: size))
        let log = try commit(purge(through: .zero + base))
        #expect(log.purgedCount == base - options.purgeStep)
        #expect(log.entryCount == count - base)
    }

    @Test("A corrupt entry that stays prevents the rebuild, and is still reported with its index (D3)")
    func corruptEntry() throws {
        let entries = commands(1, 200, size: 8)
        try store(entries)
        var bytes = try place.bytes()
        try CorruptionTests.spoil(&bytes, entry: 195, entries)
        try place.replace(with: bytes)
        let log = try commit(purge(through: 190))
        #expect(log.purgedCount == 180)
        #expect(log.corruption.map(\.index) == [195])
        #expect(log.entryCount == 9)
    }
}
