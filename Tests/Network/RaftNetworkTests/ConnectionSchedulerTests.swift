#if TLS
import NIOCore
import NIOEmbedded
import RaftCore
import TestHelpers
import Testing

@testable import RaftNetwork

/// The clock of the event loop stands still during a step, so a time slice always ends by its number of steps.
@Suite("Connections open and close on the event loop of the driver")
struct ConnectionSchedulerTests {
    private static let slice = ConnectionScheduler.timeSlice.steps

    private let directory: TemporaryDirectory
    private let certificates: Certificates
    private let loop = EmbeddedEventLoop()
    private let log = HandshakeTests.Log()

    init() throws {
        directory = try TemporaryDirectory()
        let test = try TestCertificates(in: directory.path)
        certificates = try Certificates(
            TLSFiles(
                certificate: test.path("member-1.pem"), key: test.path("member-1.key"),
                authorities: test.path("authorities.pem")))
    }

    private func makeListener() -> TLSListener {
        TLSListener(certificates, admit: { _ in nil }, rejected: { [log] reason, _ in log.add(reason) })
    }

    private func queue(of listener: TLSListener) -> ConnectionScheduler.Queue {
        ConnectionScheduler.Queue(port: listener.handshakes, on: loop)
    }

    /// Returns both ends of a connection on which no byte has arrived yet.
    private func connect(to listener: TLSListener) throws -> (client: EmbeddedChannel, server: EmbeddedChannel) {
        let ends = (client: EmbeddedChannel(loop: loop), server: EmbeddedChannel(loop: loop))
        try certificates.secureClient(ends.client)
        try ends.server.pipeline.syncOperations.addHandler(HandshakeThrottle(through: .tls, in: queue(of: listener)))
        try listener.secure(ends.server)
        try ends.server.pipeline.syncOperations.addHandler(HandshakeTests.Talker(log, isServer: true))
        for end in [ends.client, ends.server] {
            end.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
        }
        return ends
    }

    /// Delivers the bytes that one end has written, and returns whether there were any.
    @discardableResult
    private func deliver(from sender: EmbeddedChannel, to receiver: EmbeddedChannel) throws -> Bool {
        var flight = ByteBuffer()
        while let part = try sender.readOutbound(as: ByteBuffer.self) { flight.writeImmutableBuffer(part) }
        guard flight.readableBytes > 0 else { return false }
        try receiver.writeInbound(flight)
        return true
    }

    /// Uses up the time slice, and queues further steps that do nothing.
    private func crowd(_ queue: ConnectionScheduler.Queue, waiting: Int = 0) {
        for _ in 0..<Self.slice + waiting { queue.run {} }
    }

    private func pause() { loop.advanceTime(by: .nanoseconds(2 * Int64(TimeBudget.halfPause))) }

    private func close(_ channels: [EmbeddedChannel]) {
        for channel in channels { channel.closeSocket() }
        loop.advanceTime(by: .seconds(60))
    }

    @Test("Both steps of simultaneous handshakes run in time slices, which all ports share (P6)", .slow)
    func burst() throws {
        let listeners = [makeListener(), makeListener()]
        let links = try (0..<2 * Self.slice + 1).map { try connect(to: listeners[$0 % 2]) }
        defer { close(links.flatMap { [$0.client, $0.server] }) }
        for link in links { try deliver(from: link.client, to: link.server) }
        for expected in [Self.slice, Self.slice, 1] {
            #expect(try links.count { try deliver(from: $0.server, to: $0.client) } == expected)
            pause()
        }
        for link in links { try deliver(from: link.client, to: link.server) }
        for verified in [Self.slice, 2 * Self.slice, links.count] {
            #expect(log.lines == Array(repeating: "raft://test/members/1", count: verified))
            pause()
        }
        #expect(
            links.allSatisfy { (try? $0.server.pipeline.syncOperations.handler(type: HandshakeThrottle.self)) == nil })
    }

    @Test("A member's handshake does not wait behind those of clients (P6)")
    func member() throws {
        let (client, server) = try connect(to: makeListener())
        defer { close([client, server]) }
        crowd(queue(of: makeListener()), waiting: 10 * Self.slice)
        try deliver(from: client, to: server)
        pause()
        #expect(try deliver(from: server, to: client))
    }

    @Test("A request that follows the handshake does not count towards its size")
    func largeRequest() throws {
        let (client, server) = try connect(to: makeListener())
        defer { close([client, server]) }
        let request = String(repeating: "a", count: 100 << 10)
        client.writeAndFlush(ByteBuffer(string: request), promise: nil)
        try deliver(from: client, to: server)
        try deliver(from: server, to: client)
        try deliver(from: client, to: server)
        #expect(log.lines.dropFirst().joined() == request)
    }

    @Test("The bytes of a client that closes while it waits are still read")
    func closedEarly() throws {
        let listener = makeListener()
        let (client, server) = try connect(to: listener)
        defer { close([client, server]) }
        try deliver(from: client, to: server)
        try deliver(from: server, to: client)
        client.writeAndFlush(ByteBuffer(string: "hello"), promise: nil)
        crowd(queue(of: listener))
        try deliver(from: client, to: server)
        server.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(log.lines.isEmpty)
        pause()
        #expect(log.lines == ["raft://test/members/1", "hello"])
        #expect(!server.isActive)
    }

    @Test("Connections that close before their handshake are closed in time slices (P6)")
    func closingStrangers() throws {
        let queue = queue(of: makeListener())
        let channels = (0..<2 * Self.slice).map { _ in
            EmbeddedChannel(handler: HandshakeThrottle(through: .hello, in: queue), loop: loop)
        }
        defer { close(channels) }
        for channel in channels {
            channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
            #expect(try channel.syncOptions?.getOption(.allowRemoteHalfClosure) == true)
            channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        }
        #expect(channels.count(where: \.isActive) == Self.slice)
        pause()
        #expect(channels.count(where: \.isActive) == 0)
    }

    @Test("Timeouts that expire together run in time slices, unless they are cancelled while they wait (P6)")
    func timeouts() {
        let queue = queue(of: makeListener())
        defer { close([]) }
        var expired = 0
        let timers = (0..<2 * Self.slice).map { _ in queue.schedule(in: .seconds(1)) { expired += 1 } }
        loop.advanceTime(by: .seconds(1))
        #expect(expired == Self.slice)
        timers.last?.cancel()
        pause()
        #expect(expired == timers.count - 1)
    }

    @Test("The timers and handlers of connections that are reset together are freed in time slices (P6)")
    func resets() throws {
        struct WeakGate { weak var gate: TLSGate? }
        let listener = makeListener()
        let links = try (0..<2 * Self.slice).map { _ in try connect(to: listener) }
        defer { close(links.map(\.client)) }
        let gates = try links.map { WeakGate(gate: try $0.server.pipeline.syncOperations.handler(type: TLSGate.self)) }
        for link in links { link.server.closeSocket() }
        loop.run()
        #expect(gates.count { $0.gate != nil } == Self.slice)
        pause()
        #expect(gates.count { $0.gate != nil } == 0)
    }

    private final class ReadCounter: ChannelOutboundHandler {
        typealias OutboundIn = Never

        var count = 0

        func read(context: ChannelHandlerContext) { count += 1 }
    }

    @Test("A port accepts further connections only after its waiting handshakes have run")
    func accepting() throws {
        let reads = ReadCounter()
        let socket = EmbeddedChannel(handlers: [reads, AcceptThrottle()], loop: loop)
        defer { close([socket]) }
        crowd(ConnectionScheduler.Queue(port: socket, on: loop), waiting: Self.slice)
        socket.read()
        pause()
        #expect(reads.count == 0)
        pause()
        #expect(reads.count == 1)
    }
}
#endif
