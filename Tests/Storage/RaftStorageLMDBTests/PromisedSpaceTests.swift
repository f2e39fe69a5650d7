import Glibc
import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftMembership
import RaftTracing
import TestHelpers
import Testing

@testable import RaftStorageLMDB
@testable import RaftTesting

@Suite("Space that was promised")
struct PromisedSpaceTests {
    let place: TemporaryDirectory
    let fault = StorageFault()

    init() throws { place = try TemporaryDirectory() }

    private func options(wal bytes: Int) -> LMDBOptions {
        TemporaryDirectory.options {
            $0.faults = { [fault] in fault($0) }
            $0.writeAheadLogBytes = bytes
            $0.copyStep = 1000
        }
    }

    private static func size(of file: String) -> Int {
        var status = stat()
        return stat(file, &status) == 0 ? Int(status.st_size) : 0
    }

    /// Creates a log whose entries take turns with free pages.
    private func writeScatteredEntries(_ count: Int, _ options: LMDBOptions) throws {
        var options = options
        options.writeAheadLogBytes = 0
        options.initialMapSize = 4 << 20
        try place.open(options).close()
        let storage = try LMDBStorage(
            in: DataDirectory(place.data), context: TemporaryDirectory.context, tracer: .silent, options: options)
        defer { storage.close() }
        let (environment, log) = try storage.usable()
        // The keys of these fillers come before all others in the main table.
        try environment.write { transaction in
            var writer = try EnvironmentWriter(transaction, state: log, path: environment.path)
            for number in 1...count {
                let entry = commands(LogIndex(UInt64(number)), 1, size: 3000)
                try writer.apply(StorageBatch(entries: entry))
                try entry.withUnsafeBytes {
                    try transaction.replace($0, at: entry.firstIndex, in: transaction.openMain())
                }
            }
        }
        try environment.write { transaction in
            let cursor = try Cursor(transaction, transaction.openMain())
            for _ in 1...count where try cursor.first() != nil { try cursor.delete() }
        }
    }

    /// Commits one entry after the other until one is refused, and returns the index of the last.
    private func fill(_ storage: any LogStorage, after first: LogIndex, size: Int) throws -> LogIndex {
        var last = first
        while last < first + 1000 {
            do {
                try storage.commit([StorageBatch(entries: commands(last.next, 1, size: size))])
            } catch let error as StorageError where error.code == .full {
                return last
            }
            last = last.next
        }
        Issue.record("no entry was refused")
        return last
    }

    private static func noOp(at index: LogIndex) -> StorageBatch {
        var builder = EntryBatchBuilder(firstIndex: index)
        builder.append(.noOp, term: 1, payload: [])
        return StorageBatch(entries: builder.finish())
    }

    // MARK: Scattered pages

    @Test(
        "Scattered free pages are not promised to large entries, and votes go on for ever (D4, D12)",
        arguments: [false, true], [0, 1 << 19])
    func scattered(isMapFull: Bool, wal: Int) throws {
        var options = options(wal: wal)
        if isMapFull { options.maximumMapSize = 4 << 20 }
        try writeScatteredEntries(400, options)
        var storage = try place.open(options)
        _ = try storage.hasSpace(forEntries: 0)
        if !isMapFull { fault.set(.allocate, ENOSPC) }
        let size = Self.size(of: place.environment)
        let last = try fill(storage, after: 400, size: 60_000)
        if !isMapFull { #expect(Self.size(of: place.environment) == size, "the rest of the disk is for snapshots") }
        try storage.commit([Self.noOp(at: last.next)])
        // More than the write-ahead log has blocks.
        for term in 2...140 as ClosedRange<UInt64> {
            try storage.commit([StorageBatch(hardState: hardState(Term(term)))])
        }
        storage.close()
        unlink(place.data + "/raft.journal")
        storage = try place.open(options)
        defer { storage.close() }
        let found = try storage.recover()
        #expect(found.terms.last.index == last.next && found.hardState == hardState(140))
        // The pages are in one piece again at once after a purge.
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: last.next))])
        try storage.commit([StorageBatch(entries: commands(last + 2, 10, size: 60_000))])
    }

    // MARK: A copy without space

    @Test(
        "Commits that LMDB cannot take stay in the write-ahead log, over restarts; only entries are refused (D10, D12)"
    )
    func kept() throws {
        let sink = MemorySink()
        let options = options(wal: 1 << 18)
        var storage = try place.open(options, tracer: RaftTracer(sink: sink, level: .warning))
        // So that the records which stay go round the end of the file.
        for index in 1...40 as ClosedRange<UInt64> {
            try storage.commit([StorageBatch(entries: commands(LogIndex(index), 1))])
        }
        #expect(try storage.hasSpace(forEntries: 0))
        fault.set(.commit, ENOSPC)
        let last = try fill(storage, after: 40, size: 40)
        #expect(last > 80 && sink.events(of: .diskFull).count == 1)
        var end = last
        for term: Term in [2, 3, 4] {
            #expect(try !storage.hasSpace(forEntries: 0))
            #expect(try fill(storage, after: end, size: 40) == end)
            try storage.commit([StorageBatch(hardState: hardState(term))])
            if term < 4 {
                end = end.next
                try storage.commit([Self.noOp(at: end)])
            }
            storage.close()
            storage = try place.open(options)
            let found = try storage.recover()
            #expect(found.terms.last.index == end && found.hardState == hardState(term))
            #expect(try storage.entries(in: 41..<last.next, maxBytes: .max) == commands(41, last - 40))
        }
        // When the last block is taken, nothing is overwritten.
        var term: Term = 4
        while term < 100 {
            let vote = StorageBatch(hardState: hardState(term.next))
            guard storageError({ try storage.commit([vote]) }) == nil else { break }
            term = term.next
        }
        storage.close()
        storage = try place.open(options)
        fault.set(nil)
        #expect(try storage.hasSpace(forEntries: 1000))
        try storage.commit([StorageBatch(entries: commands(end.next, 1))])
        storage.close()
        unlink(place.data + "/raft.journal")
        let found = try place.recovered()
        #expect(found.terms.last.index == end.next && found.hardState == hardState(term) && found.corruption == nil)
        #expect(!place.exists("DIRTY"))
    }

    @Test("A start without space makes the last record durable before it is used (D1, D10)")
    func durable() throws {
        let options = options(wal: 1 << 16)
        let first = try place.open(options)
        fault.set(.commit, ENOSPC)
        try first.commit([StorageBatch(hardState: hardState(1))])
        first.close()
        var status = stat()
        #expect(stat(place.data + "/raft.journal", &status) == 0)
        let recording = try #require(CrashRecorder.systemCalls.start(place.data))
        defer { recording.stop() }
        let storage = try place.open(options)
        defer { storage.close() }
        let calls = recording.calls().filter { $0.file == UInt64(status.st_ino) }
        #expect(calls.count == 2 && calls.first?.changesData == true && calls.last?.kind == .sync)
    }

    @Test("A write that a full disk cuts short is not a failure, even if there is space again at once (D2, D4)")
    func shortWrite() throws {
        try place.open().close()
        let environment = try LMDBEnvironment(
            path: place.environment, access: .readWrite, mapSize: 1 << 20)
        let recording = try #require(CrashRecorder.systemCalls.start(place.data))
        defer { recording.stop() }
        recording.fail(.shortWrite(after: 0))
        let error = #expect(throws: LMDBError.self) {
            try environment.write { transaction in
                try transaction.put(
                    [UInt8](repeating: 1, count: 100_000), as: Schema.writeAheadLogMarker, in: transaction.openMain())
            }
        }
        #expect(error?.result == .noSpace)
    }

    // MARK: The next snapshot

    private static let diskSize = 8 << 20

    /// Opens a storage that takes its directory for a small disk.
    private func openOnSmallDisk() throws -> any LogStorage {
        let directory = DataDirectory(place.data)
        var options = options(wal: 0)
        options.diskSpace = { DiskSpace(total: Self.diskSize, available: Self.available(in: directory)) }
        return try place.open(options)
    }

    private static func available(in directory: DataDirectory) -> Int {
        diskSize - size(of: directory.environment) - directory.sizeOfSnapshots()
    }

    private func takeSnapshot(of size: Int, at index: LogIndex, in storage: any LogStorage) throws {
        var snapshot = try StorageSamples.snapshot(at: index, term: 1, size: 1)
        snapshot.size = UInt64(size)
        let writer = try storage.bodies.create()
        try [UInt8](repeating: 0, count: size).withUnsafeBytes { try writer.append($0) }
        try writer.finish(as: snapshot)
        try storage.commit([StorageBatch(snapshot: snapshot, purgeThrough: snapshot.last)])
    }

    @Test("The log leaves space for a snapshot of the state and of all that the log may add to it (D14)")
    func snapshotFits() throws {
        let storage = try openOnSmallDisk()
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        try takeSnapshot(of: 2 << 20, at: 1, in: storage)
        let logged = (try fill(storage, after: 1, size: 50_000) - 1) * 50_000
        #expect(logged > 1 << 20)
        #expect(Self.available(in: DataDirectory(place.data)) >= (2 << 20) + logged)
    }

    @Test("A file that has grown while the state was small gives the space of the next snapshot back (D14)")
    func givenBack() throws {
        let storage = try openOnSmallDisk()
        defer { storage.close() }
        let last = try fill(storage, after: 0, size: 50_000)
        try takeSnapshot(of: 3 << 19, at: last, in: storage)
        #expect(Self.available(in: DataDirectory(place.data)) < 3 << 19)
        try storage.commit([StorageBatch(entries: commands(last.next, 1))])
        #expect(Self.available(in: DataDirectory(place.data)) > 4 << 20)
        #expect(try storage.recover().terms.last.index == last.next)
    }
}
