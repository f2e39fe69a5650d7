import Dispatch
import Foundation
import RaftCore
import RaftCrashRecorder
import RaftFiles
import RaftPlatform
import RaftTesting
import TestHelpers
import Testing

@testable import RaftKeyValue

@Suite("Saves and cleaning of the key-value database")
struct StoreCheckpointTests {
    @Test("A commit writes nothing, and neither it, a save nor a view makes the next write copy the tree (C14)")
    func cheapCommits() throws {
        let disk = try DrivenDatabase()
        let before = try disk.files()
        func root() -> ObjectIdentifier { disk.database.withMachine { ObjectIdentifier($0.state.keys.tree.root) } }
        let first = root()
        try disk.put(1)
        #expect(try disk.files() == before && root() == first)
        let view = try disk.database.snapshot()
        try disk.database.sync()()
        try disk.put(2)
        withExtendedLifetime(view) { #expect(root() == first) }
        #expect(disk.folder.contents == ["root", "segment-1"])
    }

    @Test("Pulses change no revision, write nothing before a sync, and take no disk space after it (H5)")
    func pulses() throws {
        let disk = try DrivenDatabase()
        try disk.put(1)
        try disk.database.commit([StateRecord(key: 0, value: [0])])
        try disk.database.sync()()
        let files = try disk.files()
        let size = try disk.size()
        let body = try disk.body()
        for index in UInt64(1)...5000 {
            disk.database.advance(to: EntryPosition(index: .init(index)))
            try disk.database.commit([StateRecord(key: 0, value: [UInt8(truncatingIfNeeded: index)])])
        }
        #expect(try disk.body() == body)
        #expect(try disk.files() == files)
        try disk.database.sync()()
        #expect(try disk.size() == size)
    }

    @Test(
        "The database overestimates its snapshot by at most a header for each new key (S13)",
        arguments: [10, 200, 5000])
    func snapshotSize(valueBytes: Int) throws {
        let disk = try DrivenDatabase()
        for number in 1...100 { try disk.put(number, size: valueBytes) }
        let estimate = try #require(disk.database.measureDisk()?.snapshotBytes)
        let size = try disk.body().count
        #expect((size...size + 100 * KeyValueLimits.versionOverhead).contains(estimate))
    }

    @Test("A view reports the segments that garbage collection has deleted since (S14)")
    func retainedBytes() throws {
        let disk = try DrivenDatabase(KeyValueLimits(historyBytes: 1))
        for number in 1...100 { try disk.put(number) }
        try disk.database.sync()()
        try disk.put(1)
        let size = try disk.size()
        let view = try #require(try disk.database.snapshot())
        #expect(view.retainedBytes == 0)
        for number in 1...100 { try disk.put(number) }
        try disk.database.sync()()
        try disk.put(1)
        #expect((size * 3 / 4...size).contains(view.retainedBytes))
    }

    @Test("Garbage collection leaves at most a third of dead bytes, and a tenth when space is low (D15)")
    func garbageCollection() throws {
        let disk = try DrivenDatabase(KeyValueLimits(historyBytes: 1))
        let live = 100 * SegmentRow.size(keyBytes: 2, valueBytes: 300)
        for number in 1...100 { try disk.put(number) }
        let old = try disk.machine
        var random = SeededRandom(seed: 1)
        for _ in 1...300 { try disk.put(1 + random.index(below: 100)) }
        try disk.database.sync()()
        #expect(try (live * 5 / 4...live * 3 / 2 + 2000).contains(disk.size()))
        disk.database.releaseSpace()
        #expect(try disk.size() <= live * 10 / 9 + 2000)
        // The old copy reads files that are removed.
        #expect(try old.items.map(\.value) == disk.machine.items.map(\.value))
    }

    @Test("A compacted delete frees its values without another write, and can still be watched (D15)")
    func compactedDelete() throws {
        let disk = try DrivenDatabase()
        for number in 1...20 { try disk.put(number, size: 2000) }
        try disk.commit(.delete(DeleteRequest(.all)))
        try disk.commit(.compact(22))
        #expect(try disk.size() < 3000 && disk.machine.state.keys.treeBytes == 0)
        try disk.reopen()
        #expect(try disk.machine.events(in: .all, from: 22, withPrevious: true).events.count == 20)
    }

    @Test("A defragmentation waits for the last compaction, and then leaves no compacted value in any file")
    func defragmentation() async throws {
        let disk = try DrivenDatabase(segmentBytes: 200_000)
        for number in 1...20 { try disk.put(number, size: 30_000) }
        // One command does not free so many changes.
        for _ in 1...1500 { try disk.commit(.put(key: [200], value: [])) }
        for number in [3, 17] { try disk.commit(.put(key: DrivenMachine.key(number), value: [])) }
        try disk.commit(.compact(try disk.machine.revision))
        func values() throws -> Set<Int> {
            let files = try disk.files().values
            return Set(
                (1...20).filter { n in files.contains { $0.range(of: .init(repeating: UInt8(n), count: 99)) != nil } })
        }
        try disk.database.sync()()
        #expect(try values().count == 20)
        let defragment = try disk.machine.defragmentation()
        async let done: Void = defragment()
        try disk.commit(.tick, at: .seconds(1))
        try await done
        #expect(try values() == Set(1...20).subtracting([3, 17]))
        try disk.reopen()
        #expect(try disk.machine.items.count { $0.value.count == 30_000 } == 18)
    }

    @Test("A save pauses between its steps, but not while the store is idle or the saver is behind")
    func throttle() {
        let start = ContinuousClock.now
        var throttle = CheckpointThrottle(segmentBytes: 100, commits: 0, at: start)
        let steps = [(1, 100, 1), (2, 120, 7), (2, 120, 16), (3, 149, 1000), (4, 150, 1021)]
        let pauses = steps.map { throttle.endStep(commits: $0, dirtyBytes: $1, at: start + .milliseconds($2)) }
        #expect(pauses == [4, 8, 0, 20, 0].map { Duration.milliseconds($0) })
    }

    @Test("Many syncs leave few files")
    func joining() throws {
        let disk = try DrivenDatabase(segmentBytes: 1 << 20)
        for number in 1...20 {
            try disk.put(number)
            try disk.database.sync()()
        }
        try disk.reopen()
        #expect(try disk.folder.contents.count == 9 && disk.machine.items.map { $0.value[0] } == Array(1...20))
    }

    @Test("Values that are larger than a block, a read or a segment come back whole")
    func largeValues() throws {
        let disk = try DrivenDatabase(segmentBytes: 1 << 20)
        var memory = try DrivenMachine()
        for (number, size) in [300_000, 0, 300_000, 5, 1_200_000, 70_000].enumerated() {
            try disk.put(number, size: size)
            try memory.apply(.put(key: DrivenMachine.key(number), value: Array(repeating: UInt8(number), count: size)))
        }
        try disk.database.install(.reading(disk.body()), records: [])
        #expect(
            try disk.machine.items.map { CRC32C.checksum($0.value) }
                == memory.machine.items.map { CRC32C.checksum($0.value) })
    }

    @Test(
        "On a full disk, puts commit until they fill 32 segments, deletes always, and all again with free space (C13)",
        arguments: [false, true])
    func fullDisk(isSynchronous: Bool) throws {
        let disk = try DrivenDatabase(isSynchronous: isSynchronous)
        let recording = try #require(CrashRecorder.systemCalls.start(disk.folder.path))
        defer {
            disk.database.close()
            recording.stop()
        }
        recording.fail(.noSpace(after: 1))
        for number in 1...8 { try disk.put(number, size: 16_000) }
        #expect(#expect(throws: StorageError.self) { try disk.put(9) }?.code == .full)
        disk.database.rollback()
        try disk.commit(.delete(key: DrivenMachine.key(8)))
        #expect(#expect(throws: StorageError.self) { try disk.database.sync()() }?.code == .full)
        #expect(try disk.folder.contents == ["root"] && disk.machine.count == 7)
        recording.fail(nil)
        try disk.put(9)
        try disk.reopen()
        #expect(try disk.machine.items.count == 8)
    }

    @Test("On a full disk, the tombstones of a large delete block no commit, and are dropped unwritten (D15)")
    func tombstones() throws {
        let disk = try DrivenDatabase(segmentBytes: 100_000)
        for number in 1...200 { try disk.commit(.put(key: Array(repeating: UInt8(number), count: 30_000), value: [])) }
        let recording = try #require(CrashRecorder.systemCalls.start(disk.folder.path))
        defer { recording.stop() }
        recording.fail(.noSpace(after: 1))
        try disk.commit(.delete(DeleteRequest(.all)))
        try disk.put(1)
        try disk.commit(.delete(key: DrivenMachine.key(1)))
        #expect(disk.database.commandToFreeSpace == .compactThrough(202))
        try disk.commit(.compactThrough(202))
        #expect(try disk.machine.state.keys.checkpointBytes() < 1000 && disk.database.commandToFreeSpace == nil)
        recording.fail(nil)
        try disk.reopen()
        #expect(try disk.size() < 2000 && disk.machine.revision == 204)
    }

    @Test("Leases, their keys and the history count as memory, and leases as disk space (D15)", arguments: 0..<3)
    func memory(kind: Int) throws {
        let folder = try TemporaryDirectory()
        let database = KeyValueDatabase(
            StoreCheckpointer(
                at: folder.path, segmentBytes: 1 << 20, isSynchronous: true, memory: MemoryLimit { 100_000 }))
        _ = try database.open()
        defer { database.close() }
        _ = try database.apply(.grant(1, timeToLive: .seconds(5)), at: .start)
        #expect(!database.isLowOnMemory(wasLow: false))
        let commands: [KeyValueCommand] =
            switch kind {
            case 0: (2...1000).map { .grant(LeaseID(rawValue: $0), timeToLive: .seconds(5)) }
            case 1: [.put(key: Array(repeating: 1, count: 20_000), value: [], lease: 1)]
            default: Array(repeating: .put(key: [1], value: []), count: 1000)
            }
        for command in commands { _ = try database.apply(command, at: .start) }
        #expect(database.isLowOnMemory(wasLow: false))
        #expect(try #require(database.measureDisk()).reusable < -20_000)
    }

    @Test(
        "Keys may take a sixth of the memory limit, which leaves half of it for fragmentation (D15)",
        arguments: [(14_000, false), (16_000, true)])
    func fragmentation(keyBytes: Int, isLow: Bool) throws {
        let folder = try TemporaryDirectory()
        let database = KeyValueDatabase(
            StoreCheckpointer(
                at: folder.path, segmentBytes: 1 << 20, isSynchronous: true, memory: MemoryLimit { 100_000 }))
        _ = try database.open()
        defer { database.close() }
        _ = try database.apply(.put(key: Array(repeating: 1, count: keyBytes), value: []), at: .start)
        #expect(database.isLowOnMemory(wasLow: false) == isLow)
    }

    @Test("A save without a free descriptor can be tried again, and needs none from the rename on (C13)")
    func noDescriptor() async {
        // The limit holds for a whole process.
        await #expect(processExitsWith: .success) { try StoreCheckpointTests.checkpointWithoutDescriptors() }
    }

    private static func checkpointWithoutDescriptors() throws {
        func withoutDescriptors(_ body: () throws -> Void) -> StorageError.Code? {
            let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
            var former = rlimit()
            getrlimit(resource, &former)
            setrlimit(resource, [rlimit(rlim_cur: 0, rlim_max: former.rlim_max)])
            defer { setrlimit(resource, &former) }
            do { try body() } catch { return (error as? StorageError)?.code ?? .misuse }
            return nil
        }
        // Without rows, a save begins with a listing, and otherwise with a new segment.
        let disk = try DrivenDatabase()
        try #require(withoutDescriptors(disk.database.sync()) == .full)
        try disk.put(1)
        try #require(withoutDescriptors(disk.database.sync()) == .full)

        let other = try TemporaryDirectory()
        let folder = try StoreFolder(at: other.path, queue: .global())
        let root = try folder.prepare { StoreFolder.Root(machine: KeyValueMachine(), records: [:]) }
        let failure = withoutDescriptors { try folder.publish(root) }
        try #require(failure == nil && other.contents == ["root"])

        try disk.database.sync()()
        try disk.reopen()
        try #require(try disk.machine.items.count == 1)
    }

    @Test("A checkpoint that fails closes its new files at once, so that the next attempt has their space (C13)")
    func spaceAfterFailure() throws {
        let directory = try TemporaryDirectory()
        let queue = DispatchQueue(label: "saver")
        let folder = try StoreFolder(at: directory.path, queue: queue)
        queue.sync {
            weak var file: File?
            _ = try? folder.prepare {
                file = try folder.createSegment().file.file
                #expect(file != nil)
                throw StorageError(.full, "no space")
            }
            #expect(file == nil && directory.contents.isEmpty)
        }
    }

    @Test("After a save has failed, every commit and sync throws (D2)")
    func failedCheckpoint() throws {
        let disk = try DrivenDatabase()
        let recording = try #require(CrashRecorder.systemCalls.start(disk.folder.path))
        defer { recording.stop() }
        recording.fail(.once(after: 1))
        try disk.put(1, size: 5000)
        #expect(#expect(throws: StorageError.self) { try disk.put(2) }?.code == .io)
        #expect(#expect(throws: StorageError.self) { try disk.database.sync()() }?.code == .io)
    }

    @Test("A second database cannot open the folder")
    func locked() throws {
        let disk = try DrivenDatabase()
        #expect(
            #expect(throws: StorageError.self) { try KeyValueDatabase(at: disk.folder.path).open() }?.code == .locked)
        try disk.reopen()
    }

    @Test("A page of events begins no further revision when reading files has taken too long")
    func slowEvents() throws {
        let disk = try DrivenDatabase(segmentBytes: 1 << 20)
        try disk.commit(.transaction(KeyValueTransaction(then: [.put("a", "1"), .put("b", "1")])))
        try disk.put(1)
        try disk.database.sync()()
        for number in 1...3 { try disk.put(number) }
        let machine = try disk.machine
        let budget = ReadBudget(rest: .zero)
        func revisions(from start: Revision, withPrevious: Bool) throws -> [Revision] {
            let page = try machine.events(in: .all, from: start, withPrevious: withPrevious, budget: budget)
            #expect(page.next - 1 == page.events.last?.revision && page.skipped == 0)
            return page.events.map(\.revision)
        }
        #expect(try revisions(from: 2, withPrevious: false) == [2, 2])
        #expect(try revisions(from: 4, withPrevious: false) == [4, 5, 6])
        #expect(try revisions(from: 4, withPrevious: true) == [4])
        #expect(try machine.events(at: [4, 5], withPrevious: false, maxBytes: .max, budget: budget)?.count == 2)
        #expect(try machine.events(at: [4, 5], withPrevious: true, maxBytes: .max, budget: budget) == nil)
    }

    @Test("A query that reads more than 8 values from files is slow")
    func slowQueries() throws {
        let disk = try DrivenDatabase(segmentBytes: 1 << 20)
        for number in 1...30 { try disk.put(number, size: number <= 9 ? 257 : 256) }
        #expect(!disk.database.isSlow(.range(RangeRequest(.all))))
        try disk.database.sync()()
        let slow: [KeyValueQuery] = [
            .range(RangeRequest(.all)), .range(RangeRequest(.all, limit: 1, sortTarget: .value, keysOnly: true)),
            .transaction(KeyValueTransaction(then: (1...9).map { .get(key: DrivenMachine.key($0)) })),
            .transaction(KeyValueTransaction(if: [KeyValueComparison(.all, .greater, to: .value([]))], then: [])),
        ]
        let quick = [RangeRequest(.all, limit: 8), RangeRequest(.all, keysOnly: true), RangeRequest(.from([0, 2]))]
        for query in slow { #expect(disk.database.isSlow(query)) }
        for range in quick { #expect(!disk.database.isSlow(.range(range))) }
    }
}
