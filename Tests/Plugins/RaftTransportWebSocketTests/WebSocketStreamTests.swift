import NIOCore
import NIOEmbedded
import NIOPosix
import NIOWebSocket
import RaftCore
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftTransportUnix
@testable import RaftTransportWebSocket

@Suite("The byte streams of the transport websocket", .timeLimit(.minutes(3)))
struct WebSocketStreamTests {
    private static let chunk = ByteBuffer(repeating: 1, count: 16 << 10)
    /// More than all buffers between the two ends hold together.
    private static let chunks = 512

    private final class Count: Sendable { let value = Atomic(0) }

    private final class Counter: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let bytes = Atomic(0)

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            bytes.add(unwrapInboundIn(data).readableBytes, ordering: .relaxed)
        }
    }

    /// Bridges a stream, and runs `body` with the node's channel.
    private func bridge(
        _ inbound: AsyncStream<ByteBuffer>, write: @escaping @Sendable (ByteBuffer) async throws -> Void,
        body: (any Channel) async throws -> Void
    ) async throws {
        let eventLoop = MultiThreadedEventLoopGroup.singleton.next()
        let context = ChannelContext(
            eventLoop: eventLoop, queue: EventLoopQueue(eventLoop: eventLoop, owning: nil), tracer: .silent)
        let made = eventLoop.makePromise(of: (any Channel).self)
        let serving = Task {
            try await context.bridge(inbound, write: write) { channel in
                made.succeed(channel)
                return channel.setOption(.autoRead, value: false)
            }
        }
        let channel = try await made.futureResult.get()
        try await body(channel)
        serving.cancel()
        _ = await serving.result
        try? await channel.setOption(.autoRead, value: true).get()
        try await channel.closeFuture.get()
    }

    @Test("A stream is read no faster than the node reads")
    func inboundBackpressure() async throws {
        let counter = Counter()
        let taken = Count()
        let lead = Count()
        let inbound = AsyncStream<ByteBuffer> {
            let number = taken.value.add(1, ordering: .relaxed).newValue
            guard number <= Self.chunks else { return nil }
            lead.value.max(
                number - counter.bytes.load(ordering: .relaxed) / Self.chunk.readableBytes, ordering: .relaxed)
            return Self.chunk
        }
        try await bridge(inbound, write: { _ in }) { channel in
            try await channel.pipeline.addHandler(counter).get()
            // One small read at a time is much slower than the stream.
            try await channel.setOption(.maxMessagesPerRead, value: 1).get()
            let hasAll = await eventually(within: .seconds(60)) {
                channel.read()
                return counter.bytes.load(ordering: .relaxed) >= Self.chunks / 2 * Self.chunk.readableBytes
            }
            #expect(hasAll)
        }
        #expect(lead.value.load(ordering: .relaxed) < Self.chunks / 4)
    }

    @Test("The node's channel is not writable while the peer does not read, and nothing is lost")
    func outboundBackpressure() async throws {
        let (permits, permit) = AsyncStream.makeStream(of: Void.self)
        let (inbound, input) = AsyncStream.makeStream(of: ByteBuffer.self)
        let written = Count()
        let write: @Sendable (ByteBuffer) async throws -> Void = { bytes in
            written.value.add(bytes.readableBytes, ordering: .relaxed)
            for await _ in permits {}
        }
        try await bridge(inbound, write: write) { channel in
            let total = Self.chunks * Self.chunk.readableBytes
            let isSent = Count()
            channel.writeAndFlush(ByteBuffer(repeating: 1, count: total)).whenSuccess {
                isSent.value.store(1, ordering: .relaxed)
            }
            #expect(await eventually { written.value.load(ordering: .relaxed) > 0 })
            // Each event-loop iteration could move further bytes.
            for _ in 0..<1000 { try await channel.eventLoop.submit {}.get() }
            #expect(isSent.value.load(ordering: .relaxed) == 0)
            #expect(!channel.isWritable)
            permit.finish()
            #expect(await eventually { written.value.load(ordering: .relaxed) == total })
        }
        input.finish()
    }

    @Test("Serving ends when the node stops, and when the secret is removed (N3)", .slow, arguments: [false, true])
    func end(removesSecret: Bool) async throws {
        let host = try await TestHost()
        try await host.withNode(on: "/raft") { raft in
            #expect(host.transport.authenticate(path: "/other", authorization: "Bearer \(oldSecret)") == nil)
            let admission = try #require(
                host.transport.authenticate(path: "/raft", authorization: "Bearer \(oldSecret)"))
            let (inbound, input) = AsyncStream.makeStream(of: ByteBuffer.self)
            let written = Count()
            let serve: @Sendable (AsyncStream<ByteBuffer>) async -> Void = { inbound in
                await host.transport.serve(admission, inbound: inbound) { _ in written.value.add(1, ordering: .relaxed)
                }
            }
            async let served: Void = serve(inbound)
            if removesSecret {
                try host.directory.write(newSecret, to: "secrets")
            } else {
                await raft.shutdown()
            }
            await served
            // An admission does not outlast its node or its secret.
            let (late, lateInput) = AsyncStream.makeStream(of: ByteBuffer.self)
            await serve(late)
            // A connection that stayed open would get the rejection of its handshake, after a timeout.
            #expect(written.value.load(ordering: .relaxed) == 0)
            input.finish()
            lateInput.finish()
        }
    }

    @Test("The error of a server's stream is logged")
    func streamError() async throws {
        let host = try await TestHost()
        try await host.withNode(on: "/raft") { _ in
            let admission = try #require(
                host.transport.authenticate(path: "/raft", authorization: "Bearer \(oldSecret)"))
            let inbound = AsyncThrowingStream<ByteBuffer, any Error> { throw NIOWebSocketError.invalidFrameLength }
            await host.transport.serve(admission, inbound: inbound) { _ in }
            #expect(await host.logs("its WebSocket has failed: invalidFrameLength"))
        }
    }

    @Test("A client masks its frames, and sends at most 16 KiB in each")
    func clientFrames() throws {
        let channel = EmbeddedChannel(handler: WebSocketFraming(as: .client))
        try channel.writeOutbound(ByteBuffer(repeating: 1, count: 40 << 10))
        var frames: [WebSocketFrame] = []
        while let frame = try channel.readOutbound(as: WebSocketFrame.self) { frames.append(frame) }
        #expect(frames.map(\.length) == [16 << 10, 16 << 10, 8 << 10])
        #expect(frames.allSatisfy { $0.maskKey != nil })
        _ = try channel.finish()
    }

    @Test("A client pings a silent server, and closes only if that does not answer", arguments: [false, true])
    func keepAlive(answers: Bool) throws {
        let channel = EmbeddedChannel(handler: WebSocketFraming(as: .client))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        var pings = 0
        for _ in 0..<10 {
            channel.embeddedEventLoop.advanceTime(by: .seconds(2))
            guard try channel.readOutbound(as: WebSocketFrame.self)?.opcode == .ping else { continue }
            pings += 1
            if answers { try channel.writeInbound(WebSocketFrame(fin: true, opcode: .pong, data: ByteBuffer())) }
        }
        #expect(pings >= 4)
        #expect(channel.isActive == answers)
        _ = try? channel.finish()
    }
}
