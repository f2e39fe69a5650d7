import NIOCore
import NIOPosix
import RaftNetwork
import RaftPlatform
import Testing

@Suite("The timeouts of TCP connections")
struct TCPOptionsTests {
    @Test("A client's connection survives a short outage, and a member's does not", arguments: [false, true])
    func timeouts(isClient: Bool) async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let server = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let channel = try await ClientBootstrap(group: group).connect(to: try #require(server.localAddress)).get()
        try await (isClient ? SocketListener.Options().tcp : .failover).apply(to: channel).get()
        func option(_ name: CInt) async throws -> SocketOptionValue {
            try await channel.getOption(.tcpOption(NIOBSDSocket.Option(rawValue: name))).get()
        }
        let silence = try await option(Platform.keepAliveIdle) + option(TCP_KEEPINTVL) * option(TCP_KEEPCNT)
        #expect(silence == (isClient ? 300 : 6))
        #expect(try await (option(Platform.acknowledgementTimeout(seconds: 5).name) == 0) == isClient)
        let flags = try await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
                fcntl($0, F_GETFD)
            }
        }.get()
        #expect(flags == FD_CLOEXEC, "no child process inherits the connection")
        for each in [channel, server] { try await each.close() }
    }
}
