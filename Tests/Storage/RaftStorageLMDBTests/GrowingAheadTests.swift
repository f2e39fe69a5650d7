import Glibc
import RaftCore
import RaftFiles
import RaftMembership
import RaftPlatform
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftStorageLMDB

@Suite("A file that grows ahead of the commits")
struct GrowingAheadTests {
    let place: TemporaryDirectory
    private static let reserve = 4 << 20

    init() throws {
        place = try TemporaryDirectory()
        // Makes the directory.
        try place.open().close()
    }

    private func open(_ change: (inout LMDBOptions) -> Void = { _ in }) throws -> LMDBStorage {
        var options = TemporaryDirectory.options(change)
        options.reserve = Self.reserve
        let storage = try LMDBStorage(
            in: DataDirectory(place.data), context: TemporaryDirectory.context, tracer: .silent, options: options)
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        return storage
    }

    private var fileSize: UInt64? { try? StorageFile(opening: place.environment, O_RDONLY).size() }

    @Test("Later commits find their space without growing file or map (D4)")
    func ahead() throws {
        let storage = try open()
        defer { storage.close() }
        try storage.growAhead()
        let (environment, _) = try storage.usable()
        let before = (fileSize, environment.mapSize)
        let batch = StorageBatch(entries: commands(2, 1))
        #expect(try storage.ensureSpace(for: [batch], beside: Self.reserve / 8 * 3).limit == nil)
        #expect((fileSize, environment.mapSize) == before)
    }

    @Test("The lock that commits take is free while the file grows ahead (D4)")
    func withoutLock() throws {
        final class Watch: Sendable {
            let storage = Mutex<LMDBStorage?>(nil)
            let wasFree = Mutex<[Bool]>([])
        }
        let watch = Watch()
        let storage = try open {
            $0.diskSpace = {
                if let storage = watch.storage.withLock({ $0.take() }) {
                    watch.wasFree.withLock { $0.append(storage.disk.withLockIfAvailable { _ in true } ?? false) }
                }
                return DiskSpace(total: 1 << 40, available: 1 << 40)
            }
        }
        defer { storage.close() }
        watch.storage.withLock { $0 = storage }
        try storage.growAhead()
        #expect(watch.wasFree.withLock { $0 } == [true])
    }

    @Test("On a disk that is nearly full, the file grows only for commits (D14)")
    func nearlyFull() throws {
        let storage = try open { $0.diskSpace = { DiskSpace(total: 1 << 30, available: 3 * Self.reserve) } }
        defer { storage.close() }
        let before = fileSize
        try storage.growAhead()
        #expect(fileSize == before)
    }

    @Test("The log leaves half of the reserve of a state on disk (D15)", arguments: [50 << 20, 100 << 20])
    func stateReserve(bytes: Int) throws {
        var options = TemporaryDirectory.options { $0.diskSpace = { DiskSpace(total: 1 << 30, available: 50 << 20) } }
        options.reserve = Self.reserve
        var context = TemporaryDirectory.context
        context.stateReserve = bytes
        let storage = try LMDBStorage(
            in: DataDirectory(place.data), context: context, tracer: .silent, options: options)
        defer { storage.close() }
        try storage.commit([StorageBatch(entries: commands(1, 1))])
        #expect(try storage.hasSpace(forEntries: 2 * Self.reserve) == (bytes == 50 << 20))
    }

    @Test("The copying thread grows the file after a copy under load (D4)")
    func copyingThread() async throws {
        let storage = try place.open(
            TemporaryDirectory.options {
                $0.reserve = Self.reserve
                $0.writeAheadLogBytes = 1 << 18
            })
        // Enough blocks for a copy at once.
        try storage.commit([StorageBatch(entries: commands(1, 1, size: 9000))])
        await withCheckedContinuation { copied in storage.whenCopied { copied.resume() } }
        storage.close()
        #expect(try #require(fileSize) >= Self.reserve + Self.reserve / 2)
    }
}
