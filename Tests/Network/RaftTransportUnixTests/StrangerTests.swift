import NIOCore
import NIOPosix
import RaftCore
import RaftNetwork
import RaftTracing
import Synchronization
import TestHelpers
import Testing

@testable import RaftTransportUnix

@Suite("Strangers at the members' port", .timeLimit(.minutes(1)))
struct StrangerTests {
    /// Records the hosts whose bytes arrive, in order.
    private final class Arrivals: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer

        let connections = Atomic(0)
        let hosts = Mutex<[String?]>([])

        func channelActive(context: ChannelHandlerContext) { connections.add(1, ordering: .relaxed) }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            hosts.withLock { $0.append(context.remoteAddress?.ipAddress) }
        }
    }

    @Test("A member's handshake does not wait behind those of another host (P6)")
    func memberOvertakes() async throws {
        let environment = EventLoopEnvironment()
        defer { environment.driverQueue.stop() }
        let loop = environment.eventLoop
        let arrivals = Arrivals()
        let socket = try await SocketChannels(options: .allowingTCP, tracer: .silent, queue: environment.serialQueue)
            .listen(on: "tcp:127.0.0.1:0", eventLoop: loop) { $0.pipeline.addHandler(arrivals) }
        let address = try #require(socket.localAddress)
        let hosts = Array(repeating: "127.0.0.1", count: 100) + ["127.0.0.2"]
        let connects = try hosts.map {
            ClientBootstrap(group: loop).bind(to: try SocketAddress(ipAddress: $0, port: 0)).connect(to: address)
        }
        let clients = try await EventLoopFuture.whenAllSucceed(connects, on: loop).get()
        try #require(await eventually { arrivals.connections.load(ordering: .relaxed) == hosts.count })
        // On the same event loop, so that all sockets become readable together, and that of the member last.
        try await loop.submit { for client in clients { client.writeAndFlush(ByteBuffer(bytes: [1]), promise: nil) } }
            .get()
        try #require(await eventually { arrivals.hosts.withLock { $0.count } == hosts.count })
        let position = try #require(arrivals.hosts.withLock { $0.firstIndex(of: "127.0.0.2") })
        #expect(position < 5 * ConnectionScheduler.timeSlice.steps)
        await socket.closeCompletely()
    }

    @Test("A host whose handshakes wait gets no further connection, and another host does (P6)")
    func crowdedHost() async throws {
        let environment = EventLoopEnvironment()
        defer { environment.driverQueue.stop() }
        let loop = environment.eventLoop
        let arrivals = Arrivals()
        let socket = try await SocketChannels(options: .allowingTCP, tracer: .silent, queue: environment.serialQueue)
            .listen(on: "tcp:127.0.0.1:0", eventLoop: loop) { $0.pipeline.addHandler(arrivals) }
        let address = try #require(socket.localAddress)
        func connect(from host: String) async throws -> any Channel {
            try await ClientBootstrap(group: loop).bind(to: try SocketAddress(ipAddress: host, port: 0))
                .connect(to: address).get()
        }
        try await loop.submit {
            // Each time slice runs a few of them, and is followed by a pause.
            let queue = ConnectionScheduler.Queue(port: socket, host: "127.0.0.1", on: loop)
            for _ in 0..<200_000 { queue.run {} }
        }.get()
        let stranger = try await connect(from: "127.0.0.1")
        #expect(await eventually { !stranger.isActive })
        #expect(arrivals.connections.load(ordering: .relaxed) == 0)
        let member = try await connect(from: "127.0.0.2")
        #expect(await eventually { arrivals.connections.load(ordering: .relaxed) == 1 })
        try await member.close()
        await socket.closeCompletely()
    }
}
