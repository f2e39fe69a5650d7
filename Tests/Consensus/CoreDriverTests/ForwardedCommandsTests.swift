import RaftMembership
import Testing

@testable import CoreTestHelpers
@testable import RaftCore

/// Rules W6, W8 and W10 on the leader that gets the commands.
@Suite("Forwarded commands on a leader")
struct ForwardedCommandsTests {
    private static func run(_ member: UInt64, start: UInt64 = 1) -> MemberRun {
        MemberRun(member: TestEngine.member(member), start: start)
    }

    /// Returns the leader of term 2.
    /// - Parameter isNarrow: Whether it admits only two uncommitted commands, each of which has 76 bytes.
    private static func leader(_ options: RaftOptions = RaftOptions(), isNarrow: Bool = false) throws -> DriverBench {
        var options = options
        if isNarrow { options.maximumUncommittedBytes = 180 }
        let bench = try DriverBench(TestEngine.three, options: options)
        bench.lead()
        for id: UInt64 in [2, 3, 8] { bench.driver.host.reached(TestEngine.member(id), processRun: .unknown) }
        bench.settle()
        return bench
    }

    @Test("A leader does not decode the commands of its own executable (T4)", arguments: [0, 5] as [UInt32])
    func decoding(executable: UInt32) throws {
        let leader = try Self.leader()
        var message = ForwardedCommands([[]], from: Self.run(3))
        message.executable = executable
        leader.receive(.forwardedCommands(message), from: 3)
        leader.settle()
        #expect(leader.serials.count == (executable == 0 ? 1 : 0))
    }

    @Test("Commands enter the log in order and once, even if messages are lost, repeated or late (W6)")
    func inOrder() throws {
        let leader = try Self.leader()
        leader.deliver(1...2)
        // The message with command 3 is lost.
        leader.deliver(4...4, after: 3)
        #expect(leader.serials == [1, 2])
        leader.deliver(1...4)
        leader.deliver(4...4, after: 3)
        leader.deliver(1...2)
        leader.deliver(5...5, after: 4)
        #expect(leader.serials == [1, 2, 3, 4, 5])
        #expect(leader.engine.log.last.index == 7)
    }

    @Test("A later run of the member numbers its commands anew, and commands of the former run are ignored (W6)")
    func laterRun() throws {
        let leader = try Self.leader()
        leader.deliver(1...2)
        leader.deliver(1...1, start: 2)
        leader.deliver(3...3, after: 2)
        #expect(leader.serials == [1, 2, 1])
    }

    @Test("A rejection is repeated until the member acknowledges it, and later commands then follow (W6, W8, P8)")
    func overloaded() throws {
        let leader = try Self.leader(isNarrow: true)
        let rejection = try #require(leader.deliver(1...3))
        #expect([rejection.after, rejection.through] == [2, 3])
        #expect(rejection.code == .overloaded)
        leader.acknowledge()
        #expect(leader.deliver(4...4, after: 3) == rejection)
        #expect(leader.serials == [1, 2])
        #expect(leader.deliver(4...5, after: 2, rejectedThrough: 3) == nil)
        #expect(leader.serials == [1, 2, 4, 5])
    }

    /// W8: a duplicate of a rejected command is not appended when the obstacle has cleared.
    static func ignoresRejectedDuplicate(_ options: RaftOptions) throws -> Bool {
        let leader = try leader(options, isNarrow: true)
        leader.deliver(1...3)
        leader.acknowledge()
        leader.deliver(1...3)
        return leader.serials == [1, 2]
    }

    /// W8: a command for an earlier term is not appended, because the leader of that term may have rejected it.
    static func ignoresOtherTerm(_ options: RaftOptions) throws -> Bool {
        let leader = try leader(options)
        leader.receive(.forwardedCommands(ForwardedCommands([[7]], from: run(3), term: 1)), from: 3)
        leader.settle()
        return leader.serials.isEmpty
    }

    @Test("A leader accepts only a member's own commands, and leaves them to its successor in a transfer (W6, N6)")
    func ignored() throws {
        let leader = try Self.leader()
        leader.receive(.forwardedCommands(ForwardedCommands([[7]], from: Self.run(8))), from: 8)
        leader.receive(.forwardedCommands(ForwardedCommands([[7]], from: Self.run(2))), from: 3)
        leader.receive(.forwardedCommands(ForwardedCommands(term: 2, after: 0, entries: Samples.entries)), from: 3)
        leader.receive(.forwardedCommands(ForwardedCommands(term: 2, after: 0, entries: .empty)), from: 3)
        leader.driver.submit(.transfer(to: 2, givesUp: false) { _ in })
        #expect(leader.deliver(1...1) == nil)
        #expect(leader.engine.log.last.index == 2)

        leader.hear(2, term: 3)
        #expect(leader.deliver(1...1) == nil)
        #expect(leader.engine.log.last.index == 2)
    }

    @Test("A leader appends no command that a removed node forwards (N3, W6)")
    func removed() throws {
        let leader = try Self.leader()
        leader.driver.submit(.change(ChangeRequest([.remove(3)])) { _ in })
        leader.settle()
        for _ in 0..<3 { leader.acknowledge() }
        try #require(leader.engine.progress.last?.departure != nil)
        leader.deliver(1...1)
        #expect(leader.serials.isEmpty)
    }

    @Test("The forwarding member learns the commit index in the same step, and other idle followers later (W10)")
    func toldAtOnce() throws {
        var leader = try TestEngine.leader()
        leader.settle([2, 3])
        leader.appendForwarded(by: 3)
        leader.persist()
        let committed = leader.receive(leader.matched(3, by: 3), from: 3)
        #expect(leader.engine.commitIndex == 3)
        #expect(committed.heartbeats(to: 3).map(\.leaderCommit) == [3])
        #expect(committed.heartbeats(to: 2).isEmpty)
        // If a quorum was there before, the member's own acknowledgement brings the message.
        leader.appendForwarded(by: 3)
        leader.persist()
        #expect(leader.receive(leader.matched(4, by: 2), from: 2).heartbeats.isEmpty)
        #expect(leader.receive(leader.matched(4, by: 3), from: 3).heartbeats(to: 3).map(\.leaderCommit) == [4])
    }
}

extension DriverBench {
    /// Receives commands with these serials from node 3, and returns the rejection that the node answers with.
    @discardableResult
    fileprivate func deliver(
        _ serials: ClosedRange<UInt64>, after: UInt64 = 0, rejectedThrough: UInt64 = 0, start: UInt64 = 1
    ) -> CommandsRejected? {
        let run = MemberRun(member: TestEngine.member(3), start: start)
        var message = ForwardedCommands(
            serials.map { _ in [7] }, from: run, serial: serials.lowerBound, term: engine.term)
        message.after = after
        message.rejectedThrough = rejectedThrough
        receive(.forwardedCommands(message), from: 3)
        settle()
        for case .commandsRejected(let rejection) in transport.drainMessages() { return rejection }
        return nil
    }

    /// The serials of the forwarded commands in the log, in order.
    fileprivate var serials: [UInt64] {
        let entries = engine.log.cachedEntries(from: 2, maxCount: 1000) ?? .empty
        return (0..<entries.count).compactMap { entries.extensions(at: $0)?.forwarded?.serial }
    }
}
