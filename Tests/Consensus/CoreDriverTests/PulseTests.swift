import RaftMembership
import TestHelpers
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The pulse of an idle leader")
struct PulseTests {
    private struct Counter: StateMachine, Codable {
        var total = 0

        mutating func apply(_ amount: UInt8, at entry: EntryPosition) -> Int {
            total += Int(amount)
            return total
        }

        static func encodeCommand(_ command: UInt8, into bytes: inout [UInt8]) { bytes.append(command) }
        static func decodeCommand(_ bytes: UnsafeRawBufferPointer) -> UInt8 { bytes[0] }
    }

    /// Returns a leader without peers, whose log ends at entry 2.
    private func leader(_ options: RaftOptions = RaftOptions()) throws -> DriverBench {
        let bench = try DriverBench(options: options, machine: Counter(), keepsSnapshots: true)
        bench.lead()
        return bench
    }

    private func pass(seconds: UInt64, at bench: DriverBench) {
        let end = bench.environment.now() + seconds * 1_000_000_000
        while bench.environment.now() < end {
            bench.ring()
            bench.settle()
        }
    }

    /// Lets one deadline pass with a single heartbeat. Only the driver runs.
    private func skipDeadline(at bench: DriverBench) {
        bench.environment.set(bench.environment.now() + 5_000_000_000)
        bench.ring()
    }

    @Test("A pulse follows one deadline after the last entry, and writes postpone it (H5)")
    func deadline() throws {
        let bench = try leader()
        for _ in 0..<3 {
            bench.propose(1)
            pass(seconds: 4, at: bench)
        }
        #expect(bench.engine.log.last.index == 5)
        pass(seconds: 2, at: bench)
        #expect(bench.engine.appliedIndex == 6)
        pass(seconds: 10, at: bench)
        #expect(bench.engine.appliedIndex == 8)
    }

    @Test("A pulse has no timestamp, and the next command has the whole idle time (H5, K3)")
    func time() throws {
        let bench = try leader()
        let before = bench.driver.applyQueue.gauge.time
        pass(seconds: 6, at: bench)
        #expect(bench.engine.log.cachedEntries(from: 3, maxCount: 1)?.byteCount == EntryHeader.size)
        #expect(bench.driver.applyQueue.gauge.time == before)
        bench.propose(1)
        bench.settle()
        #expect(bench.driver.applyQueue.gauge.time >= before + 5_900_000_000)
    }

    @Test("A pulse is one write, and the commit index is still recorded after a command (H5, R8)")
    func writes() throws {
        let bench = try leader()
        pass(seconds: 3, at: bench)
        let before = bench.storage.commits.count
        pass(seconds: 20, at: bench)
        #expect(bench.storage.commits.count == before + 4)
        bench.propose(1)
        pass(seconds: 2, at: bench)
        #expect(bench.engine.hard.commitHint == 7)
    }

    @Test("Pulses do not count towards the snapshot trigger by time (H5)")
    func interval() throws {
        var options = RaftOptions()
        options.snapshotInterval = .seconds(2)
        let bench = try leader(options)
        pass(seconds: 14, at: bench)
        #expect(bench.engine.newestSnapshot == 2)
        bench.propose(1)
        pass(seconds: 3, at: bench)
        #expect(bench.engine.newestSnapshot == 5)
    }

    @Test("Entries that replace pulses do not count as pulses (H5)")
    func truncation() {
        var log = EngineLog(RecoveredLog())
        func append(_ kinds: EntryKind...) {
            var builder = EntryBatchBuilder(firstIndex: log.last.index.next)
            for kind in kinds {
                builder.append(kind, term: 1, payload: [])
            }
            log.append(builder.finish())
        }
        append(.command, .pulse, .pulse)
        #expect(log.hasOnlyPulses(after: 1, through: 3))
        #expect(!log.hasOnlyPulses(after: 0, through: 3))
        log.truncate(after: 2)
        append(.command)
        append(.pulse)
        #expect(!log.hasOnlyPulses(after: 2, through: 4))
    }

    @Test("No pulse is admitted in the last step of a transfer, or without disk space (H5, T1, D4, D15)")
    func admission() {
        #expect(Admission.admitsPulse(.init(role: .leader, term: 1, holdsCommands: true)))
        #expect(Admission.admitsPulse(.init(role: .leader, term: 1, isSwitchingLibrary: true)))
        #expect(!Admission.admitsPulse(.init(role: .transferring, term: 1)))
        #expect(!Admission.admitsPulse(.init(role: .leader, term: 1, isLogFull: true)))
        #expect(!Admission.admitsPulse(.init(role: .leader, term: 1, isQuorumLowOnSpace: true)))
    }

    @Test("Pulses stop on a full disk, and resume when it has space (H5, D4)")
    func fullDisk() throws {
        let bench = try leader()
        bench.storage.isFull = true
        pass(seconds: 17, at: bench)
        #expect(bench.engine.log.last.index == 3)
        bench.storage.isFull = false
        pass(seconds: 12, at: bench)
        #expect(bench.engine.appliedIndex > 3)
    }

    @Test("Pulses do not pile up behind a hung disk (H5)")
    func hungDisk() throws {
        let bench = try leader()
        for _ in 0..<2 * PulseSchedule.maximumBacklog {
            skipDeadline(at: bench)
        }
        #expect(bench.engine.log.last.index - bench.engine.commitIndex == PulseSchedule.maximumBacklog)
    }

    @Test("The log on disk and its cache stay bounded in an idle month (H5)", .slow)
    func month() throws {
        // Outside the proofs, days and the snapshot trigger are shortened alike.
        let scale = isProving ? 1 : 160
        var options = RaftOptions()
        options.snapshotEntries /= scale
        options.logRetained /= scale
        let bench = try leader(options)
        for _ in 0..<30 {
            for _ in 0..<17_280 / scale {
                skipDeadline(at: bench)
                bench.settle()
            }
            let stored = try bench.storage.recover().terms
            try #require(stored.last.index - stored.base.index <= options.snapshotEntries + options.logRetained)
            try #require(bench.engine.log.cache.byteCount <= 300 * EntryHeader.size)
        }
        #expect(bench.engine.newestSnapshot.rawValue == UInt64(5 * options.snapshotEntries))
    }
}
