import NIOCore
import NIOPosix
import RaftNetwork
import RaftProcesses

/// A relay between real nodes, which can cut one direction of one link without help from the nodes. Each node is
/// reached at a socket of the relay. The relay connects to the node's own socket, and copies bytes in both directions.
///
/// The relay recognises a node by its process id (`SO_PEERCRED`). A node sends messages to a peer on the connection
/// that it opened, and the peer sends only its handshake there. So to cut the link from A to B, the relay drops the
/// bytes of A on the connections that A opened to B. It still passes the handshakes of B, because the link from B to A
/// needs them too. A connection that lost bytes is closed when the link is restored, and the nodes connect again.
final class PeerRelay: @unchecked Sendable {
    // Unchecked: the variables are only used on `loop`.
    private struct Link: Hashable {
        var source: Int
        var target: Int
    }

    private let cluster: ProcessCluster
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    private var listeners: [any Channel] = []
    private var cutLinks: Set<Link> = []
    /// The connections that have lost bytes.
    private var torn: [ObjectIdentifier: any Channel] = [:]
    private var lostBytes = 0

    /// Starts the relay, and makes the members of the cluster use it.
    init(_ cluster: ProcessCluster) async throws {
        self.cluster = cluster
        let members = cluster.ids.map { "\($0)=\(address(of: $0))" }
        cluster.set(["members": members.joined(separator: ",")], of: cluster.ids)
        for target in cluster.ids + cluster.spares {
            try await ServerBootstrap(group: loop)
                .childChannelOption(.autoRead, value: false)
                .childChannelInitializer { self.connect($0, to: target) }
                .bind(unixDomainSocketPath: cluster.path("\(target).relay.sock"))
                .map { self.listeners.append($0) }.get()
        }
    }

    /// Returns the address at which the other nodes reach a node.
    func address(of id: Int) -> String { cluster.address("\(id).relay") }

    func cut(from source: Int, to target: Int) async throws {
        try await loop.submit { _ = self.cutLinks.insert(Link(source: source, target: target)) }.get()
    }

    func heal() async throws {
        try await loop.submit { [self] in
            for channel in torn.values { channel.close(promise: nil) }
            torn = [:]
            cutLinks = []
        }.get()
    }

    /// Stops listening.
    /// - Returns: The number of bytes that were lost on cut links.
    func stop() async throws -> Int {
        try await loop.submit { [self] in
            for listener in listeners { listener.close(promise: nil) }
            return lostBytes
        }.get()
    }

    /// Connects an accepted channel to the socket of its target. If that fails, the channel is closed.
    private func connect(_ near: any Channel, to target: Int) -> EventLoopFuture<Void> {
        PeerCredentials.of(near).flatMapThrowing { [cluster] peer in
            let source = (cluster.ids + cluster.spares).first { (try? cluster.process($0).id) == peer.processID }
            guard let source else { throw ProcessError("process \(peer.processID) is not a node") }
            return Link(source: source, target: target)
        }.flatMap { [self] link in
            ClientBootstrap(group: loop).channelOption(.autoRead, value: false)
                .connect(unixDomainSocketPath: cluster.path("\(target).sock"))
                .flatMapThrowing { [self] far in
                    try far.pipeline.syncOperations.addHandler(Copier(to: near) { _ in false })
                    try near.pipeline.syncOperations.addHandler(
                        Copier(to: far) { [self] count in
                            guard cutLinks.contains(link) else { return false }
                            lostBytes += count
                            torn[ObjectIdentifier(near)] = near
                            return true
                        })
                }
        }
    }
}

/// Copies the bytes of a channel to another one. It reads only when the last bytes are written, so that the sender
/// notices a receiver that is paused.
private final class Copier: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let target: any Channel
    /// Returns whether this number of bytes is lost.
    private let loses: (Int) -> Bool

    init(to target: any Channel, loses: @escaping (Int) -> Bool) {
        self.target = target
        self.loses = loses
    }

    func channelActive(context: ChannelHandlerContext) {
        // The accepted channel becomes active last.
        context.read()
        target.read()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        let source = context.channel
        if loses(bytes.readableBytes) { return source.read() }
        target.writeAndFlush(bytes).whenComplete { _ in source.read() }
    }

    func channelInactive(context: ChannelHandlerContext) {
        // Bytes that were sent before the end still arrive.
        target.writeAndFlush(ByteBuffer()).whenComplete { [target] _ in target.close(promise: nil) }
    }
}
