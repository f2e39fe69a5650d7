import NIOCore
import NIOPosix
import RaftCore
import RaftMembership
import RaftNetwork
import RaftTransportUnix
import Synchronization

@testable import RaftClient

/// A fake node behind a real socket. The test decides the answer to every request.
final class FakeNode: Sendable {
    enum Action: Sendable {
        case answer(ClientResponse)
        case silence
        case hangUp
        /// The goodbye message of a node that stops.
        case goodbye

        static func ok(_ bytes: [UInt8] = [1]) -> Action { .answer(ClientResponse(.output(bytes, 1))) }
        static func error(_ code: RaftError.Code, leader: LeaderHint? = nil) -> Action {
            .answer(ClientResponse(.error(RaftError(code, code.description, outcome: .rejected, leader: leader))))
        }
    }

    let address: RaftAddress
    private let listener: ListeningSocket
    private let log: RequestLog

    private init(address: RaftAddress, listener: ListeningSocket, log: RequestLog) {
        self.address = address
        self.listener = listener
        self.log = log
    }

    /// Returns an address that is not in use.
    static func freeAddress() throws -> RaftAddress {
        try RaftAddress("unix:@raft-client-test-\(UInt64.random(in: 0 ... .max))")
    }

    /// Starts a node.
    /// - Parameters:
    ///   - machine: The name of its state machine.
    ///   - identity: The identity of its cluster in each hello. The last one is repeated.
    ///   - relayed: The answer on connections that allow the node to relay; nil for that of `behaviour`.
    ///   - mayCrash: Whether its hello says that a query may crash it.
    ///   - behaviour: Gets each request and the number of earlier ones.
    static func start(
        at address: RaftAddress? = nil, machine: String = "keyvalue", cluster: String = "demo",
        identity: [ClusterID?] = [Samples.cluster], relayed: Action? = nil, mayCrash: Bool = false,
        _ behaviour: @escaping @Sendable (ClientRequest, Int) -> Action
    ) async throws -> FakeNode {
        let address = if let address { address } else { try freeAddress() }
        let log = RequestLog()
        var options = SocketListener.Options()
        options.allowInsecureTCP = true
        let listener = try await SocketListener.listen(
            on: address, eventLoops: MultiThreadedEventLoopGroup.singleton.next(), options: options,
            rejected: { _, _ in },
            initializer: { channel in
                channel.eventLoop.makeCompletedFuture {
                    let position = min(log.connections.withLock { $0 }, identity.count - 1)
                    var hello = ServerHello(
                        maximumFrameLength: 1 << 22, clusterName: cluster, machine: machine, node: 1,
                        cluster: identity[position])
                    hello.mayCrashAtQueries = mayCrash
                    try channel.pipeline.syncOperations.addHandler(
                        FakeNodeHandler(log: log, hello: hello, relayed: relayed, behaviour: behaviour))
                }
            })
        return FakeNode(address: address, listener: listener, log: log)
    }

    /// Starts a listener that accepts connections and never says hello, like a node that hangs.
    static func hanging(at address: RaftAddress? = nil) async throws -> FakeNode {
        let address = if let address { address } else { try freeAddress() }
        var options = SocketListener.Options()
        options.allowInsecureTCP = true
        let listener = try await SocketListener.listen(
            on: address, eventLoops: MultiThreadedEventLoopGroup.singleton.next(), options: options,
            rejected: { _, _ in }, initializer: { $0.eventLoop.makeSucceededVoidFuture() })
        return FakeNode(address: address, listener: listener, log: RequestLog())
    }

    /// All requests until now.
    var requests: [ClientRequest] { log.requests.withLock { $0 } }
    /// The number of connections until now.
    var connections: Int { log.connections.withLock { $0 } }

    /// Waits until one of the connections has ended.
    func lost() async {
        await withCheckedContinuation { continuation in
            let isOver = log.ends.withLock { ends in
                if ends.count > 0 { return true }
                ends.waiting.append(continuation)
                return false
            }
            if isOver { continuation.resume() }
        }
    }

    func stop() async { await listener.close() }
}

final class RequestLog: Sendable {
    let requests = Mutex<[ClientRequest]>([])
    let connections = Mutex(0)
    let ends = Mutex<(count: Int, waiting: [CheckedContinuation<Void, Never>])>((0, []))
}

private final class FakeNodeHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let log: RequestLog
    private let hello: ServerHello
    private var relayed: FakeNode.Action?
    private let behaviour: @Sendable (ClientRequest, Int) -> FakeNode.Action
    private var decoder = ClientFrameDecoder()

    init(
        log: RequestLog, hello: ServerHello, relayed: FakeNode.Action?,
        behaviour: @escaping @Sendable (ClientRequest, Int) -> FakeNode.Action
    ) {
        self.log = log
        self.hello = hello
        self.relayed = relayed
        self.behaviour = behaviour
    }

    func channelActive(context: ChannelHandlerContext) { log.connections.withLock { $0 += 1 } }

    func channelInactive(context: ChannelHandlerContext) {
        let waiting = log.ends.withLock { ends in
            ends.count += 1
            defer { ends.waiting = [] }
            return ends.waiting
        }
        for continuation in waiting { continuation.resume() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        decoder.append(unwrapInboundIn(data))
        decoder.maximumLength = 1 << 22
        while let message = try? decoder.nextFromClient() {
            var buffer = ByteBuffer()
            switch message {
            case .hello(let client):
                if client.isDirect { relayed = nil }
                ClientFrameEncoder.append(hello, to: &buffer)
            case .request(let id, let request):
                let before = log.requests.withLock { requests in
                    defer { requests.append(request) }
                    return requests.count
                }
                switch relayed ?? behaviour(request, before) {
                case .answer(let response): ClientFrameEncoder.append(response, id: id, to: &buffer)
                case .silence: break
                case .hangUp: return context.close(promise: nil)
                case .goodbye:
                    ClientFrameEncoder.append(Goodbye(.stopping, "bye"), to: &buffer)
                    context.writeAndFlush(NIOAny(buffer), promise: nil)
                    return context.close(promise: nil)
                }
            }
            if buffer.readableBytes > 0 { context.writeAndFlush(NIOAny(buffer), promise: nil) }
        }
    }
}
