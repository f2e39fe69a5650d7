import RaftMembership
import RaftMemory
import RaftTracing
import Synchronization
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The time for a checkpoint, and the progress of a restore")
struct CheckpointDeadlineTests {
    /// A file whose fsync runs a closure.
    private struct File: CheckpointFile {
        let sync: @Sendable () -> Void
        var program: UInt64 { 1 }

        func write(_ fill: ((UnsafeRawBufferPointer) throws -> Void) throws -> Void) throws {
            try fill { _ in }
            sync()
        }

        func open() -> (reader: any SnapshotReader, size: UInt64)? { nil }
        func remove() {}
    }

    /// A state that runs a closure before it writes its bytes.
    private struct View: SnapshotView {
        let size: Int
        let encode: @Sendable () -> Void

        func write(to sink: SnapshotSink) throws {
            encode()
            try sink.write([UInt8](repeating: 0, count: size))
        }
    }

    private static let second: UInt64 = 1_000_000_000
    private let environment = ManualEnvironment()
    private let events = MemorySink()

    private var warnings: [String] { events.events(of: .replayUnverified).map(\.message) }

    /// Lets time pass, while the driver's queue runs its alarms.
    private func pass(seconds: UInt64) {
        let end = environment.now() + seconds * Self.second
        while let alarm = environment.driver.alarm, alarm <= end {
            environment.set(alarm)
            environment.driver.ring()
        }
        environment.set(end)
    }

    private func makeCheck(syncSeconds: UInt64 = 0) throws -> ReplayCheck {
        ReplayCheck(
            File { pass(seconds: syncSeconds) }, of: "test", after: try MemoryStorage().recover(), isNewProgram: false,
            in: environment, tracer: RaftTracer(sink: events, level: .info))
    }

    /// Stops a node whose steps take these seconds.
    /// - Returns: For each completion, the seconds from the beginning of the stop, and the warnings by then.
    private func stop(handover: UInt64 = 0, encoding: UInt64 = 0, sync: UInt64 = 0, size: Int = 1) throws -> [[Int]] {
        let check = try makeCheck(syncSeconds: sync)
        let start = environment.now()
        check.shutdown.beginStop()
        pass(seconds: handover)
        check.shutdown.beginStop()
        let shutdownStart = environment.now()
        var state = FrameworkState()
        state.cluster = TestEngine.cluster
        let ends = DriverBench.Outcomes<[Int]>()
        check.save(View(size: size) { pass(seconds: encoding) }, at: state) {
            #expect(check.shutdown.deadline(ofShutdownAt: shutdownStart) > environment.now())
            ends.append(.success([Int((environment.now() - start) / Self.second), warnings.count]))
        }
        environment.machine.run()
        pass(seconds: 60)
        return ends.values
    }

    @Test("A checkpoint may take most of the 30 seconds of a stop (C20)")
    func slowState() throws {
        #expect(try stop(encoding: 24) == [[24, 0]])
        #expect(events.events(of: .replayCheckpoint).last?.message == "wrote the checkpoint in 24000 ms")
    }

    @Test("A later one is abandoned in time, with one warning before the process can exit (C20)", arguments: [0, 10])
    func tooSlow(handover: UInt64) throws {
        #expect(try stop(handover: handover, encoding: 40) == [[25, 1]])
        #expect(warnings.count == 1)
        #expect(warnings.first?.contains("too large") == true)
    }

    @Test("A small checkpoint is written even after a very long handover (C20)")
    func longHandover() throws { #expect(try stop(handover: 60, encoding: 3) == [[63, 0]]) }

    @Test("A disk that hangs holds a shutdown only for a few seconds (D5)")
    func hangingDisk() throws {
        #expect(try stop(sync: 100) == [[4, 1]])
        #expect(warnings.first?.contains("disk hangs") == true)
    }

    @Test("The fsync of a large checkpoint gets more time (C20)")
    func largeFile() throws { #expect(try stop(sync: 6, size: 30 << 20) == [[6, 0]]) }

    @Test("A shutdown that never reaches its checkpoint says so (C20, D5)")
    func busyStateMachine() throws {
        let check = try makeCheck()
        let start = environment.now()
        #expect(check.shutdown.deadline(ofShutdownAt: start) == start + 5 * Self.second)
        check.shutdownTimedOut()
        #expect(warnings.first?.contains("the checkpoint was not written") == true)
    }

    @Test("A restore logs how much it has decoded, at intervals")
    func restoreProgress() throws {
        let bytes = try BinaryCoder.encode(Array(1000..<9192))
        let source = SnapshotSource(count: UInt64(bytes.count)) { _ in bytes }
        let progress = ProgressLog(
            .snapshotRestore, "begun", at: 7, tracer: RaftTracer(sink: events, level: .info),
            clock: environment.readClock)
        source.onProgress = { remaining in
            pass(seconds: 1)
            progress.update("restoring", remaining: remaining, of: UInt64(bytes.count))
        }
        #expect(try source.decode([Int].self).count == 8192)
        #expect(events.events.map(\.message) == ["begun"] + [12, 37, 62, 87].map { "restoring: \($0) %" })
    }
}
