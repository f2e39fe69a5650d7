import NIOCore
package import RaftCore
import RaftPlatform

/// TCP sockets. Rule N3 allows them only with TLS, or if the options say so.
package enum InternetAddress {
    /// Returns why this address may not be used, or nil.
    package static func rejection(of address: RaftAddress, isTCPAllowed: Bool) -> TransportError? {
        guard case .tcp = address.kind, !isTCPAllowed else { return nil }
        let others = address.isLoopback ? "any user of this host" : "anybody on the network"
        return TransportError(
            "address \(address) is TCP in clear text, and \(others) could be at the other end: use a Unix socket or "
                + "TLS, or allow insecure TCP explicitly")
    }

    /// Returns why no host can listen on this address, or nil.
    package static func problem(listeningOn address: RaftAddress) -> String? {
        guard case .tcp(let host, let port) = address.kind, local(host: host, port: port) == nil else { return nil }
        return nameProblem(host: host, port: port)
    }

    private static func nameProblem(host: String, port: UInt16) -> String {
        "\(host) is not an IP address: listen on an IP address of this host, or on all of them with tcp:0.0.0.0:\(port)"
    }

    /// Returns the socket address on which to listen. No name is looked up, because it may stand for other hosts too.
    private static func local(host: String, port: UInt16) -> SocketAddress? {
        try? SocketAddress(ipAddress: host == "localhost" ? "127.0.0.1" : host, port: Int(port))
    }

    /// Binds a TCP socket.
    /// - Returns: Its descriptor.
    static func bind(_ address: RaftAddress, host: String, port: UInt16) throws(TransportError) -> CInt {
        func wrong(_ why: String) -> TransportError {
            TransportError("cannot listen on address \(address): \(why)")
        }
        guard let target = local(host: host, port: port) else { throw wrong(nameProblem(host: host, port: port)) }
        let descriptor = Platform.makeSocket(family: target.protocol == .inet6 ? AF_INET6 : AF_INET)
        if descriptor < 0, errno == EAFNOSUPPORT, target.protocol == .inet6 {
            throw wrong("IPv6 is disabled for this process: enable it, or listen on an IPv4 address")
        }
        guard descriptor >= 0 else { throw wrong("\(SystemError.last())") }
        var yes: CInt = 1
        // A node that restarts need not wait until the connections of its last run have timed out.
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<CInt>.size))
        let result = target.withSockAddr { pointer, size in RaftPlatform.bind(descriptor, pointer, socklen_t(size)) }
        guard result == 0 else {
            let error = SystemError.last()
            close(descriptor)
            throw error.code == EADDRINUSE ? inUse(address) : wrong("\(error)")
        }
        return descriptor
    }

    static func inUse(_ address: RaftAddress) -> TransportError {
        TransportError("address \(address) is in use by another process: stop it or choose another port")
    }
}
