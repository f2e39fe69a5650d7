import NIOCore
import NIOPosix
import RaftCore
import RaftNetwork

/// Opens sockets to nodes.
enum ClientConnector {
    /// Connects to `address`. Call this on the event loop. `initializer` sets up the channel before its first event.
    /// - Parameters:
    ///   - allowedUserIDs: See `ClientConnectionOptions.allowedUserIDs`.
    ///   - certificates: The certificates for TCP. Nil for plaintext.
    static func connect(
        to address: RaftAddress, eventLoop: any EventLoop, timeout: TimeAmount, allowedUserIDs: [UInt32] = [],
        certificates: Certificates? = nil,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) -> EventLoopFuture<any Channel> {
        let bootstrap = ClientBootstrap(group: eventLoop).connectTimeout(timeout).channelInitializer(initializer)
        do {
            switch address.kind {
            case .path(let path):
                return bootstrap.withConnectedSocket(
                    try UnixConnector.connect(to: path, isAbstract: false, allowedUserIDs: allowedUserIDs))
            case .abstract(let name):
                return bootstrap.withConnectedSocket(
                    try UnixConnector.connect(to: name, isAbstract: true, allowedUserIDs: allowedUserIDs))
            case .tcp(let host, let port):
                let tcp = bootstrap.channelInitializer { channel in
                    TCPOptions.failover.apply(to: channel)
                        .flatMapThrowing { try certificates?.secureClient(channel) }
                        .flatMap { _ in initializer(channel) }
                }
                // A numeric address is used directly, because looking up a name takes another thread.
                if let target = try? SocketAddress(ipAddress: host, port: Int(port)) { return tcp.connect(to: target) }
                return tcp.connect(host: host, port: Int(port))
            }
        } catch {
            return eventLoop.makeFailedFuture(error)
        }
    }
}
