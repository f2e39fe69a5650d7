import NIOCore
import NIOEmbedded
import RaftClient
import RaftCore
import Synchronization
import Testing

@testable import ClientTestHelpers
@testable import RaftService

@Suite("One client connection does not stop the others")
struct GreedyClientTests {
    private func errors(_ harness: SessionHarness, on channel: EmbeddedChannel) throws -> [RaftError] {
        harness.loop.run()
        return try harness.received(on: channel).messages.compactMap { message in
            guard case .response(_, let response) = message, case .error(let error) = response.kind else { return nil }
            return error
        }
    }

    @Test("A connection has few slow commands at the node, so that a command of another one comes soon (P6)")
    func slowCommands() throws {
        let harness = SessionHarness()
        let (greedy, other) = try (harness.openConnection(), harness.openConnection())
        try harness.send(Array(repeating: .propose(FakeService.slowCommand), count: 100), on: greedy)
        try harness.send([.propose([1])], on: other)
        #expect(harness.service.waiting == Array(repeating: FakeService.slowCommand, count: 16) + [[1]])
        for _ in 0..<101 {
            harness.service.answerNext()
            harness.loop.run()
        }
        #expect(try harness.received(on: greedy).messages.count == 100 && harness.hub.slowCommands.time == .zero)
    }

    @Test("Slow commands of many connections wait in turn, and are dropped when their clients leave")
    func manyConnections() throws {
        let harness = SessionHarness()
        let channels = try (0..<30).map { _ in try harness.openConnection() }
        for channel in channels { try harness.send([.propose(FakeService.slowCommand)], on: channel) }
        try harness.send([.propose([1])], first: 2, on: channels[29])
        #expect(harness.service.waiting.count == 16)
        for channel in channels.dropLast() { try channel.close().wait() }
        harness.loop.run()
        for _ in 0..<16 { harness.service.answerNext() }
        harness.loop.run()
        #expect(harness.service.waiting == [FakeService.slowCommand, [1]])
        for _ in 0..<2 { harness.service.answerNext() }
        #expect(harness.hub.slowCommands.time == .zero && harness.hub.requestBytes == 0)
    }

    @Test("When their time is used up, connections take turns after a pause (P6)")
    func turns() throws {
        var limits = ClientLimits()
        limits.timeSlice = .zero
        let harness = SessionHarness(limits: limits)
        let (greedy, other) = try (harness.openConnection(), harness.openConnection())
        try harness.send(Array(repeating: .propose([1]), count: 3), on: greedy)
        try harness.send([.propose([2])], on: other)
        #expect(harness.service.waiting.isEmpty)
        harness.loop.advanceTime(by: .milliseconds(1))
        #expect(harness.service.waiting == [[1]])
        harness.loop.advanceTime(by: .milliseconds(10))
        #expect(harness.service.waiting == [[1], [2], [1], [1]])
    }

    @Test("Large answers are sent in turns, before a goodbye, or dropped with their connection (P6)")
    func largeAnswers() throws {
        var limits = ClientLimits()
        limits.timeSlice = .zero
        let harness = SessionHarness(limits: limits)
        let (staying, leaving) = try (harness.openConnection(), harness.openConnection())
        for channel in [staying, leaving] {
            try harness.send(Array(repeating: .propose([1]), count: 3), on: channel)
            harness.loop.advanceTime(by: .milliseconds(10))
        }
        for _ in 0..<6 { harness.service.answerNext(.success((Array(repeating: 1, count: 100_000), 1))) }
        try leaving.close().wait()
        _ = harness.hub.drain()
        harness.loop.advanceTime(by: .milliseconds(1))
        #expect(try harness.received(on: staying).messages.count == 1)
        harness.loop.advanceTime(by: .milliseconds(10))
        #expect(try harness.received(on: staying).messages.count == 3)
        #expect(harness.hub.unread.isEmpty)
    }

    @Test("The streams of a connection that has ended are closed in turns (P6)")
    func closingStreams() throws {
        var limits = ClientLimits()
        limits.timeSlice = .zero
        let harness = SessionHarness(limits: limits)
        let channel = try harness.openConnection()
        var query: [UInt8] = []
        try Tape.encodeQuery(0, into: &query)
        try harness.send(Array(repeating: ClientRequest(.openStream(query, .linearizable)), count: 5), on: channel)
        harness.loop.advanceTime(by: .milliseconds(10))
        try channel.close().wait()
        harness.loop.advanceTime(by: .milliseconds(2))
        #expect(harness.service.streams.count == 3)
        harness.loop.advanceTime(by: .milliseconds(10))
        #expect(harness.service.streams.count == 0 && harness.hub.streamSlots == 0 && harness.hub.readBytes == 0)
    }

    @Test("No work is done for the queries of a client that has left")
    func leftQueries() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        harness.service.holdQueries()
        try harness.send([.query([1])], on: channel)
        #expect(harness.service.heldQueries.map { $0.capacity() } == [.plenty])
        try channel.close().wait()
        harness.loop.run()
        #expect(harness.service.heldQueries.map { $0.capacity() } == [AnswerCapacity.none])
        #expect(harness.service.heldQueries.map { $0.cancellation?.isCancelled } == [true])
    }

    @Test(
        "A large command is decoded on another thread, is not overtaken, and is dropped if its client leaves (C9)",
        arguments: [false, true])
    func largeCommand(leaves: Bool) throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        harness.service.decodings.withLock { $0 = [] }
        try harness.send([.propose([UInt8](repeating: 1, count: 100_000)), .propose([2])], on: channel)
        #expect(harness.service.waiting.isEmpty)
        if leaves { try channel.close().wait() }
        harness.loop.run()
        for job in harness.service.decodings.withLock({ $0 ?? [] }) { job() }
        harness.loop.advanceTime(by: .seconds(1))
        #expect(harness.service.waiting.map(\.count) == (leaves ? [] : [100_000, 1]))
    }

    @Test("Waiting queries keep out no command, and no query of a connection that has few")
    func manyQueries() throws {
        var limits = ClientLimits()
        limits.maximumRequestBytes = 1 << 20
        let harness = SessionHarness(limits: limits)
        let (greedy, other) = try (harness.openConnection(), harness.openConnection())
        harness.service.holdQueries()
        try harness.send(Array(repeating: .query([1]), count: 2000), on: greedy)
        #expect(try errors(harness, on: greedy).count > 1600)
        try harness.send([.query([2]), .propose([UInt8](repeating: 3, count: 900_000))], on: other)
        #expect(try errors(harness, on: other).isEmpty)
    }

    @Test("Outputs that no client reads are bounded, and their connections free capacity for others (W1)")
    func unreadOutputs() throws {
        var limits = ClientLimits()
        limits.maximumUnreadBytes = 1 << 20
        let harness = SessionHarness(limits: limits)
        let deaf = try (0..<5).map { _ in try harness.openConnection() }
        let other = try harness.openConnection()
        for channel in deaf + [other] {
            channel.isWritable = channel === other
            try harness.send([.propose([1])], on: channel)
            harness.service.answerNext(.success(([UInt8](repeating: 1, count: 500_000), 1)))
        }
        #expect(try errors(harness, on: other).map(\.outcome) == [.committed])
        harness.loop.advanceTime(by: .seconds(10))
        #expect(harness.hub.unread.hasCapacity && other.isActive && !deaf[0].isActive)
    }

    @Test("A member that may relay a query tries to answer it itself (W11)")
    func ownQueries() throws {
        let harness = SessionHarness()
        for isDirect in [true, false] {
            try harness.send([.query([1])], on: try harness.openConnection(isDirect: isDirect))
        }
        #expect(harness.service.queries.map(\.guarantee) == [.linearizable, .follower])
    }
}
