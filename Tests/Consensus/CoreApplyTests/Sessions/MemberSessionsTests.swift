import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

@Suite("Sessions of members that forward commands (W6, W7)")
struct MemberSessionsTests {
    private static func memberRun(_ member: UInt64, start: UInt64 = 1) -> MemberRun {
        MemberRun(member: TestEngine.member(member), start: start)
    }

    private static func call(_ serial: UInt64, lowest: UInt64 = 1, of run: MemberRun = memberRun(1)) -> ForwardedCall {
        ForwardedCall(run: run, serial: serial, lowestUnanswered: lowest)
    }

    private static func result(_ serial: UInt64, _ bytes: [UInt8] = [7]) -> SessionResult {
        SessionResult(serial: serial, index: LogIndex(serial + 10), outcome: .output(bytes))
    }

    /// Begins a command, and records its result if it is to be executed.
    private func execute(
        _ call: ForwardedCall, in sessions: inout MemberSessions, output: [UInt8] = [7], limit: Int = 1000
    ) -> SessionVerdict {
        let verdict = sessions.begin(call)
        if verdict == .execute { sessions.record(Self.result(call.serial, output), of: call, limit: limit) }
        return verdict
    }

    @Test("A repeated command gets the first result, until its member does not wait for it any more (W6)")
    func repeated() {
        var sessions = MemberSessions()
        for serial: UInt64 in [1, 2, 3] { #expect(execute(Self.call(serial), in: &sessions) == .execute) }
        #expect(execute(Self.call(2), in: &sessions) == .repeated(Self.result(2)))
        #expect(execute(Self.call(4, lowest: 3), in: &sessions) == .execute)
        #expect(execute(Self.call(2), in: &sessions) == .refused(.answered))
        #expect(execute(Self.call(3), in: &sessions) == .repeated(Self.result(3)))
        #expect(sessions.results(of: Self.memberRun(1)).map(\.serial) == [3, 4])
    }

    @Test("A later run of a member takes the place of the former one, whose late copies have no effect (W6)")
    func laterRun() {
        var sessions = MemberSessions()
        #expect(execute(Self.call(1), in: &sessions) == .execute)
        #expect(execute(Self.call(1, of: Self.memberRun(2)), in: &sessions) == .execute)
        #expect(execute(Self.call(1, of: Self.memberRun(1, start: 2)), in: &sessions) == .execute)
        #expect(execute(Self.call(2), in: &sessions) == .refused(.expired))
        #expect(sessions.results(of: Self.memberRun(1)).isEmpty)
        #expect(sessions.results(of: Self.memberRun(1, start: 2)).map(\.serial) == [1])
        // Another incarnation counts its starts anew.
        let next = MemberRun(member: Member(id: 1, incarnation: 999), start: 1)
        #expect(execute(Self.call(1, of: next), in: &sessions) == .execute)
        #expect(execute(Self.call(2, of: Self.memberRun(1, start: 2)), in: &sessions) == .refused(.expired))
    }

    @Test("Commands of a member that has left are not executed again, even if it returns (W6)")
    func formerMember() {
        var sessions = MemberSessions()
        for member: UInt64 in [1, 2] {
            for serial: UInt64 in [1, 2] {
                #expect(execute(Self.call(serial, of: Self.memberRun(member)), in: &sessions) == .execute)
            }
        }
        sessions.end(except: TestEngine.membership([2, 3]))
        #expect(sessions.results(of: Self.memberRun(1)).isEmpty)
        #expect(execute(Self.call(2), in: &sessions) == .refused(.answered))
        #expect(execute(Self.call(3, lowest: 3), in: &sessions) == .execute)
        #expect(execute(Self.call(2, of: Self.memberRun(2)), in: &sessions) == .repeated(Self.result(2)))
    }

    @Test("An output that exceeds the capacity is lost, but its command is not executed again (W6)")
    func noCapacity() {
        var sessions = MemberSessions()
        #expect(execute(Self.call(1), in: &sessions, output: [1, 2, 3], limit: 4) == .execute)
        #expect(execute(Self.call(2), in: &sessions, output: [1, 2], limit: 4) == .execute)
        guard case .repeated(let result) = sessions.begin(Self.call(2)), case .lost = result.outcome else {
            Issue.record("the output was kept, or the command is executed again")
            return
        }
        #expect(execute(Self.call(1), in: &sessions) == .repeated(Self.result(1, [1, 2, 3])))
    }

    @Test("A snapshot keeps the code of a leader's rejection (W8, C21)", arguments: ControlCommand.rejectionCodes)
    func rejection(code: RaftError.Code) throws {
        var table = SessionTable()
        let result = SessionResult(serial: 1, index: 11, outcome: .rejected(code, "no"))
        #expect(table.members.begin(Self.call(1)) == .execute)
        table.members.record(result, of: Self.call(1), limit: 0)
        #expect(try SessionTable(record: table.encode()).members.results(of: Self.memberRun(1)) == [result])
    }

    @Test("The record of sessions contains those of members, and is read back (W6, S2)")
    func record() throws {
        var table = SessionTable()
        #expect(table.encode().isEmpty)
        for (member, serial) in [(3, 1), (1, 1), (1, 2)] as [(UInt64, UInt64)] {
            #expect(execute(Self.call(serial, of: Self.memberRun(member, start: 4)), in: &table.members) == .execute)
        }
        let bytes = table.encode()
        var again = try SessionTable(record: bytes)
        #expect(again.encode() == bytes)
        #expect(again.members.results(of: Self.memberRun(1, start: 4)) == [Self.result(1), Self.result(2)])
        #expect(again.members.begin(Self.call(2, of: Self.memberRun(1, start: 4))) == .repeated(Self.result(2)))
        for count in 1..<bytes.count {
            #expect(throws: StorageError.self) { try SessionTable(record: Array(bytes.prefix(count))) }
        }
    }
}
