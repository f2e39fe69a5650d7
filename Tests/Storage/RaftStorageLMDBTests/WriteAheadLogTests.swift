import Glibc
import RaftCore
import RaftMembership
import RaftProof
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftStorageLMDB
@testable import RaftTesting

@Suite("The write-ahead log in front of LMDB")
struct WriteAheadLogTests {
    let place: TemporaryDirectory
    private static let scratch = ["LOCK"]

    init() throws { place = try TemporaryDirectory() }

    /// Returns options for a write-ahead log of 16 blocks.
    /// - Parameter step: The number of commits after which they are copied to LMDB. When nil, a thread copies.
    private static func options(copyStep step: UInt64? = 1000) -> LMDBOptions {
        TemporaryDirectory.options {
            $0.writeAheadLogBytes = 1 << 16
            $0.copyStep = step
        }
    }

    /// Commits one entry after the other, and returns the files as a killed process leaves them.
    private func killed(afterCommits count: Int, of term: Term = 1) throws -> DirectoryImage {
        let place = try TemporaryDirectory()
        let storage = try place.open(Self.options())
        defer { storage.close() }
        for index in 1...count {
            try storage.commit([
                StorageBatch(entries: commands(LogIndex(UInt64(index)), 1, term: term), hardState: hardState(term))
            ])
        }
        return try DirectoryImage(of: place.data, skipping: Self.scratch)
    }

    /// Returns what the next process finds in `image`.
    private func found(in image: DirectoryImage) throws -> RecoveredLog {
        let other = try TemporaryDirectory()
        mkdir(other.path + "/node", 0o700)
        try image.write(to: other.data)
        return try other.recovered(Self.options())
    }

    /// Changes a byte in the record at a block of the write-ahead log.
    private func spoil(_ image: inout DirectoryImage, block: Int) throws {
        image.files["raft.journal"]?[block * WriteAheadLog.blockSize + 40] ^= 1
    }

    // MARK: Crashes

    @Test(
        "A start finds all commits of the write-ahead log, and a clean shutdown leaves them in LMDB (D10, D11)"
    )
    func replayed() throws {
        var image = try killed(afterCommits: 9, of: 4)
        let log = try found(in: image)
        #expect(log.terms.last == LogID(term: 4, index: 9) && log.hardState == hardState(4))
        image.files["raft.journal"] = nil
        #expect(storageError { _ = try found(in: image) }?.code == .corrupt)

        let storage = try place.open(Self.options())
        try storage.commit([StorageBatch(entries: commands(1, 9))])
        storage.close()
        unlink(place.data + "/raft.journal")
        #expect(try place.recovered().terms.last.index == 9)
    }

    /// Returns the last entry that a start finds after more commits than the write-ahead log has blocks.
    private func lastAfterWrapping() throws -> LogIndex {
        try found(in: killed(afterCommits: 40)).terms.last.index
    }

    @Test("Blocks are used again only when their records are in LMDB (D9)")
    func wrapping() throws {
        #expect(try lastAfterWrapping() == 40)
    }

    @Test("The write-ahead log ends before a torn record, but a missing one before others is reported (D11)")
    func torn() throws {
        var image = try killed(afterCommits: 5)
        try spoil(&image, block: 5)
        #expect(try found(in: image).terms.last.index == 4)
        try spoil(&image, block: 3)
        let error = storageError { _ = try found(in: image) }
        #expect(error?.code == .corrupt && error?.message.contains("record 3 is missing") == true)
    }

    @Test("The write-ahead log of another environment is not taken (D8)")
    func foreign() throws {
        var image = try killed(afterCommits: 3, of: 2)
        let other = try TemporaryDirectory()
        let storage = try other.open(Self.options())
        try storage.commit([StorageBatch(entries: commands(1, 1), hardState: hardState(1))])
        image.files["raft.mdb"] = try DirectoryImage(of: other.data, skipping: Self.scratch).files["raft.mdb"]
        storage.close()
        #expect(storageError { _ = try found(in: image) }?.code == .corrupt)
    }

    @Test("A write-ahead log that was cut is reported (D11)")
    func cut() throws {
        var image = try killed(afterCommits: 9)
        image.files["raft.journal"]?.removeSubrange((5 * WriteAheadLog.blockSize)...)
        #expect(storageError { _ = try found(in: image) }?.code == .corrupt)
    }

    @Test("After an older copy of LMDB's file was put back, former records do not mix with new ones (D8)")
    func olderCopy() throws {
        try place.open(Self.options()).close()
        let older = try DirectoryImage(of: place.data, skipping: Self.scratch).files["raft.mdb"]
        var storage = try place.open(Self.options())
        for index: LogIndex in [1, 2, 3] {
            try storage.commit([StorageBatch(entries: commands(index, 1))])
        }
        storage.close()
        try place.replace(with: try #require(older))
        storage = try place.open(Self.options())
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        #expect(try found(in: DirectoryImage(of: place.data, skipping: Self.scratch)).terms.last.index == 1)
    }

    #if TestBuild
    @Test(
        "These tests detect each rule that is broken on purpose (D8, D9, D11)", .enabled(if: Mutation.hasSwitches))
    func switches() async throws {
        let last = try? await Mutation.reuseUncopied.during { try lastAfterWrapping() }
        #expect(last != 40)

        var image = try killed(afterCommits: 9)
        try spoil(&image, block: 3)
        #expect(try await Mutation.ignoreLostRecord.during { try found(in: image) }.terms.last.index == 2)

        let other = try TemporaryDirectory()
        try other.open(Self.options()).close()
        var mixed = try DirectoryImage(of: other.data, skipping: Self.scratch)
        mixed.files["raft.journal"] = try killed(afterCommits: 9).files["raft.journal"]
        // A clean shutdown would make the write-ahead log irrelevant.
        let storage = try other.open(Self.options())
        mixed.files["raft.mdb"] = try DirectoryImage(of: other.data, skipping: Self.scratch).files["raft.mdb"]
        storage.close()
        #expect(throws: StorageError.self) { try found(in: mixed) }
        #expect(try await Mutation.takeForeignWriteAheadLog.during { try found(in: mixed) }.terms.last.index == 9)
    }
    #endif

    // MARK: What waits

    @Test("Entries are read from where they are, also after a truncation that only the write-ahead log has (D13)")
    func reading() throws {
        let storage = try place.open(Self.options(copyStep: 2))
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 10))])
        try storage.commit([StorageBatch(entries: commands(11, 10))])
        try storage.commit([StorageBatch(truncateAfter: 7, entries: commands(8, 6, term: 3))])
        #expect(try storage.entries(in: 5..<100, maxBytes: .max) == commands(5, 3))
        #expect(try storage.entries(in: 8..<100, maxBytes: .max) == commands(8, 6, term: 3))
        #expect(try storage.entries(in: 9..<11, maxBytes: .max) == commands(9, 2, term: 3))
        #expect(try storage.entries(in: 9..<14, maxBytes: 1) == commands(9, 1, term: 3))
        #expect(storageError { _ = try storage.entries(in: 14..<15, maxBytes: 1) }?.code == .missing)
        #expect(try storage.recover().terms.last == LogID(term: 3, index: 13))
    }

    @Test(
        "A commit that is too large for the write-ahead log goes to LMDB, but the next one does not (D7)"
    )
    func large() throws {
        let storage = try place.open(Self.options())
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        try storage.commit([StorageBatch(entries: commands(2, 3, size: 30_000))])
        try storage.commit([StorageBatch(entries: commands(5, 1), hardState: hardState(2))])
        let log = try found(in: DirectoryImage(of: place.data, skipping: Self.scratch))
        #expect(log.terms.last.index == 5 && log.hardState == hardState(2))
    }

    @Test("The map grows while a thread copies (D9)")
    func growing() throws {
        var options = Self.options(copyStep: nil)
        options.initialMapSize = 1 << 17
        options.writeAheadLogBytes = 1 << 20
        let storage = try place.open(options)
        defer { storage.close() }
        for round in 0..<400 {
            let entries = commands(LogIndex(UInt64(round * 4 + 1)), 4, size: 15_000)
            try storage.commit([StorageBatch(entries: entries)])
        }
        #expect(try storage.recover().terms.last.index == 1600)
    }

    @Test("After a second without commits, everything is in LMDB (D11)")
    func copiedWhenQuiet() async throws {
        let storage = try place.open(Self.options(copyStep: nil))
        try storage.commit([StorageBatch(entries: commands(1, 3))])
        await withCheckedContinuation { copied in storage.whenCopied { copied.resume() } }
        var image = try DirectoryImage(of: place.data, skipping: Self.scratch)
        storage.close()
        image.files["raft.journal"]?.replaceSubrange(
            WriteAheadLog.blockSize..<2 * WriteAheadLog.blockSize,
            with: repeatElement(0, count: WriteAheadLog.blockSize))
        #expect(try found(in: image).terms.last.index == 3)
    }

    @Test("Pulses reach LMDB too, and its file stays bounded while they are purged (H5, D11)")
    func pulses() async throws {
        let storage = try place.open(Self.options(copyStep: nil))
        defer { storage.close() }
        var sizes: [Int] = []
        var last = LogIndex.zero
        for _ in 0..<2 {
            for _ in 0..<10 {
                try storage.commit([StorageBatch(purgeThrough: last == .zero ? nil : LogID(term: 1, index: last))])
                for _ in 0..<10 {
                    var builder = EntryBatchBuilder(firstIndex: last.next)
                    for _ in 0..<500 {
                        builder.append(.pulse, term: 1, payload: [])
                    }
                    last = last + builder.count
                    try storage.commit([StorageBatch(entries: builder.finish())])
                }
            }
            await withCheckedContinuation { copied in storage.whenCopied { copied.resume() } }
            var file = stat()
            try #require(stat(place.data + "/raft.mdb", &file) == 0)
            sizes.append(Int(file.st_size))
        }
        // Each half has appended more than 2 MiB.
        #expect(sizes[1] - sizes[0] < 1 << 20)
    }

    @Test("An inspection shows what only the write-ahead log has (D10)")
    func inspected() throws {
        let storage = try place.open(Self.options(copyStep: 2))
        try storage.commit([StorageBatch(entries: commands(1, 10), hardState: hardState(1))])
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: 2))])
        try storage.commit([StorageBatch(truncateAfter: 6, entries: commands(7, 2, term: 3), hardState: hardState(3))])
        let image = try DirectoryImage(of: place.data, skipping: Self.scratch)
        storage.close()
        let other = try TemporaryDirectory()
        mkdir(other.path + "/node", 0o700)
        try image.write(to: other.data)
        let inspection = try LMDBInspection(directory: other.data)
        let log = try #require(inspection.log)
        #expect(inspection.isIntact && log.hardState == hardState(3))
        #expect(log.base.index == 2 && log.last == LogID(term: 3, index: 8) && log.entryCount == 6)
    }

    // MARK: Corruption

    /// Writes `image` to the data directory.
    private func install(_ image: DirectoryImage) throws {
        mkdir(place.path + "/node", 0o700)
        try image.write(to: place.data)
    }

    @Test(
        "A discarded last record gets a notice, whichever byte is wrong, also after the file was used again (D11)",
        arguments: [5, 40], [nil, 0, 8, 17, 40] as [Int?])
    func discarded(commits: Int, wrongByte: Int?) throws {
        var image = try killed(afterCommits: commits)
        let block = (commits - 1) % 15 + 1
        if let wrongByte { image.files["raft.journal"]?[block * WriteAheadLog.blockSize + wrongByte] ^= 0x28 }
        try install(image)
        let inspection = try LMDBInspection(directory: place.data)
        let sink = MemorySink()
        try place.open(Self.options(), tracer: RaftTracer(sink: sink, level: .notice)).close()
        let expected = wrongByte == nil ? 0 : 1
        #expect(sink.events(of: .storageDiscarded).count == expected)
        #expect(inspection.isIntact && inspection.notices.count == expected)
    }

    @Test("An inspection names a gap, and shows the records before it (D11)")
    func inspectedGap() throws {
        var image = try killed(afterCommits: 5)
        try spoil(&image, block: 3)
        try install(image)
        let inspection = try LMDBInspection(directory: place.data)
        #expect(inspection.corruption.count == 1 && inspection.log?.last.index == 2)
    }
}
