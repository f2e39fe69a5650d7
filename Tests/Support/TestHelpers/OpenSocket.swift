import FoundationEssentials
import Glibc

/// A TCP socket of this process, with IPv4.
public struct OpenSocket: Sendable {
    public let localPort: Int
    /// The port of the other end; nil for a listener.
    public let peerPort: Int?
    /// Whether child processes do not inherit it.
    public let closesOnExec: Bool

    /// The sockets that are open now.
    public static var all: [OpenSocket] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        return names.compactMap { CInt($0) }.compactMap { descriptor in
            guard let local = port(of: descriptor, getsockname) else { return nil }
            let peer = port(of: descriptor, getpeername)
            return OpenSocket(localPort: local, peerPort: peer, closesOnExec: fcntl(descriptor, F_GETFD) == FD_CLOEXEC)
        }
    }

    private static func port(
        of descriptor: CInt, _ call: (CInt, UnsafeMutablePointer<sockaddr>?, UnsafeMutablePointer<socklen_t>?) -> CInt
    ) -> Int? {
        var address = sockaddr()
        var length = socklen_t(MemoryLayout<sockaddr>.size)
        guard call(descriptor, &address, &length) == 0, address.sa_family == sa_family_t(AF_INET) else { return nil }
        return Int(UInt16(bigEndian: unsafeBitCast(address, to: sockaddr_in.self).sin_port))
    }
}
