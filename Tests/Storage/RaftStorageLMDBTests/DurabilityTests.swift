import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB

/// Tests what the conformance suite does not ask of every storage.
@Suite("Commits of the LMDB storage")
struct DurabilityTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    @Test("Entries that do not fit the log are refused, and no part of the commit is kept (L7)")
    func misuse() throws {
        let storage = try place.open()
        try storage.commit([StorageBatch(entries: commands(1, 5, term: 2))])
        let before = try storage.recover()
        let wrong: [StorageBatch] = [
            StorageBatch(entries: commands(7, 1, term: 2)),
            StorageBatch(entries: commands(5, 1, term: 2)),
            StorageBatch(entries: commands(6, 1, term: 1)),
            StorageBatch(purgeThrough: LogID(term: 1, index: 3)),
        ]
        for batch in wrong {
            let error = storageError {
                try storage.commit([StorageBatch(hardState: hardState(8)), batch])
            }
            #expect(error?.code == .misuse)
        }
        #expect(try storage.recover() == before)
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 2, index: 3))])
        #expect(storageError { try storage.commit([StorageBatch(truncateAfter: 2)]) }?.code == .misuse)
        #expect(storageError { _ = try storage.entries(in: 4..<4, maxBytes: 100) }?.code == .misuse)
        storage.close()
        #expect(storageError { try storage.commit([StorageBatch()]) }?.code == .misuse)
    }

    @Test("A purge takes effect at once, and its entries are deleted in small steps, also after a restart (L7)")
    func purgedInSteps() throws {
        let options = TemporaryDirectory.options { $0.purgeStep = 10 }
        let storage = try place.open(options)
        try storage.commit([StorageBatch(entries: commands(1, 100))])
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: 90))])
        #expect(try storage.recover().terms.base.index == 90)
        #expect(storageError { _ = try storage.entries(in: 90..<91, maxBytes: 1) }?.code == .missing)
        try storage.commit([StorageBatch(truncateAfter: 90)])
        storage.close()
        #expect(try LMDBInspection(directory: place.data).log?.purgedCount == 70)
        #expect(try place.recovered(options).terms == TermRuns(base: LogID(term: 1, index: 90)))
        #expect(try LMDBInspection(directory: place.data).log?.purgedCount == 0)
    }
}
