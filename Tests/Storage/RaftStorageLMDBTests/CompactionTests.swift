import Glibc
import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftMembership
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Disk space that is given back")
struct CompactionTests {
    let place: TemporaryDirectory
    let fault = StorageFault()

    init() throws {
        place = try TemporaryDirectory()
        // Makes the directory.
        try place.open().close()
    }

    private func open(_ tracer: RaftTracer = .silent) throws -> LMDBStorage {
        try LMDBStorage(
            in: DataDirectory(place.data), context: TemporaryDirectory.context, tracer: tracer,
            options: TemporaryDirectory.options { $0.faults = { [fault] in fault($0) } })
    }

    private var fileSize: Int {
        var status = stat()
        return stat(place.environment, &status) == 0 ? Int(status.st_size) : -1
    }

    /// Commits 3,000 entries of 1,000 bytes.
    private func fill(_ storage: LMDBStorage, from first: LogIndex = 1) throws {
        for step in 0..<30 {
            try storage.commit([StorageBatch(entries: commands(first + 100 * step, 100, size: 1000))])
        }
    }

    private func purge(_ storage: LMDBStorage, through index: LogIndex) throws {
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: index))])
    }

    @Test("A large file that is mostly free is compacted, and the log continues in the new one (D14)")
    func shrinks() throws {
        let storage = try open()
        try storage.commit([StorageBatch(hardState: hardState(3))])
        try fill(storage)
        try purge(storage, through: 2990)
        #expect(fileSize > 3_000_000)
        try storage.compactIfUseful()
        #expect(fileSize < 1_000_000)
        #expect(try storage.entries(in: 2991..<3001, maxBytes: .max) == commands(2991, 10, size: 1000))
        try #require(storage.place).check()
        try storage.commit([StorageBatch(entries: commands(3001, 10))])
        #expect(try storage.recover().terms.last.index == 3010)
        storage.close()
        #expect(!place.exists("DIRTY") && !place.exists("raft.mdb.new"))
        let found = try place.recovered()
        #expect(found.terms.base.index == 2990 && found.terms.last.index == 3010 && found.hardState == hardState(3))
        #expect(try LMDBInspection(directory: place.data).isIntact)
    }

    @Test("A file is not compacted if it is small or in use, nor again soon (D14)")
    func rarely() throws {
        let storage = try open()
        defer { storage.close() }
        let small = fileSize
        try storage.compactIfUseful()
        #expect(fileSize == small)
        try fill(storage)
        let full = fileSize
        try storage.compactIfUseful()
        #expect(fileSize == full)
        try purge(storage, through: 3000)
        try storage.compactIfUseful()
        #expect(fileSize < full)
        try fill(storage, from: 3001)
        try purge(storage, through: 6000)
        let again = fileSize
        try storage.compactIfUseful()
        #expect(fileSize == again)
        try storage.compactIfUseful(at: ContinuousClock.now + .seconds(3600))
        #expect(fileSize < again)
    }

    @Test("All purged entries are removed, so that a full disk has space again (D4, D14)")
    func purged() throws {
        let storage = try open()
        defer { storage.close() }
        try fill(storage)
        try purge(storage, through: 2990)
        #expect(try storage.usable().log.hasGarbage == true)
        try storage.compactIfUseful()
        #expect(try storage.usable().log.hasGarbage == false)
    }

    @Test("Without space for a new file, the old one stays in use (D4, D14)")
    func fullDisk() throws {
        let sink = MemorySink()
        let storage = try open(RaftTracer(sink: sink, level: .info))
        try fill(storage)
        try purge(storage, through: 2990)
        let before = fileSize
        fault.set(.allocate, ENOSPC)
        try storage.compactIfUseful()
        #expect(fileSize == before && !place.exists("raft.mdb.new"))
        #expect(sink.events(of: .storageCompacted).count == 1)
        try storage.commit([StorageBatch(entries: commands(3001, 10))])
        fault.set(nil)
        storage.close()
        #expect(try place.recovered().terms.last.index == 3010)
    }

    @Test("A reader finishes with the old file (D14)")
    func reader() throws {
        let storage = try open()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 5))])
        let (old, log) = try storage.usable()
        let table = try #require(log.table)
        try old.read { transaction in
            try storage.compact()
            try storage.commit([StorageBatch(truncateAfter: 2)])
            #expect(try transaction.entry(at: 5, in: table) != nil)
        }
        #expect(try storage.recover().terms.last.index == 2)
    }

    @Test("The file grows only as far as it may, and the reserve suits the disk (D14)")
    func reportedSpace() throws {
        let descriptor = Glibc.open(place.environment, O_RDWR)
        defer { close(descriptor) }
        let size = fileSize
        var reserve = DiskReserve(descriptor: descriptor, fileSize: size, usedBytes: size)
        let refusal = reserve.extend(to: size + 1, step: 0, fault: nil, growingBy: { 0 })
        #expect(refusal == ENOSPC && reserve.allocated == size && fileSize == size)
        let result = reserve.extend(to: size + 1, step: 0, fault: nil, growingBy: { 1 << 20 })
        #expect(result == 0 && reserve.allocated > size)
        let space = DiskSpace(of: descriptor)
        #expect(space.available <= space.total)
        let storage = try open()
        defer { storage.close() }
        let logCapacity = try #require(storage.logCapacity())
        #expect(logCapacity > 0 && logCapacity < UInt64(space.total))
        #expect(storage.reserve <= space.total / 16)
    }

    // MARK: Crashes

    /// Writes its file anew after each commit.
    private final class CompactingStorage: LogStorage {
        private let inner: LMDBStorage

        init(_ inner: LMDBStorage) { self.inner = inner }

        func recover() throws -> RecoveredLog { try inner.recover() }
        func commit(_ batches: [StorageBatch]) throws {
            try inner.commit(batches)
            try inner.compact()
        }
        func hasSpace(forEntries bytes: Int) throws -> Bool { try inner.hasSpace(forEntries: bytes) }
        func entries(in range: Range<LogIndex>, maxBytes: Int) throws -> EntryBatch {
            try inner.entries(in: range, maxBytes: maxBytes)
        }
        func close() { inner.close() }
    }

    private static func suite() -> StorageConformance {
        var options = StorageConformanceOptions()
        options.recorder = .systemCalls
        options.scratchFiles = ["LOCK"]
        // A compaction makes many system calls, and is the same after each commit.
        options.crashedCommits = isProving ? 4 : 1
        if !isProving { options.histories = 1 }
        let storage = TemporaryDirectory.options()
        return StorageConformance(options: options) { directory in
            try StorageProvider.durable(in: directory, named: "lmdb") { directory, context in
                CompactingStorage(
                    try LMDBStorage(
                        in: DataDirectory(directory), context: context, tracer: .silent, options: storage))
            }
            .open(TemporaryDirectory.context)
        }
    }

    @Test(
        "A crash, a failure or a full disk at any system call of a compaction loses nothing (D1, D2, D4, D14)", .slow,
        .disabled(if: isSanitized))
    func crashes() async throws {
        let properties: [ConformanceProperty] = [
            .randomHistories, .concurrentReaders, .killedAtAnyCall, .powerLostAtAnyCall, .powerLostAfterKill,
            .failedCommit, .fullDisk,
        ]
        let report = await Self.suite().check(only: properties.map(\.name))
        try report.requireConformance()
        #expect(report.skipped.isEmpty)
    }

    #if TestBuild
    @Test(
        "The conformance suite detects a new file that is used before it is durable (D14)",
        .enabled(if: Mutation.hasSwitches))
    func switches() async throws {
        let property = ConformanceProperty.powerLostAtAnyCall
        let report = await Mutation.compactWithoutSync.during { await Self.suite().check(only: [property.name]) }
        #expect(!report.isConforming)
    }
    #endif
}
