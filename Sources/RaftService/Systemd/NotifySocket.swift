import RaftNetwork
import RaftPlatform

/// The datagram socket on which a service manager receives the messages of sd_notify(3), a few lines of text each. The
/// protocol is small and stable, so the node does not need a library for it.
final class NotifySocket: Sendable {
    enum Outcome {
        case sent
        /// The service manager has not read the earlier messages yet.
        case full
        /// The message cannot be sent, and a retry would fail too.
        case failed
    }

    private let descriptor: CInt
    private let address: UnixSocketAddress

    /// Opens the socket.
    /// - Parameter path: The path of a socket file, or `@` and an abstract name. The initializer returns nil for other
    ///   values.
    init?(_ path: String) {
        guard path.utf8.count > 1, path.hasPrefix("/") || path.hasPrefix("@") else { return nil }
        let isAbstract = path.hasPrefix("@")
        address = UnixSocketAddress(isAbstract ? String(path.dropFirst()) : path, isAbstract: isAbstract)
        descriptor = Platform.makeDatagramSocket(family: AF_UNIX)
        guard descriptor >= 0 else { return nil }
    }

    deinit { close(descriptor) }

    /// Sends a message without blocking. Can be called on any thread.
    func send(_ message: String) -> Outcome {
        let bytes = [UInt8](message.utf8)
        let sent = address.withSockAddr { sendto(descriptor, bytes, bytes.count, 0, $0, $1) }
        if sent == bytes.count { return .sent }
        return errno == EAGAIN || errno == ENOBUFS ? .full : .failed
    }
}
