import NIOCore
package import RaftCore
import RaftPlatform

/// TCP sockets. Rule N3 allows them only with TLS, or if the options say so.
package enum InternetAddress {
    /// Returns why this address may not be used, or nil.
    package static func refusal(of address: RaftAddress, isTCPAllowed: Bool) -> TransportError? {
        guard case .tcp = address.kind, !isTCPAllowed else { return nil }
        let others = address.isLoopback ? "any user of this host" : "anybody on the network"
        return TransportError(
            "address \(address) is TCP in clear text, and \(others) could be at the other end: use a Unix socket or "
                + "TLS, or allow insecure TCP explicitly")
    }

    /// Binds a TCP socket.
    /// - Returns: Its descriptor.
    static func bind(_ address: RaftAddress, host: String, port: UInt16) throws(TransportError) -> CInt {
        func wrong(_ why: String) -> TransportError {
            TransportError("cannot listen on address \(address): \(why)")
        }
        guard let target = try? SocketAddress(ipAddress: host, port: Int(port)) else {
            throw wrong("listen on an IP address, for example tcp:127.0.0.1:\(port)")
        }
        let descriptor = Platform.makeSocket(family: target.protocol == .inet6 ? AF_INET6 : AF_INET)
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
