import RaftCore
import RaftMembership
import RaftMemory
import Testing

@testable import RaftTesting

@Suite("Commits as records")
struct CommitRecordTests {
    /// Returns commits of every valid form, and the storage that accepted them.
    private func history(seed: UInt64) throws -> (commits: [[StorageBatch]], storage: MemoryStorage) {
        var random = SeededRandom(seed: seed)
        var model = StorageModel()
        let storage = MemoryStorage(keepsSnapshots: false)
        let commits = try (0..<60).map { _ in
            let batches = try StorageSamples.batches(model, snapshots: seed.isMultiple(of: 2), using: &random)
            model = model.applying(batches)
            try storage.commit(batches)
            return batches
        }
        return (commits, storage)
    }

    @Test("A commit is decoded as it was encoded (L7)", arguments: 1...4)
    func roundTrip(seed: UInt64) throws {
        for var batches in try history(seed: seed).commits {
            batches[0].repairs = StorageSamples.commands(3, 2, term: 5)
            let decoded = try batches.encoded().withUnsafeBytes { try [StorageBatch](decoding: $0) }
            #expect(decoded == batches, "seed \(seed)")
        }
        #expect(try [StorageBatch]().encoded().withUnsafeBytes { try [StorageBatch](decoding: $0) }.isEmpty)
    }

    @Test("Shortened and invalid bytes are corruption, and a commit of a newer release is reported as such (L13)")
    func unreadable() throws {
        let bytes = [
            StorageBatch(
                truncateAfter: 2, entries: StorageSamples.commands(3, 2),
                hardState: StorageSamples.hardState(4))
        ].encoded()
        for count in 2..<bytes.count {
            let error = #expect(throws: StorageError.self, "\(count) bytes") {
                try bytes[..<count].withUnsafeBytes { try [StorageBatch](decoding: $0) }
            }
            #expect(error?.code == .corrupt)
        }
        let newer = #expect(throws: StorageError.self) {
            try ([2] + bytes.dropFirst()).withUnsafeBytes { try [StorageBatch](decoding: $0) }
        }
        #expect(newer?.code == .tooNew)
    }

    @Test("The contents of a memory storage, committed to an empty one, give it the same state", arguments: 1...4)
    func content(seed: UInt64) throws {
        let storage = try history(seed: seed).storage
        let copy = MemoryStorage(keepsSnapshots: false)
        for batch in storage.content { try copy.commit([batch]) }
        let found = try copy.recover()
        #expect(try found == storage.recover(), "seed \(seed)")
        var next = found.terms.base.index.next
        while next <= found.terms.last.index {
            let entries = try copy.entries(in: next..<next.next, maxBytes: .max)
            #expect(try entries == storage.entries(in: next..<next.next, maxBytes: .max))
            next = next.next
        }
    }
}
