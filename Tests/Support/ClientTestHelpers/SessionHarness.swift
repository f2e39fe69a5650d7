import NIOCore
import NIOEmbedded
import RaftClient
import RaftCore
import RaftNetwork
import RaftTracing

@testable import RaftDaemon
@testable import RaftService

/// A server for client connections without sockets, and with a clock that the test controls. The test acts as the
/// client.
final class SessionHarness {
    let service: FakeService
    let hub: ClientConnections
    let loop: EmbeddedEventLoop
    let sink = MemorySink()

    /// - Parameter rejection: Returns why the owner of a certificate may not be a client, or nil.
    init(
        limits: ClientLimits = ClientLimits(), echo: Bool = false,
        rejection: @escaping @Sendable (CertifiedIdentity) -> String? = { _ in nil }
    ) {
        service = FakeService(echo: echo)
        loop = EmbeddedEventLoop()
        let tracer = RaftTracer(sink: sink, level: .debug)
        let tally = ClientCounters()
        let listener = Listener(limits.listenerOptions(certificates: nil, tracer: tracer, tally: tally), on: loop)
        hub = ClientConnections(
            service: service, listener: listener, limits: limits, eventLoop: loop, tracer: tracer, tally: tally,
            executor: LoopExecutor(loop), rejection: rejection)
    }

    /// Returns a new connection.
    /// - Parameters:
    ///   - staysOpen: Whether the client continues to read, and does not close its end.
    ///   - host: The host of the client; nil for this host.
    ///   - owner: The owner of the client's certificate; nil for a connection without TLS.
    func accept(staysOpen: Bool = false, from host: String? = nil, as owner: CertifiedIdentity? = nil) throws
        -> EmbeddedChannel
    {
        let channel = EmbeddedChannel(loop: loop)
        if staysOpen { try channel.pipeline.syncOperations.addHandler(OpenSocket()) }
        let hub = NIOLoopBound(hub, eventLoop: loop)
        try hub.value.listener.accept(channel, at: "unix:@harness", hasTLS: owner != nil) { try hub.value.accepted($0) }
        let client = try host.map { try SocketAddress(ipAddress: $0, port: 1) }
        try channel.connect(to: client ?? SocketAddress(unixDomainSocketPath: "/harness")).wait()
        if let owner { channel.pipeline.fireUserInboundEventTriggered(CertificateEvent.verified(owner)) }
        return channel
    }

    /// Returns a connection on which both sides have sent their hello.
    func openConnection(
        maximumFrameLength: Int = 1 << 20, from host: String? = nil, isDirect: Bool = false,
        as owner: CertifiedIdentity? = nil
    ) throws -> EmbeddedChannel {
        let channel = try accept(from: host, as: owner)
        try send(ClientHello(maximumFrameLength: maximumFrameLength, isDirect: isDirect), on: channel)
        loop.run()
        _ = try received(on: channel)
        return channel
    }

    func send(_ hello: ClientHello, on channel: EmbeddedChannel) throws {
        try channel.writeInbound(ByteBuffer(bytes: Samples.bytes { ClientFrameEncoder.append(hello, to: &$0) }))
    }

    /// Sends requests in one read, numbered from `first`.
    func send(_ requests: [ClientRequest], first: UInt64 = 1, on channel: EmbeddedChannel) throws {
        let bytes = Samples.bytes { buffer in
            for (position, request) in requests.enumerated() {
                ClientFrameEncoder.append(request, id: first + UInt64(position), to: &buffer)
            }
        }
        try channel.writeInbound(ByteBuffer(bytes: bytes))
    }

    /// Returns the messages since the last call, and the number of writes that sent them.
    func received(on channel: EmbeddedChannel) throws -> (messages: [ServerMessage], writes: Int) {
        var decoder = ClientFrameDecoder()
        decoder.maximumLength = 64 << 20
        var writes = 0
        var messages: [ServerMessage] = []
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            writes += 1
            decoder.append(bytes)
            while let message = try decoder.nextFromServer() { messages.append(message) }
        }
        return (messages, writes)
    }
}

/// An executor that runs the tasks of calls when the test runs its event loop.
///
/// `@unchecked Sendable`: only the test's thread starts and resumes these tasks.
private final class LoopExecutor: TaskExecutor, @unchecked Sendable {
    private let loop: EmbeddedEventLoop

    init(_ loop: EmbeddedEventLoop) { self.loop = loop }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
