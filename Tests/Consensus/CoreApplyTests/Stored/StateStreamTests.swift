import RaftMembership
import Synchronization
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore
@testable import RaftMemory

@Suite("Snapshots that are streamed from a view", .timeLimit(.minutes(1)))
struct StateStreamTests {
    private static let mebibyte = 1 << 20
    private static let size = 24 * mebibyte

    /// The disk of a node, and what a stream has done with its view.
    private final class Disk: Sendable {
        let available = Atomic(1000 << 20)
        let retained = Atomic(0)
        let passes = Atomic(0)
        let writtenMebibytes = Atomic(0)
        let isReleased = Atomic(false)
        let spooled = Mutex<[UInt8]>([])
        let failure = Mutex<String?>(nil)

        /// Twice its reserve is 128 MiB.
        var space: DiskSpace { DiskSpace(total: 1 << 30, available: available.load(ordering: .relaxed)) }
    }

    /// A state in which each mebibyte repeats its number.
    private final class View: SnapshotView {
        let disk: Disk
        let isRepeatable: Bool

        init(_ disk: Disk, isRepeatable: Bool) {
            self.disk = disk
            self.isRepeatable = isRepeatable
        }

        deinit { disk.isReleased.store(true, ordering: .relaxed) }

        var retainedBytes: Int { disk.retained.load(ordering: .relaxed) }

        func write(to sink: SnapshotSink) throws {
            let pass = disk.passes.add(1, ordering: .relaxed).newValue
            for number in 0..<size / mebibyte {
                disk.writtenMebibytes.store(number, ordering: .relaxed)
                try sink.write([UInt8](repeating: UInt8(isRepeatable ? number : pass), count: mebibyte))
            }
        }
    }

    private final class Spool: SnapshotSpool {
        let disk: Disk
        init(_ disk: Disk) { self.disk = disk }
        func append(_ bytes: UnsafeRawBufferPointer) { disk.spooled.withLock { $0.append(contentsOf: bytes) } }
        func read(at offset: UInt64, count: Int) -> [UInt8] {
            disk.spooled.withLock { Array($0[Int(offset)..<Int(offset) + count]) }
        }
    }

    private let disk = Disk()

    private func open(isRepeatable: Bool = true) async throws -> (stream: StateStream, snapshot: Snapshot) {
        var place = StorageLocation(path: "test", space: { [disk] in disk.space })
        place.makeSpool = { [disk] _ in Spool(disk) }
        let time = Atomic<UInt64>(0)
        let context = StateStream.Context(
            queue: ThreadQueue(name: "test-stream"), clock: { time.add(1_000_000_000, ordering: .relaxed).newValue },
            budget: DiskBudget(place: place, stateDisk: { [disk] in disk.space }))
        let position = Snapshot(
            last: LogID(term: 1, index: 5), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three))
        let stream = StateStream(
            StateView(machine: View(disk, isRepeatable: isRepeatable), sessions: SessionTable(), applied: 5),
            as: position, in: context
        ) { [disk] error in disk.failure.withLock { $0 = "\(error)" } }
        let snapshot = try await withCheckedThrowingContinuation { continuation in
            stream.open { continuation.resume(with: $0) }
        }
        return (stream, snapshot)
    }

    /// Reads mebibytes of the body, and returns their checksum.
    @discardableResult
    private func read(_ range: Range<Int>, of stream: StateStream, after checksum: UInt32 = 0) async throws -> UInt32 {
        var checksum = checksum
        for number in range {
            let bytes = try await withCheckedThrowingContinuation { continuation in
                stream.read(at: UInt64(number * Self.mebibyte), count: Self.mebibyte) { continuation.resume(with: $0) }
            }
            checksum = bytes.withUnsafeBytes { CRC32C.checksum($0, after: checksum) }
        }
        return checksum
    }

    private var spooledBytes: Int { disk.spooled.withLock { $0.count } }
    private var passes: Int { disk.passes.load(ordering: .relaxed) }

    private func isReleased() async -> Bool { await eventually { [disk] in disk.isReleased.load(ordering: .relaxed) } }

    @Test("A view is serialised only as fast as it is read, needs no file, and is released at its end (S11)")
    func streaming() async throws {
        let (stream, snapshot) = try await open()
        let first = try await read(0..<8, of: stream)
        let written = disk.writtenMebibytes.load(ordering: .relaxed)
        #expect(written <= 8)
        #expect(try await read(8..<25, of: stream, after: first) == snapshot.checksum)
        #expect(await isReleased())
        #expect(passes == 2 && spooledBytes == 0)
    }

    @Test("A reader resumes within the window from memory, and before it with another pass (S6)")
    func rewinding() async throws {
        let (stream, snapshot) = try await open()
        let first = try await read(0..<2, of: stream)
        try await read(2..<12, of: stream)
        try await read(9..<12, of: stream)
        #expect(passes == 2)
        #expect(try await read(2..<25, of: stream, after: first) == snapshot.checksum)
        #expect(passes == 3)
    }

    @Test("A view that retains more than the unread part is spooled and released, without waiting for a read (S14)")
    func spooling() async throws {
        let (stream, snapshot) = try await open()
        disk.retained.store(10 * Self.mebibyte, ordering: .relaxed)
        var checksum = try await read(0..<12, of: stream)
        #expect(spooledBytes == 0)
        disk.retained.store(13 * Self.mebibyte, ordering: .relaxed)
        #expect(await isReleased())
        #expect((11 * Self.mebibyte...12 * Self.mebibyte).contains(spooledBytes))
        checksum = try await read(12..<25, of: stream, after: checksum)
        #expect(checksum == snapshot.checksum)
        await #expect(throws: StorageError.self) { try await read(0..<1, of: stream) }
    }

    @Test("If the spool does not fit, the view stays until its disk is nearly low, and then the reader fails (S14)")
    func lowDisk() async throws {
        let (stream, _) = try await open()
        disk.available.store(130 * Self.mebibyte, ordering: .relaxed)
        disk.retained.store(100 * Self.mebibyte, ordering: .relaxed)
        try await read(0..<4, of: stream)
        disk.available.store(127 * Self.mebibyte, ordering: .relaxed)
        let hasFailed = await eventually { [disk] in disk.failure.withLock { $0 != nil } }
        let failure = disk.failure.withLock { $0 ?? "" }
        #expect(hasFailed && failure.contains("retains 100 MiB"))
        #expect(await isReleased() && spooledBytes == 0)
        let error = await #expect(throws: StorageError.self) { try await read(4..<5, of: stream) }
        #expect(error?.code == .full)
    }

    @Test("A node whose disk is nearly low still gives a snapshot while its view retains little (S14)")
    func nearlyLowBefore() async throws {
        disk.available.store(80 * Self.mebibyte, ordering: .relaxed)
        disk.retained.store(Self.mebibyte, ordering: .relaxed)
        let (stream, snapshot) = try await open()
        #expect(try await read(0..<25, of: stream) == snapshot.checksum)
    }

    @Test("Releasing a stream releases its view")
    func cancelling() async throws {
        try await read(0..<2, of: try await open().stream)
        #expect(await isReleased())
        let failure = disk.failure.withLock { $0 }
        #expect(failure == nil)
    }

    @Test("No reader gets the end of a view that writes other bytes the second time (S1)")
    func notRepeatable() async throws {
        let (stream, _) = try await open(isRepeatable: false)
        let error = await #expect(throws: StorageError.self) { try await read(0..<25, of: stream) }
        #expect(error?.code == .misuse)
    }

    @Test(
        "A receiver needs space for the rest of the file, and for a state on disk beside it (S13)",
        arguments: [(nil, 0), (1, 70), (2, 20)] as [(UInt64?, UInt64)])
    func shortfall(stateDevice: UInt64?, expected: UInt64) {
        @Sendable func space(on device: UInt64) -> DiskSpace {
            var space = DiskSpace(total: 1000, available: 100)
            space.device = device
            return space
        }
        let budget = DiskBudget(
            place: StorageLocation(path: "test", space: { space(on: 1) }), stateDisk: { stateDevice.map(space) })
        let snapshot = Snapshot(
            last: LogID(term: 1, index: 5), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: LogID(term: 1, index: 1), membership: TestEngine.three), size: 120)
        #expect(budget.shortfall(for: snapshot, written: 70) == expected)
    }

    @Test(
        "A replacement needs space for the snapshot and for the state, however full this disk is (S13)",
        arguments: [(290, true, false), (250, true, true), (290, false, true), (560, false, false)])
    func replacement(megabytes: Int, sharesDisk: Bool, fits: Bool) {
        var log = DiskSpace(total: 600 << 20, available: 0)
        log.device = 1
        var state = log
        state.device = sharesDisk ? 1 : 2
        state.stateBytes = megabytes * 1_000_000
        let budget = DiskBudget(stateDisk: { [state] in state })
        #expect((budget.replacementShortfall(on: log) == 0) == fits)
    }
}
