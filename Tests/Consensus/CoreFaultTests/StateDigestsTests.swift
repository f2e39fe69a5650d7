import RaftMembership
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Digests of the state")
struct StateDigestsTests {
    private final class Queue: SerialQueue {
        let jobs = Mutex<[any Job]>([])
        func schedule(_ job: any Job) { jobs.withLock { $0.append(job) } }
        let paused = Atomic<UInt64>(0)
        func pause(nanoseconds: UInt64) -> Bool { paused.add(nanoseconds, ordering: .relaxed).newValue > 0 }
        func run() { while let job = jobs.withLock({ $0.popLast() }) { job.run() } }
    }

    private final class Counter: Sendable {
        let value = Atomic(0)
    }

    private struct View: SnapshotView {
        var hasReproducibleDigest = true
        /// The retained bytes at the first measurement, and their growth before the second.
        var inheritedBytes = 0
        var growth = 0
        let measurements = Counter()
        var retainedBytes: Int {
            inheritedBytes + (measurements.value.add(1, ordering: .relaxed).oldValue > 0 ? growth : 0)
        }
        var body: @Sendable (SnapshotSink) throws -> Void = { try $0.write([1]) }
        func write(to sink: SnapshotSink) throws { Issue.record("a digest uses writeForDigest") }
        func writeForDigest(to sink: SnapshotSink) throws { try body(sink) }
    }

    private let queue = Queue()
    private let digests: StateDigests

    init() {
        // Each look at the clock takes 5 ms, and 100 MiB of a disk of 2 GiB are free above the reserve.
        let time = Atomic<UInt64>(0)
        let budget = DiskBudget(stateDisk: { DiskSpace(total: 2 << 30, available: 356 << 20) }, reserve: 256 << 20)
        digests = StateDigests(
            after: LogID(term: 1, index: 1), budget: budget,
            clock: { time.add(5_000_000, ordering: .relaxed).newValue }
        ) { [queue] in queue }
    }

    private func begin(_ index: LogIndex, _ view: View = View(), isScrub: Bool = false) {
        digests.begin(at: LogID(term: 1, index: index), version: 1, kind: isScrub ? .scrub : .verify) { view }
    }

    @Test(
        "Only a scrub is throttled, and only while its view is cheap (C19)", arguments: [false, true], [0, 40 << 20])
    func throttle(isScrub: Bool, retainedBytes: Int) {
        begin(
            2, View(inheritedBytes: 50 << 20, growth: retainedBytes) { for _ in 1...10 { try $0.yield() } },
            isScrub: isScrub)
        queue.run()
        #expect(digests.digest(at: 2) == .value(hash: hash([])))
        let paused = queue.paused.load(ordering: .relaxed)
        #expect(paused == (isScrub && retainedBytes == 0 ? 10 * 20_000_000 : 0))
    }

    @Test("A scrub for which a node on probation waits is not throttled, and shows its progress (H7)")
    func urgent() {
        digests.setUrgent(true)
        let view = View(growth: 70 << 20) { [digests] sink in
            for step in 1...10 {
                try sink.yield()
                #expect(digests.latest.last?.progress == step)
            }
        }
        begin(2, view, isScrub: true)
        queue.run()
        #expect(digests.digest(at: 2) == .value(hash: hash([])))
        #expect(queue.paused.load(ordering: .relaxed) == 0)
    }

    @Test(
        "A member whose view retains too much is not compared (C19, S14)",
        arguments: [(false, 70, true), (true, 70, false), (false, 101, false)])
    func costlyView(isScrub: Bool, mebibytes: Int, isCompared: Bool) {
        begin(2, View(growth: mebibytes << 20), isScrub: isScrub)
        queue.run()
        #expect((digests.digest(at: 2) == .value(hash: hash([1]))) == isCompared)
        #expect(isCompared || "\(digests.digest(at: 2) as Any)".contains("\(mebibytes) MiB"))
    }

    @Test("A digest has a value, also if its view does not declare it reproducible (C16)", arguments: [false, true])
    func declaration(isReproducible: Bool) {
        begin(2, View(hasReproducibleDigest: isReproducible), isScrub: true)
        queue.run()
        #expect(digests.digest(at: 2) == .value(hash: hash([1])))
        #expect(digests.latest.last?.isReproducible == isReproducible)
    }

    @Test("A Codable state is tested only in a retest, and after a test that has failed (C16)")
    func roundTrips() {
        /// Encodes its set in another order each time.
        struct Unsorted: Codable {
            var numbers: Set<Int>
            init(_ numbers: Set<Int>) { self.numbers = numbers }
            init(from decoder: any Decoder) throws { numbers = Set(try [Int](from: decoder)) }
            func encode(to encoder: any Encoder) throws { try numbers.shuffled().encode(to: encoder) }
        }
        let sorted: any SnapshotView = CodableView(machine: ["numbers": Set(1...20)])
        let unsorted: any SnapshotView = CodableView(machine: Unsorted(Set(1...20)))
        let steps: [(ComparisonKind, any SnapshotView, Bool?)] = [
            (.verify, unsorted, nil), (.scrub, unsorted, nil), (.retest, unsorted, false), (.scrub, unsorted, false),
            (.scrub, sorted, true), (.scrub, sorted, nil), (.retest, sorted, true),
        ]
        for (step, (kind, view, isReproducible)) in steps.enumerated() {
            digests.begin(at: LogID(term: 1, index: LogIndex(2) + step), version: 1, kind: kind) { view }
            queue.run()
            #expect(digests.latest.last?.isReproducible == isReproducible, "step \(step)")
        }
    }

    private func hash(_ bytes: [UInt8], inPiecesOf size: Int = 1 << 20) -> UInt64 {
        var hash = XXH64()
        for start in stride(from: 0, to: bytes.count, by: size) {
            bytes[start..<min(start + size, bytes.count)].withUnsafeBytes { hash.add($0) }
        }
        return hash.value
    }

    @Test(
        "The hash equals that of the library xxHash, however the bytes are split",
        arguments: [
            (0, 0xEF46_DB37_51D8_E999), (3, 0x9FF7_0A63_5A62_09AB), (31, 0x0F18_7C62_B1E7_22B7),
            (32, 0x91B0_CB09_31A8_C629), (77, 0xC4CE_4E3A_D65F_6DE0), (1000, 0x2527_5608_A9CF_C168),
        ] as [(Int, UInt64)])
    func vectors(count: Int, expected: UInt64) {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 * 7) }
        for size in [1, 5, 32, 33, 70, 1000] { #expect(hash(bytes, inPiecesOf: size) == expected) }
    }

    @Test("An entry that the log had at the start costs no digest, but one that replaces it does (C16)")
    func replay() {
        begin(1)
        #expect(digests.digest(at: 1) == nil)
        digests.begin(at: LogID(term: 2, index: 1), version: 1) { View() }
        queue.run()
        #expect(digests.digest(at: 1) == .value(hash: hash([1])))
    }

    @Test("While a digest is computed only the newest other one waits, and old results are forgotten (C16)")
    func bounds() {
        begin(2, View { _ in for index: LogIndex in [3, 4] { begin(index) } })
        queue.run()
        #expect(digests.digest(at: 2) == .value(hash: hash([])))
        #expect(digests.digest(at: 3) == .replaced)
        #expect(digests.digest(at: 4) == .value(hash: hash([1])))
        for offset in 1..<StateDigests.limit { begin(LogIndex(4) + offset) }
        #expect(digests.digest(at: 3) == nil && digests.digest(at: 4) != nil)
    }

    @Test("A state machine without snapshots has no digest, and says so (C16)")
    func withoutSnapshots() {
        digests.begin(at: LogID(term: 1, index: 2), version: 1) { nil }
        #expect(digests.digest(at: 2) == .missing(reason: "its state machine does not support snapshots"))
    }

    @Test("A shutdown ends a digest at its next piece, and an incomplete digest has no value")
    func cancellation() {
        let view = View { sink in
            digests.stop()
            #expect(throws: CancellationError.self) { try sink.write([UInt8](repeating: 0, count: 1 << 20)) }
        }
        begin(2, view)
        queue.run()
        #expect(digests.digest(at: 2) == .missing(reason: "its state could not be read: CancellationError()"))
    }

    @Test("A state on disk is committed at the entry, and its digest has none of the later commands (C16)")
    func endsBatch() throws {
        var builder = EntryBatchBuilder(firstIndex: 1)
        for number in [5, 6, nil, 7, 8] {
            if let number {
                builder.append(.command, term: 1, extensions: [], payload: try StoredList.encoded(number))
            } else {
                let time = EntryExtensions(leaderTime: 1).encode()
                builder.append(.session, term: 1, extensions: time, payload: ControlCommand.digest.encode())
            }
        }
        let disk = ListDisk()
        let machine = StoredList(disk)
        let applier = Applier(
            machine,
            stored: StoredState(try StateStore(opening: machine), readers: ReaderPool(limit: 0) { ManualQueue() }),
            in: ApplierContext(queue: queue, storage: CountingStorage(), report: { _ in }),
            calls: ApplierCalls(digests: digests))
        applier.submit(.apply(through: 5, entries: [builder.finish()], waiters: WaiterQueue()))
        queue.run()
        #expect(disk.numbers == [5, 6, 7, 8] && disk.now.rollbacks == 0)
        var bytes: [UInt8] = []
        let sink = SnapshotSink(pieceSize: 1) { bytes += $0 }
        try sink.encode([5, 6])
        #expect(digests.digest(at: 3) == .value(hash: hash(bytes)))
    }
}
