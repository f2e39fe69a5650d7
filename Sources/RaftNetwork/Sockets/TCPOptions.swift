package import NIOCore
import RaftPlatform

/// The options of a TCP connection to a node.
package enum TCPOptions {
    /// The time after which unacknowledged data ends a connection. Without this, a connection that has lived
    /// through a partition retries only every few minutes, while a new connection works at once.
    private static let timeout = Platform.acknowledgementTimeout(seconds: 5)

    package static func apply(to channel: any Channel) -> EventLoopFuture<Void> {
        let options: [(level: CInt, name: CInt, value: SocketOptionValue)] = [
            (CInt(IPPROTO_TCP), TCP_NODELAY, 1),
            (CInt(IPPROTO_TCP), timeout.name, SocketOptionValue(timeout.value)),
            // Data that cannot be sent yet stays in our queue, where heartbeats overtake it (rule P6).
            (CInt(IPPROTO_TCP), TCP_NOTSENT_LOWAT, 64 << 10),
            // These find an idle connection whose other end is gone.
            (SOL_SOCKET, SO_KEEPALIVE, 1),
            (CInt(IPPROTO_TCP), Platform.keepAliveIdle, 3),
            (CInt(IPPROTO_TCP), TCP_KEEPINTVL, 1),
            (CInt(IPPROTO_TCP), TCP_KEEPCNT, 3),
        ]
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
