import NIOCore
import NIOPosix
import RaftClient
import RaftCore
import RaftNetwork
import Synchronization
import TestHelpers
import Testing

@testable import ClientTestHelpers
@testable import RaftService

/// The clients share the event loop of the server, so all their sockets become readable in the same iteration.
@Suite("Many clients without TLS connect and disconnect at once", .timeLimit(.minutes(1)))
struct ConnectionBurstTests {
    private static let clients = 100

    /// Counts events, and how many of them precede a task that the first one schedules, as the driver would.
    private final class Burst: Sendable {
        let count = Atomic(0)
        let beforeTask = Mutex<Int?>(nil)

        func record(on eventLoop: any EventLoop) {
            guard count.add(1, ordering: .relaxed).oldValue == 0 else { return }
            eventLoop.execute { self.beforeTask.withLock { $0 = self.count.load(ordering: .relaxed) } }
        }

        /// Waits for the events of all clients.
        func expectTimeSlices(sourceLocation: SourceLocation = #_sourceLocation) async throws {
            try #require(await eventually { self.count.load(ordering: .relaxed) == clients })
            try #require(await eventually { self.beforeTask.withLock { $0 != nil } })
            // The next time slice can be due before the task.
            let limit = 2 * ConnectionScheduler.timeSlice.steps
            #expect(beforeTask.withLock { $0 ?? .max } <= limit, sourceLocation: sourceLocation)
        }
    }

    private final class Observer: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        let reads: Burst
        let closes: Burst

        init(reads: Burst, closes: Burst) {
            self.reads = reads
            self.closes = closes
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            reads.record(on: context.eventLoop)
            context.fireChannelRead(data)
        }

        func channelInactive(context: ChannelHandlerContext) {
            closes.record(on: context.eventLoop)
            context.fireChannelInactive()
        }
    }

    @Test("Their hellos and their closes run in time slices, and their requests pass no throttle (P6)")
    func burst() async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let loop = group.next()
        var limits = ClientLimits()
        limits.allowInsecureTCP = true
        limits.helloTimeout = .seconds(60)
        let server = ClientServer(service: FakeService(echo: true), eventLoop: loop, tracer: .silent, limits: limits)
        let bound = try await server.start(listening: [RaftAddress("tcp:127.0.0.1:0")])
        guard case .tcp(let host, let port) = bound[0].kind else { throw TransportError("not an address of TCP") }
        let connects = (0..<Self.clients).map { _ in ClientBootstrap(group: loop).connect(host: host, port: Int(port)) }
        let clients = try await EventLoopFuture.whenAllSucceed(connects, on: loop).get()
        let listener = try await loop.submit { server.hub.value.listener }.get()
        // The listener has a channel before that has its handlers.
        let areOpen = await eventually {
            let count = try? await loop.submit {
                listener.channels.count {
                    (try? $0.pipeline.syncOperations.handler(type: ServerConnection.self)) != nil
                }
            }.get()
            return count == Self.clients
        }
        try #require(areOpen)

        let (reads, closes) = (Burst(), Burst())
        try await loop.submit {
            for pipeline in listener.channels.map(\.pipeline.syncOperations) {
                let position = ChannelPipeline.SynchronousOperations.Position.before(
                    try pipeline.handler(type: ServerConnection.self))
                try pipeline.addHandler(Observer(reads: reads, closes: closes), position: position)
            }
            var hello = ByteBuffer()
            ClientFrameEncoder.append(ClientHello(maximumFrameLength: 1 << 20), to: &hello)
            for client in clients { client.writeAndFlush(hello, promise: nil) }
        }.get()
        try await reads.expectTimeSlices()

        try await loop.submit {
            let pipelines = listener.channels.map(\.pipeline.syncOperations)
            #expect(pipelines.count { (try? $0.handler(type: HandshakeThrottle.self)) != nil } == 0)
            // A complete close with an unread answer would be a reset.
            for client in clients { client.close(mode: .output, promise: nil) }
        }.get()
        try await closes.expectTimeSlices()
        await server.shutdown()
        try await group.shutdownGracefully()
    }
}
