import RaftMembership
import Testing

@testable import RaftCore

/// Rules W6 and W10 on the leader that gets the commands.
@Suite("Forwarded commands on a leader")
struct ForwardedCommandsTests {
    private static func run(_ member: UInt64, start: UInt64 = 1) -> MemberRun {
        MemberRun(member: TestEngine.member(member), start: start)
    }

    /// Returns commands of a member, numbered from `serial` on.
    private static func message(
        _ serial: UInt64, count: Int = 1, after: UInt64 = 0, of member: UInt64 = 3, start: UInt64 = 1
    ) -> Message {
        var message = ForwardedCommands(
            [[UInt8]](repeating: [7], count: count), from: run(member, start: start), serial: serial)
        message.after = after
        return .forwardedCommands(message)
    }

    /// Returns the serials of the forwarded commands in the leader's log, in order.
    private static func serials(in leader: TestEngine) -> [UInt64] {
        let entries = leader.engine.log.cachedEntries(from: 2, maxCount: 1000) ?? .empty
        return (0..<entries.count).compactMap { entries.extensions(at: $0)?.forwarded?.serial }
    }

    @Test("Commands enter the log in order and once, even if messages are lost, repeated or late (W6)")
    func inOrder() throws {
        var leader = try TestEngine.leader()
        leader.receive(Self.message(1, count: 2), from: 3)
        // The message with command 3 is lost.
        leader.receive(Self.message(4, after: 3), from: 3)
        #expect(Self.serials(in: leader) == [1, 2])
        leader.receive(Self.message(1, count: 4), from: 3)
        leader.receive(Self.message(4, after: 3), from: 3)
        leader.receive(Self.message(1, count: 2), from: 3)
        leader.receive(Self.message(5, after: 4), from: 3)
        #expect(Self.serials(in: leader) == [1, 2, 3, 4, 5])
        #expect(leader.engine.log.last.index == 7)
    }

    @Test("A later run of the member numbers its commands anew, and commands of the former run are ignored (W6)")
    func laterRun() throws {
        var leader = try TestEngine.leader()
        leader.receive(Self.message(1, count: 2), from: 3)
        leader.receive(Self.message(1, start: 2), from: 3)
        leader.receive(Self.message(3, after: 2), from: 3)
        #expect(Self.serials(in: leader) == [1, 2, 1])
    }

    @Test("If not all commands fit, the member repeats the rest, and no later command overtakes them (W6, P8)")
    func overloaded() throws {
        var options = RaftOptions()
        options.maximumUncommittedBytes = 180
        var leader = try TestEngine.leader(options: options)
        // An entry has 76 bytes.
        leader.receive(Self.message(1, count: 3), from: 3)
        leader.receive(Self.message(4, after: 3), from: 3)
        #expect(Self.serials(in: leader) == [1, 2])
        leader.settle([2])
        leader.receive(Self.message(4, after: 3), from: 3)
        #expect(Self.serials(in: leader) == [1, 2])
        leader.receive(Self.message(3, count: 2), from: 3)
        #expect(Self.serials(in: leader) == [1, 2, 3, 4])
    }

    @Test("A leader accepts only a member's own commands, and only while it accepts proposals (W6, N6)")
    func ignored() throws {
        var leader = try TestEngine.leader()
        leader.receive(Self.message(1, of: 8), from: 8)
        leader.receive(Self.message(1, of: 2), from: 3)
        leader.receive(.forwardedCommands(ForwardedCommands(after: 0, entries: Samples.entries)), from: 3)
        leader.receive(.forwardedCommands(ForwardedCommands(after: 0, entries: .empty)), from: 3)
        #expect(leader.engine.log.last.index == 2)
        leader.transfer(to: 2)
        leader.receive(Self.message(1), from: 3)
        #expect(leader.engine.log.last.index == 2)

        var follower = try TestEngine()
        #expect(follower.receive(Self.message(1), from: 3).isEmpty)
        #expect(follower.engine.log.last.index == 1)
    }

    @Test("The forwarding member learns the commit index in the same step, and other idle followers later (W10)")
    func toldAtOnce() throws {
        var leader = try TestEngine.leader()
        leader.settle([2, 3])
        leader.receive(Self.message(1), from: 3)
        leader.persist()
        let committed = leader.receive(leader.matched(3, by: 3), from: 3)
        #expect(leader.engine.commitIndex == 3)
        #expect(committed.heartbeats(to: 3).map(\.leaderCommit) == [3])
        #expect(committed.heartbeats(to: 2).isEmpty)
        // If a quorum was there before, the member's own acknowledgement brings the message.
        leader.receive(Self.message(2, after: 1), from: 3)
        leader.persist()
        #expect(leader.receive(leader.matched(4, by: 2), from: 2).heartbeats.isEmpty)
        #expect(leader.receive(leader.matched(4, by: 3), from: 3).heartbeats(to: 3).map(\.leaderCommit) == [4])
    }
}
