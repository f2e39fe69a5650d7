#if SQLite
import RaftCore
import RaftGRDB
import RaftTesting
import Testing

@Suite("Random values in migrations")
struct RandomMigrationTests {
    /// Returns what the migration to version 3 draws, if its entry has one key and the next entry another.
    private func color(keyedBy seed: UInt64, commitsBetween: Bool) throws -> [String] {
        let open = try OpenStore()
        try open.commit("INSERT INTO item (name) VALUES ('a')")
        var random = SeededRandom(seed: seed)
        open.store.advance(to: EntryPosition(index: 2, version: 3, randomKey: RandomKey(using: &random)))
        if commitsBetween { try open.store.commit([]) }
        open.store.advance(to: EntryPosition(index: 3, version: 3, randomKey: RandomKey(using: &random)))
        try open.store.commit([])
        return try open.store.answer("SELECT color FROM item")
    }

    @Test("A migration draws from the key of the entry that raises the version, wherever batches end (C23)")
    func key() throws {
        let drawn = try color(keyedBy: 1, commitsBetween: true)
        #expect(try color(keyedBy: 1, commitsBetween: false) == drawn)
        #expect(try color(keyedBy: 2, commitsBetween: true) != drawn)
    }
}
#endif
