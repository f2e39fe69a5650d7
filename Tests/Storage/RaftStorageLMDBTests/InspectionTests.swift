import RaftCore
import RaftMembership
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("An inspection reads everything and changes nothing")
struct InspectionTests {
    let place: TemporaryDirectory

    init() throws { place = try TemporaryDirectory() }

    @Test("It shows the owner, the bounds of the log, and the hard state")
    func whole() throws {
        let storage = try place.open(TemporaryDirectory.options { $0.purgeStep = 4 })
        try storage.commit([StorageBatch(entries: commands(1, 30), hardState: hardState(5))])
        try storage.commit([StorageBatch(entries: commands(31, 5, term: 3))])
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: 10))])
        storage.close()
        let before = try place.bytes()
        let inspection = try LMDBInspection(directory: place.data)
        #expect(try place.bytes() == before)
        #expect(inspection.isIntact && !inspection.isDirty)
        #expect(inspection.node == 1)
        #expect(inspection.clusterName == "test")
        #expect(inspection.usedBytes <= inspection.fileBytes)
        let log = try #require(inspection.log)
        #expect(log.hardState == hardState(5))
        #expect(log.base == LogID(term: 1, index: 10))
        #expect(log.last == LogID(term: 3, index: 35))
        #expect(log.entryCount == 25)
        #expect(log.entryBytes == 25 * 72)
        #expect(log.purgedCount == 6)
        #expect(log.terms == [TermRun(firstIndex: 11, term: 1), TermRun(firstIndex: 31, term: 3)])
    }

    @Test("Uncertain entries are shown as corrupt, because a recovery would lose them (D3, Q1)")
    func doubt() throws {
        let storage = try place.open()
        var hard = hardState(5)
        hard.provenThrough = 7
        try storage.commit([StorageBatch(entries: commands(1, 10), hardState: hard)])
        storage.close()
        let log = try #require(try LMDBInspection(directory: place.data).log)
        #expect(log.corruption.map(\.index) == [8] && log.entryCount == 10)
        let again = try place.open()
        let found = try again.recover()
        again.close()
        #expect(found.terms.last.index == 7 && found.corruption?.firstIndex == 8)
    }
}
