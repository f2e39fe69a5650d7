import NIOCore
import RaftCore

/// An address of the form `wss://HOST:PORT/PATH` or `ws://HOST:PORT/PATH`. The port may be left out.
struct WebSocketAddress: Sendable {
    let text: String
    let usesTLS: Bool
    /// The value of the header `Host`, which has the port only if that is not the default (RFC 6455, section 4.1).
    let authority: String
    let socket: RaftAddress
    let path: String

    init(_ text: String) throws(TransportError) {
        guard !text.contains("?"), !text.contains("://") || !text.contains("@") else {
            // The message does not quote it, because these parts are where a URL has credentials.
            throw TransportError("an address has a user or a query: remove it, and put the secret in its file")
        }
        guard let scheme = ["wss://", "ws://"].first(where: { text.hasPrefix($0) }) else {
            throw TransportError("address \(text) is not that of a WebSocket: write wss://HOST:PORT/PATH")
        }
        let rest = text.dropFirst(scheme.count)
        self.text = text
        usesTLS = scheme == "wss://"
        let written = rest.prefix { $0 != "/" }
        path = String(rest.dropFirst(written.count))
        let defaultPort = usesTLS ? ":443" : ":80"
        authority = String(written.dropLast(written.hasSuffix(defaultPort) ? defaultPort.count : 0))
        let hasPort = written.contains(":") && !written.hasSuffix("]")
        guard let socket = try? RaftAddress("tcp:\(written)\(hasPort ? "" : defaultPort)"), socket.port != 0 else {
            throw TransportError("address \(text) has no valid host and port: write \(scheme)HOST:PORT/PATH")
        }
        self.socket = socket
        try Self.check(path: path, of: text)
    }

    /// Throws unless proxies and routers pass this path on unchanged, so that it can be compared as text.
    static func check(path: String, of address: String) throws(TransportError) {
        let isPlain = path.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/-._~".contains($0)) }
        guard path.hasPrefix("/"), isPlain else {
            throw TransportError(
                "address \(address) needs a path of letters, digits and /-._~ for the cluster, such as /raft/orders")
        }
    }

    /// The host as an IP address; nil if it is a name.
    var ipAddress: SocketAddress? { try? SocketAddress(ipAddress: socket.host ?? "", port: socket.port ?? 0) }

    /// Whether it means every address of a host.
    var isWildcard: Bool { ["0.0.0.0", "::"].contains(ipAddress?.ipAddress) }

    /// Returns the socket on which a node with this address listens.
    func listeningSocket() throws(TransportError) -> SocketAddress {
        guard !usesTLS else {
            throw TransportError(
                "the node cannot listen on \(text), because it does not terminate TLS: listen on "
                    + "ws://IP-ADDRESS:PORT\(path), behind a proxy")
        }
        guard let ipAddress else {
            throw TransportError("the node cannot listen on the host name in \(text): use an IP address, or 0.0.0.0")
        }
        return ipAddress
    }
}
