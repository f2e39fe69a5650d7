import RaftCore
import RaftMembership
import Testing

@testable import RaftSimulation

@Suite("Disks of the simulator")
struct DiskImageTests {
    private func entries(_ terms: [Term], from first: LogIndex) -> EntryBatch {
        var builder = EntryBatchBuilder(firstIndex: first)
        for term in terms { builder.append(.command, term: term, payload: [1, 2, 3]) }
        return builder.finish()
    }

    private func corrupt(_ terms: [Term], at indices: LogIndex...) throws -> DiskImage {
        var image = DiskImage()
        let hard = HardState(member: Member(id: 1, incarnation: Incarnation(1)), term: 9)
        try image.write(StorageBatch(entries: entries(terms, from: 1), hardState: hard))
        for index in indices { image.rot(at: index) }
        return image
    }

    @Test("Repairs of several entries may have another term than the corrupt ones had (D3)")
    func otherTerms() throws {
        // A repaired entry must not be compared with the later ones that the same write replaces.
        var image = try corrupt([1, 2, 2, 2], at: 2, 3, 4)
        try image.write(StorageBatch(repairs: entries([3, 3, 3], from: 2)))
        #expect(image.firstCorruption == nil && (1...4).map { image.term(at: LogIndex($0)) } == [1, 3, 3, 3])
    }

    @Test("Entries that cannot follow a repaired one count as corrupt until they are truncated (D3, L7)")
    func impossible() throws {
        var image = try corrupt([1, 2, 2, 2], at: 2)
        try image.write(StorageBatch(repairs: entries([3], from: 2)))
        #expect(image.firstCorruption == 3)
        #expect(try image.recover().terms.last == LogID(term: 3, index: 2))
        try image.write(StorageBatch(truncateAfter: 2))
        #expect(image.firstCorruption == nil && image.last == LogID(term: 3, index: 2))
    }

    @Test("Truncating below the base is refused (L7)")
    func belowBase() throws {
        var image = try corrupt([1, 2, 2, 2])
        try image.write(StorageBatch(purgeThrough: LogID(term: 2, index: 3)))
        #expect(throws: StorageError.self) { try image.write(StorageBatch(truncateAfter: 2)) }
        #expect(image.last == LogID(term: 2, index: 4))
    }

    @Test("Entries after an uncertain one count as corrupt (D3)")
    func doubt() throws {
        var image = try corrupt([1, 2, 4], at: 2)
        let hard = HardState(member: Member(id: 1, incarnation: Incarnation(1)), term: 9, provenThrough: 2)
        try image.write(StorageBatch(repairs: entries([1], from: 2), hardState: hard))
        #expect(image.firstCorruption == 3)
        #expect(try image.recover().corruption?.firstIndex == 3)
    }
}
