import Glibc
import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTesting
import RaftTracing
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("Storage without free space")
struct FullDiskTests {
    let place: TemporaryDirectory
    let fault = StorageFault()

    init() throws { place = try TemporaryDirectory() }

    private var options: LMDBOptions { TemporaryDirectory.options { $0.faults = { [fault] in fault($0) } } }

    /// Commits entries until the disk is full.
    /// - Returns: The index of the next entry, and the error with which it was refused.
    private func fill(_ storage: any LogStorage, from first: LogIndex) -> (next: LogIndex, refusal: StorageError?) {
        var next = first
        while next < first + 5000 {
            let refusal = storageError {
                try storage.commit([StorageBatch(entries: commands(next, 10, size: 1000))])
            }
            if let refusal { return (next, refusal) }
            next = next + 10
        }
        return (next, nil)
    }

    @Test("On a full disk, entries are refused before any write, and hard state and purges are accepted (D4)")
    func full() throws {
        let storage = try place.open(options)
        try storage.commit([StorageBatch(entries: commands(1, 100, size: 1000))])
        fault.set(.allocate, ENOSPC)
        var (next, refusal) = fill(storage, from: 101)
        #expect(refusal?.code == .full)
        #expect(try !storage.hasSpace(forEntries: 10_000))
        var noOp = EntryBatchBuilder(firstIndex: next)
        noOp.append(.noOp, term: 1, payload: [])
        try storage.commit([StorageBatch(entries: noOp.finish())])
        next = next.next
        let last = next.previous
        #expect(try storage.recover().terms.last.index == last)
        #expect(try storage.entries(in: 1..<2, maxBytes: 1).count == 1)
        try storage.commit([StorageBatch(hardState: hardState(6))])
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: last.previous))])
        // A purge frees space within the file, so the storage accepts writes again without a restart.
        try storage.commit([StorageBatch(hardState: hardState(7))])
        try storage.commit([StorageBatch(entries: commands(next, 10, size: 1000))])
        fault.set(nil)
        #expect(try storage.hasSpace(forEntries: 10_000))
        try storage.commit([StorageBatch(entries: commands(next + 10, 10, size: 1000))])
        storage.close()
        #expect(!place.exists("DIRTY"))
        #expect(try place.recovered().terms.last.index == next + 19)
    }

    @Test("Without address space, entries are refused, and hard state and purges are accepted (D4)")
    func addressSpace() throws {
        let storage = try place.open(options)
        fault.set(.map, ENOMEM)
        var (next, refusal) = fill(storage, from: 1)
        #expect(next > 100)
        #expect(refusal?.code == .full)
        #expect(refusal?.message.contains("address space") == true)
        #expect(try !storage.hasSpace(forEntries: 10_000))
        var noOp = EntryBatchBuilder(firstIndex: next)
        noOp.append(.noOp, term: 1, payload: [])
        try storage.commit([StorageBatch(entries: noOp.finish())])
        next = next.next
        for _ in 0..<50 { try storage.commit([StorageBatch(hardState: hardState(6))]) }
        #expect(try storage.entries(in: 1..<2, maxBytes: 1).count == 1)
        try storage.commit([StorageBatch(purgeThrough: LogID(term: 1, index: next.previous))])
        for _ in 0..<5 { try storage.commit([StorageBatch(hardState: hardState(7))]) }
        (next, refusal) = fill(storage, from: next)
        #expect(refusal?.code == .full)
        fault.set(nil)
        try storage.commit([StorageBatch(entries: commands(next, 100, size: 1000))])
        storage.close()
        #expect(try place.recovered().terms.last.index == next + 99)
    }

    @Test("A file that may not be larger counts as a full disk (D4)")
    func fileTooLarge() throws {
        let storage = try place.open(options)
        defer { storage.close() }
        try storage.commit([StorageBatch(hardState: hardState(1))])
        fault.set(.allocate, EFBIG)
        let refusal = fill(storage, from: 1).refusal
        #expect(refusal?.code == .full)
        let advice = try #require(SystemError(code: EFBIG).advice)
        #expect(refusal?.message.hasSuffix(advice) == true)
    }

    @Test("A start needs no new file and no new space (D4)")
    func start() throws {
        let options = TemporaryDirectory.options { $0.writeAheadLogBytes = 1 << 16 }
        let first = try place.open(options)
        try first.commit([StorageBatch(entries: commands(1, 5))])
        first.close()
        #expect(!place.exists("raft.mdb-lock"), "LMDB would store into this file through a memory map")
        let recording = try #require(CrashRecorder.systemCalls.start(place.path))
        defer { recording.stop() }
        recording.fail(.noGrowth)
        let storage = try place.open(options)
        defer { storage.close() }
        try storage.commit([StorageBatch(hardState: hardState(2))])
        #expect(try storage.recover().terms.last.index == 5)
    }

    @Test("The space of a sparse copy is allocated before it is used (D4)")
    func sparse() throws {
        let storage = try place.open()
        try storage.commit([StorageBatch(entries: commands(1, 5), hardState: hardState(1))])
        storage.close()
        let bytes = try place.bytes()
        let used = try #require(bytes.lastIndex { $0 != 0 })
        try place.replace(with: Array(bytes[...used]))
        #expect(truncate(place.data + "/raft.mdb", bytes.count) == 0)
        func allocated() -> Int {
            var status = stat()
            stat(place.data + "/raft.mdb", &status)
            return Int(status.st_blocks) * 512
        }
        try #require(allocated() < bytes.count, "this file system has no holes")
        let again = try place.open()
        defer { again.close() }
        #expect(allocated() >= bytes.count)
    }

    @Test("The memory map grows under load, and at its limit the storage is full but still works (D4)")
    func growth() throws {
        let sink = MemorySink()
        let options = TemporaryDirectory.options {
            $0.initialMapSize = 1 << 16
            $0.maximumMapSize = 4 << 20
        }
        let storage = try place.open(options, tracer: RaftTracer(sink: sink, level: .info))
        var next: LogIndex = 1
        var refusal: StorageError?
        while refusal == nil, next < 10_000 {
            refusal = storageError {
                try storage.commit([StorageBatch(entries: commands(next, 50, size: 500), hardState: hardState(1))])
            }
            if refusal == nil { next = next + 50 }
        }
        #expect(refusal?.code == .full)
        #expect(next > 1000)
        #expect(sink.events(of: .mapGrown).count == 2)
        for index in stride(from: 1000, through: next.previous.rawValue, by: 500) {
            try storage.commit([
                StorageBatch(purgeThrough: LogID(term: 1, index: LogIndex(index)), hardState: hardState(2))
            ])
        }
        for _ in 0..<5 { try storage.commit([StorageBatch(hardState: hardState(3))]) }
        try storage.commit([StorageBatch(entries: commands(next, 50, size: 500))])
        storage.close()
        #expect(try place.recovered(options).terms.last.index == next + 49)
        #expect(try LMDBInspection(directory: place.data).isIntact)
    }
}
