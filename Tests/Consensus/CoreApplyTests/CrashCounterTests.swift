import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

extension CrashCounter {
    /// Simulates a crash during this work, and starts the next process.
    fileprivate func crash(at work: StateMachineWork, next program: UInt64 = 1) {
        begin(work)
        start(program: program)
    }

    /// Returns the counter of a program that has crashed three times during this work.
    static func crashed(at work: StateMachineWork) -> CrashCounter {
        let counter = CrashCounter()
        counter.start(program: 1)
        for _ in 1...3 { counter.crash(at: work) }
        return counter
    }
}

@Suite("Counting crashes of the state machine")
struct CrashCounterTests {
    private let counter = CrashCounter()

    init() { counter.start(program: 1) }

    @Test("After three crashes at one entry, no later process may apply it (C12)")
    func limit() {
        for count in 1...3 as ClosedRange<UInt64> {
            #expect(counter.barrier == nil)
            counter.crash(at: .applying(7))
            #expect(counter.count == count && counter.lastCrash == .applying(7))
        }
        #expect(counter.barrier == .applying(7))
        counter.start(program: 1)
        #expect(counter.barrier == .applying(7))
    }

    @Test("Crashes at other entries, and outside of the state machine, do not count (C12)")
    func elsewhere() {
        counter.crash(at: .applying(7))
        counter.crash(at: .applying(7))
        counter.begin(.applying(7))
        counter.end()
        counter.start(program: 1)
        #expect(counter.count == 2)
        counter.crash(at: .restoring(7))
        #expect(counter.count == 1 && counter.lastCrash == .restoring(7))
    }

    private struct EmptyMachine: StateMachine, Codable {
        func apply(_ command: Int, at entry: EntryPosition) -> Int { command }
        func restore(from source: SnapshotSource) {}
    }

    @Test("Restoring a snapshot forgets the crashes at this snapshot, and no others (C12)", arguments: [true, false])
    func restored(isSameWork: Bool) throws {
        for _ in 1...2 { counter.crash(at: isSameWork ? .restoring(7) : .applying(8)) }
        let snapshot = Snapshot(
            last: TestEngine.id(7, 1), cluster: TestEngine.cluster,
            configuration: LoggedMembership(id: TestEngine.id(1, 1), membership: TestEngine.three))
        try StateMachineRestoration(snapshot, EmptyMachine(), crashes: counter)
            .restore([], from: SnapshotSource(count: 0) { _ in [] })
        #expect(counter.count == (isSameWork ? 0 : 2))
    }

    @Test("After an orderly stop, a halted node tries once more (C12)")
    func orderlyStop() throws {
        let crashes = CrashCounter.crashed(at: .applying(3))
        let bench = try DriverBench(crashes: crashes)
        bench.lead()
        bench.propose(1)
        bench.settle()
        #expect(bench.engine.halt?.index == 3)
        #expect(bench.stop())
        crashes.start(program: 1)
        #expect(crashes.barrier == nil)
        crashes.crash(at: .applying(3))
        #expect(crashes.barrier == .applying(3))
    }

    @Test("With another memory limit, a node tries once more (C12)", arguments: [true, false])
    func memoryLimit(hasHalted: Bool) {
        for _ in 1...2 { counter.crash(at: .restoring(7)) }
        counter.begin(.restoring(7))
        if hasHalted { counter.start(program: 1) }
        counter.start(program: 1, memoryLimits: 5)
        #expect(counter.barrier == nil)
        counter.begin(.restoring(7))
        counter.start(program: 1, memoryLimits: 5)
        #expect(counter.barrier == .restoring(7))
    }

    @Test("The last eight trials during which a process has died are kept, each once (C21)")
    func trials() {
        for fingerprint in [1, 2, 3, 4, 5, 6, 7, 8, 9, 5] as [UInt64] {
            counter.beginTrial(of: fingerprint)
            counter.start(program: 1)
        }
        counter.start(program: 1)
        #expect(counter.crashedTrials == [5, 9, 8, 7, 6, 4, 3, 2])
        #expect(counter.lastCrash == nil)
    }

    @Test("Neither an applied entry nor the return of a cancelled trial hides the running trial (C12, C21)")
    func overlappingTrials() {
        counter.beginTrial(of: 1)
        counter.beginTrial(of: 2)
        counter.endTrial(of: 1)
        counter.begin(.applying(7))
        counter.end()
        counter.start(program: 1)
        #expect(counter.crashedTrials == [2])
    }

    @Test("Another program or memory limit forgets the crashed trials (C21)", arguments: [true, false])
    func trialsAfterRemedy(isNewProgram: Bool) {
        counter.beginTrial(of: 1)
        counter.start(program: 1)
        counter.beginTrial(of: 2)
        counter.start(program: isNewProgram ? 2 : 1, memoryLimits: isNewProgram ? 0 : 5)
        #expect(counter.crashedTrials.isEmpty)
    }

    @Test("A changed program begins a new count (C12)")
    func program() {
        for _ in 1...3 { counter.crash(at: .applying(7)) }
        counter.start(program: 2)
        #expect(counter.barrier == nil)
        counter.crash(at: .applying(7), next: 2)
        #expect(counter.count == 1)
        // A crash of the former program does not count for this one.
        counter.crash(at: .applying(7), next: 3)
        #expect(counter.count == 0)
    }
}
