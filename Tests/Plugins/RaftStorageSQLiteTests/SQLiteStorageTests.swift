#if SQLite
import GRDBSQLite
import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftMembership
import RaftStorageSQLite
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftTesting

@Suite("The log in SQLite", .serialized)
struct SQLiteStorageTests {
    private let place: TemporaryDirectory
    private var data: String { place.path + "/data" }

    init() throws { place = try TemporaryDirectory() }

    private func open(
        _ directory: String? = nil, isSalvaging: Bool = false, reserve: Int = 1 << 20, tracer: RaftTracer = .silent
    ) throws -> any LogStorage {
        var context = StorageContext(node: 1, clusterName: "test", tracer: tracer)
        context.isSalvaging = isSalvaging
        return try StorageProvider.sqlite(at: directory ?? data, reserve: reserve).open(context)
    }

    /// Commits entries 1 to 10 one by one, and returns the files as a kill would leave them.
    private func killedAfterTenCommits() throws -> DirectoryImage {
        let first = try open()
        try first.commit([StorageBatch(entries: StorageSamples.commands(1, 1), hardState: StorageSamples.hardState(1))])
        first.close()
        let storage = try open()
        defer { storage.close() }
        for index in 2...10 as ClosedRange<UInt64> {
            try storage.commit([StorageBatch(entries: StorageSamples.commands(LogIndex(index), 1))])
        }
        return try DirectoryImage(of: data, skipping: ["LOCK"])
    }

    /// Returns the error of a start on these files, in the directory `copy`.
    private func startError(on image: DirectoryImage) throws -> StorageError? {
        try image.write(to: place.path + "/copy")
        return #expect(throws: StorageError.self) {
            let storage = try open(place.path + "/copy")
            defer { storage.close() }
            _ = try storage.recover()
        }
    }

    // MARK: Lost commits

    @Test("A path that is too long for SQLite is rejected with the limit")
    func longPath() throws {
        let directory = place.path + String(repeating: "/" + String(repeating: "a", count: 200), count: 3)
        let error = #expect(throws: StorageError.self) {
            let storage = try open(directory)
            defer { storage.close() }
            _ = try storage.recover()
        }
        #expect(error?.message.contains("the limit is 504; choose a directory with a shorter path") == true)
    }

    @Test(
        "Commits that SQLite drops with its write-ahead log are reported, and the rest can be salvaged (D11, Q1)",
        arguments: ["removed", "header", "frame"])
    func lostCommits(corruption: String) throws {
        var image = try killedAfterTenCommits()
        switch corruption {
        case "removed": image.files["raft.sqlite-wal"] = nil
        case "header": image.files["raft.sqlite-wal"]?[16] ^= 1
        default: image.files["raft.sqlite-wal"]?[32 + 6 * 4120 + 100] ^= 1
        }
        let error = try startError(on: image)
        #expect(error?.code == .corrupt)
        #expect(error?.message.contains("but it had commit 10") == true)

        let salvaged = try open(place.path + "/copy", isSalvaging: true)
        let found = try salvaged.recover()
        #expect(found.lostCommits != nil)
        #expect(found.terms.last.index == (corruption == "frame" ? 4 : 1))
        try salvaged.commit([StorageBatch(hardState: StorageSamples.hardState(2))])
        salvaged.close()
        let next = try open(place.path + "/copy")
        defer { next.close() }
        #expect(try next.recover().hardState == StorageSamples.hardState(2))
    }

    @Test("A corrupt frame that a checkpoint has copied is found after a power failure too (D11)")
    func lostCommitsAfterCheckpoint() throws {
        _ = try killedAfterTenCommits()
        let (_, states) = try CrashStates.record(in: data, with: .systemCalls, ignoring: ["LOCK"]) {
            let storage = try open()
            defer { storage.close() }
            for index in 11...13 as ClosedRange<UInt64> {
                try storage.commit([StorageBatch(entries: StorageSamples.commands(LogIndex(index), 1))])
            }
        }
        // The database file has all three commits, and the write-ahead log is not emptied yet.
        let database = states.inodes["raft.sqlite"]
        let synced = try #require(states.calls.lastIndex { $0.kind == .sync && $0.file == database }) + 1
        var images: [DirectoryImage] = []
        var random = SeededRandom(seed: 1)
        states.powerLost(from: synced, through: synced, most: 0, using: &random) { images.append($0.image) }
        var image = try #require(images.first).without(["LOCK"])
        image.files["raft.sqlite-wal"]?[32 + 3 * 4120 + 100] ^= 1
        #expect(try startError(on: image)?.message.contains("but it had commit 13") == true)
    }

    @Test("A database that is missing or empty is not replaced by a new one (D11)", arguments: [nil, [UInt8]()])
    func lostDatabase(content: [UInt8]?) throws {
        var image = try killedAfterTenCommits()
        image.files["raft.sqlite"] = content
        #expect(try startError(on: image)?.code == .corrupt)
        #expect(try DirectoryImage(of: place.path + "/copy", skipping: ["LOCK"]) == image)
    }

    @Test("Opening, reading and closing change no byte, so an inspection keeps the evidence")
    func inspection() throws {
        let image = try killedAfterTenCommits()
        try image.write(to: place.path + "/copy")
        let storage = try open(place.path + "/copy")
        #expect(try storage.recover().terms.last.index == 10)
        storage.close()
        #expect(try DirectoryImage(of: place.path + "/copy", skipping: ["LOCK"]) == image)
    }

    @Test("After a clean shutdown the database has the whole log, and sqlite3 may use it")
    func cleanShutdown() throws {
        _ = try killedAfterTenCommits()
        var other: OpaquePointer?
        sqlite3_open(data + "/raft.sqlite", &other)
        #expect(sqlite3_exec(other, "SELECT count(*) FROM entries", nil, nil, nil) == SQLITE_OK)
        sqlite3_close(other)
        try File.remove(data + "/raft.sqlite-wal")
        let storage = try open()
        defer { storage.close() }
        #expect(try storage.recover().terms.last.index == 10)
    }

    // MARK: A running node

    @Test("Another connection cannot use the database of a running node")
    func locked() throws {
        let storage = try open()
        defer { storage.close() }
        var other: OpaquePointer?
        sqlite3_open(data + "/raft.sqlite", &other)
        defer { sqlite3_close(other) }
        #expect(sqlite3_exec(other, "SELECT count(*) FROM entries", nil, nil, nil) == SQLITE_BUSY)
    }

    @Test("A node notices that a file of its log was removed (D1)", arguments: ["raft.sqlite", "raft.sqlite-wal"])
    func removed(name: String) throws {
        let storage = try open()
        defer { storage.close() }
        let location = try #require(storage.place)
        try location.check()
        try File.remove("\(data)/\(name)")
        #expect(throws: StorageError.self) { try location.check() }
    }

    // MARK: Disk space

    /// Commits 10 MB of entries, and then a purge of all but the last ten.
    private func fillAndPurge(_ storage: any LogStorage, size: Int) throws -> LogIndex {
        var next: LogIndex = 1
        for _ in 0..<10 {
            let entries = StorageSamples.commands(next, 1_000_000 / size, size: size)
            try storage.commit([StorageBatch(entries: entries)])
            next = entries.lastIndex.next
        }
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: next + -11))])
        return next
    }

    @Test("The space of purged entries is returned to the file system (D14)", arguments: [500, 50_000])
    func shrinks(size: Int) throws {
        let storage = try open(reserve: 256 << 10)
        defer { storage.close() }
        let next = try fillAndPurge(storage, size: size)
        let database = try File(opening: data + "/raft.sqlite")
        #expect(try database.size() > 10_000_000)
        #expect(try #require(storage.place?.logCapacity()) > 10_000_000)
        for _ in 0..<700 { _ = try storage.hasSpace(forEntries: 0) }
        // Sixteen times the reserve stays free within the file.
        #expect(try database.size() < 5_500_000)
        #expect(try File(opening: data + "/raft.sqlite-wal").size() < 500_000)
        let kept = try storage.entries(in: (next + -10)..<next, maxBytes: .max)
        #expect(kept == StorageSamples.commands(next + -10, 10, size: size))
    }

    @Test("On a full disk, a purge of far more than the reserve makes space for entries (D4, D14)")
    func purgeOnFullDisk() throws {
        let storage = try open()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: StorageSamples.commands(1, 8000, size: 500))])
        try storage.commit([StorageBatch(hardState: StorageSamples.hardState(1))])
        let recording = try #require(CrashRecorder.systemCalls.start(data))
        defer { recording.stop() }
        recording.fail(.noGrowth)
        var next: LogIndex = 8001
        func append() throws {
            try storage.commit([StorageBatch(entries: StorageSamples.commands(next, 100, size: 500))])
            next = next + 100
        }
        let error = #expect(throws: StorageError.self) { for _ in 0..<1000 { try append() } }
        #expect(error?.code == .full)
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: 8000))])
        for _ in 0..<50 { _ = try storage.hasSpace(forEntries: 0) }
        for _ in 0..<50 { try append() }
        #expect(!recording.calls().contains { $0.kind == .failed(.write) })
    }

    @Test("A crash during garbage collection, or while the file shrinks, loses nothing (D1, D14)")
    func crashWhileShrinking() throws {
        let storage = try open(reserve: 256 << 10)
        defer { storage.close() }
        let next = try fillAndPurge(storage, size: 100_000)
        let wanted = try storage.recover()
        let size = try File(opening: data + "/raft.sqlite").size()
        var random = SeededRandom(seed: 1)
        for _ in 0..<20 where try File(opening: data + "/raft.sqlite").size() == size {
            let states = try CrashStates.record(in: data, with: .systemCalls, ignoring: ["LOCK"]) {
                try storage.hasSpace(forEntries: 0)
            }.states
            guard try File(opening: data + "/raft.sqlite").size() < size else { continue }
            try states.powerLost(most: 0, using: &random) { state in
                try state.image.write(to: place.path + "/copy")
                defer { ScratchDirectory.remove(place.path + "/copy") }
                let copy = try open(place.path + "/copy", reserve: 256 << 10)
                defer { copy.close() }
                #expect(try copy.recover() == wanted, "\(state.crash)")
                try copy.commit([StorageBatch(entries: StorageSamples.commands(next, 1))])
            }
        }
        #expect(try File(opening: data + "/raft.sqlite").size() < size)
    }

    // MARK: The heap limit

    /// Lifts SQLite's heap limit when the storage reports that it waits, as the end of a large query does.
    private final class Relief: TraceSink {
        let count = Atomic(0)

        func record(_ event: TraceEvent) {
            guard event.kind.name == "sqlite.log.waiting" else { return }
            count.add(1, ordering: .relaxed)
            Self.liftLimit()
        }

        func flush() {}

        static func liftLimit() {
            sqlite3_hard_heap_limit64(0)
            sqlite3_soft_heap_limit64(0)
        }
    }

    /// The limit is for the whole process, so this test has one of its own.
    @Test("Wherever SQLite's heap limit is reached, a call waits for memory and then succeeds")
    func heapLimit() async {
        await #expect(processExitsWith: .success) { try SQLiteStorageTests().runAtHeapLimits() }
    }

    private func runAtHeapLimits() throws {
        let relief = Relief()
        func limited<Value>(to headroom: Int, _ body: () throws -> Value) rethrows -> Value {
            sqlite3_hard_heap_limit64(sqlite3_memory_used() + Int64(headroom))
            defer { Relief.liftLimit() }
            return try body()
        }
        var model = StorageModel()
        for headroom in stride(from: 0, to: 200_000, by: 2500) {
            let tracer = RaftTracer(sink: relief, level: .info)
            let storage = try limited(to: headroom + 1) { try open(tracer: tracer) }
            defer { storage.close() }
            let last = model.last.index
            let batch = StorageBatch(
                entries: StorageSamples.commands(last.next, 4, size: 20_000),
                purgeThrough: LogID(term: 1, index: last))
            try limited(to: headroom) { try storage.commit([batch]) }
            model.apply(batch)
            try #require(try limited(to: headroom / 4) { try model.difference(from: storage) } == nil)
        }
        let waits = relief.count.load(ordering: .relaxed)
        try #require(waits > 20)
    }
}
#endif
