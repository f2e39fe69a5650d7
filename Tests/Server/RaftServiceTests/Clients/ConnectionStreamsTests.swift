import NIOCore
import NIOEmbedded
import RaftClient
import RaftCore
import RaftNetwork
import Testing

@testable import ClientTestHelpers
@testable import RaftService

@Suite("The streams of a connection, on the node")
struct ConnectionStreamsTests {
    private static func open(at position: Int = 0) throws -> ClientRequest {
        var query: [UInt8] = []
        try Tape.encodeQuery(position, into: &query)
        return ClientRequest(.openStream(query, .linearizable))
    }

    private static func next(_ stream: UInt64) -> ClientRequest { ClientRequest(.nextStreamPart(stream)) }

    /// Lets the streams see this state. Returns for each answer the line of its part, or the code of its error.
    private func serve(_ lines: [String], _ harness: SessionHarness, on channel: EmbeddedChannel) throws -> [String] {
        harness.service.streams.batchApplied(to: Tape(lines: lines))
        harness.loop.run()
        return try harness.received(on: channel).messages.map { message in
            guard case .response(_, let response) = message else { return "goodbye" }
            if case .error(let error) = response.kind { return "\(error.code)" }
            guard let part = response.streamPart else { return "done" }
            return try part.answer?.withUnsafeBytes { try Tape.decodeAnswer($0) } ?? "cursor"
        }
    }

    @Test("A stream gets one part for each request, and no part that says nothing new")
    func onePartAtATime() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([Self.open()], on: channel)
        #expect(try serve([], harness, on: channel) == ["cursor"])
        try harness.send([Self.next(1), ClientRequest(.streamProgress(nil))], on: channel)
        #expect(try serve([], harness, on: channel) == ["done"])
        #expect(try serve(["a", "end"], harness, on: channel) == ["a"])
        #expect(try serve(["a", "end"], harness, on: channel).isEmpty)
        try harness.send([Self.next(1)], on: channel)
        #expect(try serve(["a", "end"], harness, on: channel) == ["end"])
        try harness.send([Self.next(1)], on: channel)
        #expect(try serve([], harness, on: channel) == ["cancelled"])
        #expect(harness.hub.streamSlots == 0 && harness.hub.unsentParts.isEmpty)
    }

    @Test("Requests that wait for parts keep no other request out, and end with their stream or their connection")
    func waitingRequests() throws {
        var limits = ClientLimits()
        limits.maximumInFlight = 4
        let harness = SessionHarness(limits: limits)
        let channel = try harness.openConnection()
        for _ in 0..<8 {
            try harness.send([Self.open()], on: channel)
            #expect(try serve([], harness, on: channel) == ["cursor"])
        }
        try harness.send((1...8).map(Self.next) + [.query([1]), Self.next(1)], on: channel)
        #expect(try serve([], harness, on: channel) == ["done", "overloaded"])
        try harness.send([ClientRequest(.closeStream(1))], on: channel)
        #expect(try serve([], harness, on: channel) == ["cancelled", "done"])
        #expect(harness.service.streams.count == 7)
        try channel.close().wait()
        harness.loop.run()
        #expect(harness.service.streams.count == 0 && harness.hub.streamSlots == 0 && harness.hub.readBytes == 0)
    }

    @Test("A waiting stream gets its cursor before a stop or new certificates end it", arguments: [true, false])
    func lastCursor(stops: Bool) throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection()
        try harness.send([Self.open()], on: channel)
        #expect(try serve([], harness, on: channel) == ["cursor"])
        try harness.send([Self.next(1)], on: channel)
        if stops {
            _ = harness.hub.drain()
        } else {
            channel.pipeline.fireUserInboundEventTriggered(CertificateEvent.replaced(closesIn: .seconds(1800)))
        }
        #expect(try serve([], harness, on: channel) == ["cursor", "goodbye"])
    }

    @Test("The streams of a connection and of a node are limited")
    func limits() throws {
        var limits = ClientLimits()
        limits.maximumStreams = 2
        limits.maximumStreamsOfNode = 3
        let harness = SessionHarness(limits: limits)
        let first = try harness.openConnection()
        let second = try harness.openConnection()
        try harness.send([Self.open(), Self.open(), Self.open()], on: first)
        #expect(try serve([], harness, on: first) == ["overloaded", "cursor", "cursor"])
        try harness.send([Self.open(), Self.open()], on: second)
        #expect(try serve([], harness, on: second) == ["overloaded", "cursor"])
    }

    @Test("A part that is too large for the client ends the stream")
    func tooLarge() throws {
        let harness = SessionHarness()
        let channel = try harness.openConnection(maximumFrameLength: 4096)
        try harness.send([Self.open()], on: channel)
        #expect(try serve([String(repeating: "x", count: 4096)], harness, on: channel) == ["tooLarge"])
        #expect(harness.service.streams.count == 0)
    }

    /// Opens streams that all want their first line, on a connection whose client does not read.
    private func stuck(_ count: UInt64, _ harness: SessionHarness) throws -> EmbeddedChannel {
        let channel = try harness.openConnection()
        try harness.send((1...count).map { _ in try Self.open() }, on: channel)
        _ = try serve([], harness, on: channel)
        try harness.send((1...count).map(Self.next), on: channel)
        channel.isWritable = false
        return channel
    }

    @Test("A client that does not read its socket gets few parts, delays no other, and gets the rest when it reads")
    func backpressure() throws {
        var limits = ClientLimits()
        limits.maximumUnreadBytes = 400_000
        let harness = SessionHarness(limits: limits)
        let lines = [String(repeating: "x", count: 100_000)]
        let slow = try stuck(50, harness)
        let quick = try harness.openConnection()
        #expect(try serve(lines, harness, on: slow).isEmpty)
        harness.loop.advanceTime(by: .seconds(10))
        #expect(harness.hub.unsentParts.hasCapacity && harness.hub.unread.isEmpty && slow.isActive)
        try harness.send([Self.open()], on: quick)
        #expect(try serve(lines, harness, on: quick) == lines)

        slow.isWritable = true
        slow.pipeline.fireChannelWritabilityChanged()
        var parts: [String] = []
        for _ in 0..<50 { parts += try serve(lines, harness, on: slow) }
        #expect(parts.count == 50 && parts.allSatisfy { $0 == lines[0] })
    }

    @Test("When unsent parts fill the node's buffers, the connection that takes none is closed, and others go on")
    func eviction() throws {
        var limits = ClientLimits()
        limits.maximumUnreadBytes = 50_000
        let harness = SessionHarness(limits: limits)
        let lines = [String(repeating: "x", count: 100_000)]
        let quick = try harness.openConnection()
        let slow = try stuck(1, harness)
        try harness.send([Self.open(at: 1)], on: quick)
        #expect(try serve(lines, harness, on: quick) == ["cursor"])
        try harness.send([Self.next(1)], on: quick)
        #expect(try serve(lines + ["b"], harness, on: quick).isEmpty)
        for _ in 0..<30 { harness.loop.advanceTime(by: .milliseconds(100)) }
        #expect(!slow.isActive)
        #expect(try serve(lines + ["b"], harness, on: quick) == ["b"])
    }
}
