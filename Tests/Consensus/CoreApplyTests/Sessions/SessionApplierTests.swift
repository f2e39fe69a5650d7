import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("The applier executes each session command once (W4)")
struct SessionApplierTests {
    private func call(_ serial: UInt64, _ session: SessionID, lowest: UInt64 = 1) -> SessionCall {
        SessionCall(session: session, serial: serial, lowestUnanswered: lowest)
    }

    @Test("Every attempt gets the output or the refusal of the first attempt, with its index (W4)")
    func repeated() throws {
        let bench = SessionBench(Adder())
        let session = bench.open()
        #expect(bench.gauge.sessions == 0)
        let first = try #require(try bench.propose(5, call(1, session))?.get())
        #expect(first.output == 5 && first.index == 2)
        #expect(bench.gauge.sessions == 1)
        _ = try bench.propose(1, nil)
        let again = try #require(try bench.propose(5, call(1, session))?.get())
        #expect(again.output == 5 && again.index == 2)
        for _ in 0..<2 {
            guard case .failure(let error) = try bench.propose(99, call(2, session)) else {
                Issue.record("99 was not refused")
                return
            }
            #expect(error.code == .refused && error.message == "not 99" && error.outcome == .committed)
        }
        #expect(try bench.look().total == 6)
        #expect(try bench.look().applied == 3)
    }

    @Test("A command of an expired, closed or unknown session is refused and not executed (W4)")
    func expired() throws {
        let bench = SessionBench(Adder())
        let session = bench.open(SessionTableTests.limits(timeout: 1_000_000))
        let closed = bench.open(SessionTableTests.limits(timeout: 1_000_000))
        bench.append(.session, EntryExtensions(leaderTime: 1), payload: ControlCommand.close(closed).encode())
        #expect(try bench.propose(5, call(1, session))?.get().output == 5)
        for call in [call(1, session), call(1, closed), call(1, SessionID(index: 90, nonce: 1))] {
            guard case .failure(let error) = try bench.propose(5, call, at: 2_000_000) else {
                Issue.record("a command of a session that is not open was executed")
                return
            }
            #expect(error.code == .sessionExpired && error.outcome == .rejected)
        }
        #expect(try bench.look().total == 5)
        #expect(bench.gauge.sessions == 0)
    }

    @Test("If all sessions are in use, a new one is refused as overloaded, and none expires (W4)")
    func tooMany() throws {
        let bench = SessionBench(Adder())
        let limits = SessionTableTests.limits(timeout: 60_000_000, sessions: 1)
        let session = try #require(try bench.openWaiting(limits, at: 1)?.get())
        guard case .failure(let error) = bench.openWaiting(limits, at: 900_000) else {
            Issue.record("a second session was opened")
            return
        }
        #expect(error.code == .overloaded && error.outcome == .rejected)
        #expect(try bench.propose(5, call(1, session.id), at: 1_000_000)?.get().output == 5)
        #expect(try bench.openWaiting(limits, at: 9_000_000)?.get() != nil)
        #expect(bench.gauge.sessions == 1)
    }

    @Test("Sessions survive a snapshot, and are restored with the state machine (W4, S2)")
    func snapshot() throws {
        let bench = SessionBench(Adder())
        let session = bench.open()
        _ = try bench.propose(5, call(1, session))
        let view = try bench.view()
        _ = try bench.propose(7, call(2, session))

        let other = SessionBench(Adder())
        try other.install(view, log: Array(bench.log.prefix(2)))
        #expect(other.gauge.sessions == 1)
        #expect(try other.propose(5, call(1, session))?.get().output == 5)
        #expect(try other.propose(7, call(2, session))?.get().output == 12)
        #expect(try other.look().applied == 2)
    }

    @Test("If a snapshot contains a forwarded command, its call ends with the stored output (W7, S2)")
    func forwardedInSnapshot() throws {
        let run = MemberRun(member: TestEngine.member(1), start: 1)
        let ahead = SessionBench(Adder())
        for serial: UInt64 in [1, 2] {
            let call = ForwardedCall(run: run, serial: serial, lowestUnanswered: 1)
            ahead.append(.command, EntryExtensions(forwarded: call), payload: try Adder.encoded(5))
        }
        ahead.apply()
        let behind = SessionBench(Adder())
        let outcomes = DriverBench.Outcomes<Int>()
        for _ in 0..<3 {
            let proposal = CallbackProposal<Int>(payload: []) { outcomes.append($0.map(\.output)) }
            #expect(behind.forwarded.add(proposal, of: run, until: .distantFuture, EngineOptions()))
        }
        try behind.install(ahead.view(), log: ahead.log)
        #expect(outcomes.values == [5, 10] && behind.forwarded.lowest == 3)
    }

    @Test(
        "A rejection that a snapshot covers is still reported as rejected (W8, C21)",
        arguments: ControlCommand.rejectionCodes)
    func rejectionInSnapshot(code: RaftError.Code) throws {
        let run = MemberRun(member: TestEngine.member(1), start: 1)
        let call = ForwardedCall(run: run, serial: 1, lowestUnanswered: 1)
        let ahead = SessionBench(Adder())
        ahead.append(
            .session, EntryExtensions(leaderTime: 1, forwarded: call),
            payload: ControlCommand.reject(code, message: "no").encode())
        ahead.apply()
        let behind = SessionBench(Adder())
        let outcomes = DriverBench.Outcomes<Int>()
        let proposal = CallbackProposal<Int>(payload: []) { outcomes.append($0.map(\.output)) }
        #expect(behind.forwarded.add(proposal, of: run, until: .distantFuture, EngineOptions()))
        try behind.install(ahead.view(), log: ahead.log)
        let error = try #require(outcomes.errors.first)
        #expect(error.code == code)
        #expect(error.outcome == .rejected)
        #expect(error.message == "no")
    }

    @Test("Replaying the log gives the same sessions, byte for byte (W4)")
    func replay() throws {
        let bench = SessionBench(Adder())
        let session = bench.open()
        for serial: UInt64 in [1, 2, 2, 3, 1] { _ = try bench.propose(Int(serial), call(serial, session, lowest: 1)) }
        let other = SessionBench(Adder())
        for entry in bench.log {
            other.append(
                entry.kind(at: 0), try #require(entry.extensions(at: 0)),
                payload: entry.withPayload(at: 0) { Array($0) })
        }
        other.apply()
        #expect(try other.view().sessions.encode() == bench.view().sessions.encode())
        #expect(try other.look().total == bench.look().total)
    }

    @Test("A state machine learns each entry once, with its index and the log's time, which never decreases (C4)")
    func positions() throws {
        struct Diary: StateMachine {
            var entries: [EntryPosition] = []
            var commands: [LogIndex] = []
            mutating func advance(to entry: EntryPosition) { entries.append(entry) }
            mutating func apply(_ command: Int, at entry: EntryPosition) -> Int {
                entries.append(entry)
                commands.append(entry.index)
                return entries.count
            }
        }
        let bench = SessionBench(Diary())
        let session = bench.open(at: 1_000_000)
        #expect(try bench.propose(5, call(1, session), at: 3_000_000)?.get().output == 2)
        #expect(try bench.propose(5, call(1, session), at: 2_000_000)?.get().output == 2)
        #expect(try bench.propose(5, nil)?.get().output == 4)
        let entries = try bench.look().entries
        #expect(entries.map(\.index) == [1, 2, 3, 4])
        #expect(entries.map(\.time) == [1, 3, 3, 3].map { .milliseconds($0) })
        #expect(entries.last == EntryPosition(index: 4, time: .milliseconds(3)))
        // Entry 1 opens the session, and entry 3 is a retry.
        let commands = try bench.look().commands
        #expect(commands == [2, 4])
    }

    @Test("An output without a codec cannot be repeated, but the command is still applied only once (W4)")
    func withoutCodec() throws {
        struct Opaque: Sendable { var value: Int }
        struct Machine: StateMachine {
            var count = 0
            mutating func apply(_ command: Int, at entry: EntryPosition) -> Opaque {
                count += 1
                return Opaque(value: command)
            }
        }
        let bench = SessionBench(Machine())
        let session = bench.open()
        #expect(try bench.propose(5, call(1, session))?.get().output.value == 5)
        guard case .failure(let error) = try bench.propose(5, call(1, session)) else {
            Issue.record("the output was kept")
            return
        }
        #expect(error.code == .outputLost)
        #expect(error.outcome == .committed)
        #expect(try bench.look().count == 1)
    }
}
