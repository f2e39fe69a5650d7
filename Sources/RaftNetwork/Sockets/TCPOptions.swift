package import NIOCore
import RaftPlatform

/// The options of a TCP connection to a node.
package enum TCPOptions: Sendable {
    /// Short timeouts, for connections between members, and for a client's own end. Both reconnect at once.
    case failover
    /// The timeouts of etcd, for a node's end of a client's connection. It is closed after five minutes of silence.
    ///
    /// A client that only waits for events would not notice an earlier close during an outage, and would wait for ever.
    case client

    /// The time after which unacknowledged data closes a connection. Without this, a connection that has lived through
    /// a partition retries only every few minutes, while a new connection works at once.
    private static let timeout = Platform.acknowledgementTimeout(seconds: 5)

    package func apply(to channel: any Channel) -> EventLoopFuture<Void> {
        channel.closeOnExec()
        var options: [(level: CInt, name: CInt, value: SocketOptionValue)] = [
            (CInt(IPPROTO_TCP), TCP_NODELAY, 1),
            // Data that cannot be sent yet stays in our queue, where heartbeats overtake it (rule P6).
            (CInt(IPPROTO_TCP), TCP_NOTSENT_LOWAT, 64 << 10),
            // These find an idle connection whose other end is gone.
            (SOL_SOCKET, SO_KEEPALIVE, 1),
            (CInt(IPPROTO_TCP), Platform.keepAliveIdle, self == .client ? 30 : 3),
            (CInt(IPPROTO_TCP), TCP_KEEPINTVL, self == .client ? 30 : 1),
            (CInt(IPPROTO_TCP), TCP_KEEPCNT, self == .client ? 9 : 3),
        ]
        if self == .failover {
            options.append((CInt(IPPROTO_TCP), Self.timeout.name, SocketOptionValue(Self.timeout.value)))
        }
        let results = options.map { option in
            channel.setOption(
                ChannelOptions.Types.SocketOption(
                    level: NIOBSDSocket.OptionLevel(rawValue: option.level),
                    name: NIOBSDSocket.Option(rawValue: option.name)),
                value: option.value)
        }
        return EventLoopFuture.andAllSucceed(results, on: channel.eventLoop)
    }
}
