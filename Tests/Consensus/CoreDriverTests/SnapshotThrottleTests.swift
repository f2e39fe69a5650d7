import RaftMembership
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Snapshot throttling")
struct SnapshotThrottleTests {
    private static let piece = SnapshotThrottle.pieceBytes

    /// A worker whose pauses take no time. Something happens to the node in each of them.
    private final class Worker: SerialQueue {
        let throttle = SnapshotThrottle()
        private let count = Atomic(0)
        private let change: @Sendable (_ pause: Int, inout SnapshotThrottle.Load) -> Void

        init(
            _ load: SnapshotThrottle.Load = SnapshotThrottle.Load(),
            inEachPause change: @escaping @Sendable (Int, inout SnapshotThrottle.Load) -> Void = {
                $1.appendedBytes += 1
            }
        ) {
            throttle.load = load
            self.change = change
        }

        func schedule(_ job: any Job) { job.run() }

        func pause(nanoseconds: UInt64) -> Bool {
            change(count.add(1, ordering: .relaxed).newValue, &throttle.load)
            return true
        }

        /// Returns the number of pauses for a snapshot.
        /// - Parameter growth: The bytes that are appended right after its start.
        func pauses(
            pieces: Int, of size: Int = SnapshotThrottleTests.piece, growth: UInt64 = 1, roundRobin: Bool = true
        ) -> Int {
            var progress = throttle.begin(roundRobin: roundRobin)
            throttle.load.appendedBytes += growth
            for _ in 0..<pieces { throttle.wait(before: size, &progress, on: self) }
            return count.load(ordering: .relaxed)
        }
    }

    private static let outsideSlot = SnapshotThrottle.Load(isInSlot: false)

    @Test("A node without writes never pauses, also out of turn (S12)")
    func idle() {
        #expect(Worker(Self.outsideSlot).pauses(pieces: 100, growth: 0) == 0)
    }

    @Test("While entries are appended, the pauses depend on the bytes and not on the size of pieces (S12)")
    func busy() {
        #expect(Worker().pauses(pieces: 100) == 100)
        #expect(Worker().pauses(pieces: 400, of: Self.piece / 4) == 100)
        #expect(Worker().pauses(pieces: 25, of: 4 * Self.piece) == 100)
        #expect(Worker(Self.outsideSlot).pauses(pieces: 1, of: Self.piece - 1) == 0)
    }

    @Test("A routine snapshot waits for its turn, but not after the writes have ended, and not for ever (S12)")
    func waitsForSlot() {
        let untilSlot = Worker(Self.outsideSlot) { pause, load in
            load.appendedBytes += 1
            load.isInSlot = pause >= 200
        }
        #expect(untilSlot.pauses(pieces: 3) == 202)
        #expect(Worker(Self.outsideSlot) { _, _ in }.pauses(pieces: 1000) == SnapshotThrottle.quietPauses)
        #expect(Worker(Self.outsideSlot).pauses(pieces: 3) == SnapshotThrottle.maximumSlotPauses + 2)
    }

    @Test("A peer's snapshot needs no turn, and an urgent one does not pause (S12)")
    func withoutSlot() {
        #expect(Worker(Self.outsideSlot).pauses(pieces: 10, roundRobin: false) == 10)
        #expect(Worker(SnapshotThrottle.Load(isInSlot: false, urgency: .awaited)).pauses(pieces: 10) == 10)
        let untilCall = Worker(Self.outsideSlot) { pause, load in
            load.appendedBytes += 1
            if pause == 7 { load.urgency = .urgent }
        }
        #expect(untilCall.pauses(pieces: 10) == 7)
    }

    @Test(
        "The log grows by half the snapshot without a turn, and by a quarter with one (S12)",
        arguments: [(false, 2), (true, 4)] as [(Bool, UInt64)])
    func minimumRate(isInSlot: Bool, divisor: UInt64) {
        let size = UInt64(1000 * Self.piece)
        let step = UInt64(1 << 20)
        let worker = Worker(SnapshotThrottle.Load(isInSlot: isInSlot)) { $1.appendedBytes += step }
        _ = worker.pauses(pieces: 1000)
        let bound = size / divisor + SnapshotThrottle.graceBytes
        #expect((bound - step...bound + step).contains(worker.throttle.load.appendedBytes))
    }

    // MARK: In the engine

    @Test("Exactly one voter has the turn at each index, and each gets one (S12)")
    func turns() throws {
        var nodes = try (1...3).map { try TestEngine($0, commit: 1) }
        let terms = [Term](repeating: 1, count: Int(RaftEngine.entriesPerSnapshotSlot))
        for turn in 0..<4 {
            #expect(nodes.indices.filter { nodes[$0].engine.isInSnapshotSlot } == [turn % 3])
            for at in nodes.indices {
                let request = nodes[at].append(
                    1, after: nodes[at].engine.log.last, terms, sequence: UInt64(turn + 1))
                nodes[at].receive(request, from: at == 1 ? 1 : 2)
                nodes[at].persist()
            }
        }
    }

    @Test("A call, a full disk, and a log that outgrows a small disk make a snapshot urgent (S12, D14)")
    func urgency() throws {
        var node = try TestEngine(commit: 1)
        node.updateCondition { $0.logCapacity = 400 }
        node.receive(node.append(1, after: TestEngine.id(1, 1), [1, 1], commit: 3))
        node.persist()
        try #require(node.engine.snapshots.taking != nil)
        #expect(node.engine.snapshotUrgency == .routine)
        var called = node
        called.step(.snapshotRequested(CallID(rawValue: 1), compacts: false))
        #expect(called.engine.snapshotUrgency == .urgent)
        var grown = node
        grown.receive(node.append(1, after: TestEngine.id(3, 1), [1, 1], sequence: 2))
        #expect(grown.engine.snapshotUrgency == .urgent)
        node.receive(node.append(1, after: TestEngine.id(3, 1), [1], sequence: 2))
        #expect(node.engine.snapshotUrgency == .routine)
        node.rejectWrite()
        #expect(node.engine.snapshotUrgency == .urgent)
    }

    @Test("A leader needs no turn while a peer needs a snapshot, unless that peer is silent (S12)")
    func awaited() throws {
        var leader = try TestEngine(commit: 1)
        leader.lead()
        for peer: UInt64 in [2, 3] { leader.receive(leader.matched(2, by: peer), from: peer) }
        #expect(leader.engine.snapshotUrgency == .routine)
        leader.engine.peers[2].mode = .snapshot
        #expect(leader.engine.snapshotUrgency == .awaited)
        leader.pass(milliseconds: 60_000)
        leader.receive(leader.matched(2, by: 2), from: 2)
        #expect(leader.engine.role == .leader && leader.engine.snapshotUrgency == .routine)
    }

    // MARK: In the driver

    /// A state machine with a snapshot of four pieces, which it writes at once after `willWrite`.
    private struct LargeMachine: StateMachine, SnapshotView {
        final class Hook: @unchecked Sendable {
            // Unchecked, because the test has one thread.
            var willWrite: () -> Void = {}
        }
        let hook = Hook()
        var isInline: Bool { true }

        func apply(_ command: UInt8, at entry: EntryPosition) -> Int { 0 }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { 0 }
        func snapshot() -> (any SnapshotView)? { self }
        func write(to sink: SnapshotSink) throws {
            hook.willWrite()
            try sink.write([UInt8](repeating: 0, count: 4 * SnapshotThrottleTests.piece))
        }
    }

    @Test("A node pauses its snapshot only if entries arrive meanwhile (S12)", arguments: [false, true])
    func driver(isBusy: Bool) throws {
        var options = RaftOptions()
        options.snapshotEntries = 4
        let machine = LargeMachine()
        let bench = try DriverBench(options: options, machine: machine, keepsSnapshots: true)
        bench.lead()
        machine.hook.willWrite = { [unowned bench] in
            if isBusy { bench.propose(1) }
            bench.environment.driver.run()
        }
        bench.propose(1, 2)
        bench.settle()
        #expect(bench.engine.newestSnapshot == 4)
        #expect(bench.environment.machine.pauses == (isBusy ? 4 : 0))
    }
}
