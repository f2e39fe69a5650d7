@testable import CoreTestHelpers
@testable import RaftCore
import RaftMembership
import Synchronization
import TestHelpers
import Testing

@Suite("A command that crashes its trial")
struct CrashingTrialTests {
    /// Starts the only voter of a cluster, with the crash file that its last process has left.
    private static func start(
        _ crashes: CrashCounter, _ list: HeavyList = HeavyList(), options: RaftOptions = RaftOptions(),
        log: EntryBatch? = nil
    ) throws -> DriverBench {
        crashes.start(program: 1)
        let bench = try DriverBench(options: options, machine: list, crashes: crashes, log: log)
        bench.lead()
        return bench
    }

    private static func payload(_ number: Int) throws -> [UInt8] {
        try HeavyList.encoded(HeavyList.Command(number: number))
    }

    /// Proposes a number, and returns the error; nil if it was applied.
    private static func propose(_ number: Int, at bench: DriverBench) throws -> RaftError? {
        let outcomes = DriverBench.Outcomes<Int>()
        bench.driver.submit(
            proposal: CallbackProposal<Int>(payload: try payload(number)) { outcomes.append($0.map(\.output)) })
        bench.settle()
        try #require(outcomes.results.count == 1)
        return outcomes.errors.first
    }

    /// Returns the crash file of a process that has died during the trial of a number.
    private static func crash(during number: Int, after crashes: CrashCounter = CrashCounter()) throws -> CrashCounter {
        let list = HeavyList()
        let files = DriverBench.Outcomes<CrashCounter>()
        list.whilePreparing.withLock { $0 = { files.append(.success(crashes.copied())) } }
        _ = try propose(number, at: start(crashes, list))
        return try #require(files.values.first)
    }

    @Test("A node rejects the commands during whose trials it has died, and no other (C21)")
    func rejection() throws {
        let bench = try Self.start(Self.crash(during: 101, after: Self.crash(during: 100)))
        #expect(try Self.propose(100, at: bench) == .trialCrashed)
        #expect(try Self.propose(101, at: bench) == .trialCrashed)
        #expect(try Self.propose(102, at: bench) == nil)
    }

    @Test("The rejection expires five minutes after the start, and a successful trial clears the record (C21)", .slow)
    func expiry() throws {
        let crashes = try Self.crash(during: 100)
        let bench = try Self.start(crashes)
        // The clock of a bench starts at one second.
        for (second, error) in [(299, .trialCrashed), (302, nil)] as [(UInt64, RaftError?)] {
            while bench.environment.now() < Instant(nanoseconds: second * 1_000_000_000) {
                bench.ring()
                bench.settle()
            }
            #expect(try Self.propose(100, at: bench) == error)
        }
        #expect(try Self.propose(100, at: Self.start(crashes.copied())) == nil)
    }

    @Test("A crash after a trial has failed does not count (C21)")
    func failedTrial() throws {
        let crashes = CrashCounter()
        let error = try #require(try Self.propose(HeavyList.unreadable, at: Self.start(crashes)))
        #expect(try Self.propose(HeavyList.unreadable, at: Self.start(crashes.copied())) == error)
    }

    @Test("A clean shutdown during a trial does not count (C21)")
    func cleanShutdown() throws {
        let crashes = CrashCounter()
        let bench = try Self.start(crashes)
        crashes.beginTrial(of: 7)
        #expect(bench.stop())
        crashes.start(program: 1)
        #expect(crashes.crashedTrials.isEmpty)
    }

    #if TestBuild
    @Test("An equal command in the log is no evidence of a crash (C21)")
    func earlierCommand() throws {
        let rule: RuleCheck = (.inferCrashFromLog, Self.triesEarlierCommand)
        try check(rule)
    }

    private static func triesEarlierCommand(_ options: RaftOptions) throws -> Bool {
        var log = EntryBatchBuilder(firstIndex: 1)
        TestEngine.append(TestEngine.membership([1]), term: 1, to: &log)
        log.append(.command, term: 1, payload: try payload(100))
        return try propose(100, at: start(CrashCounter(), options: options, log: log.finish())) == nil
    }
    #endif
}
