package import RaftCore
package import RaftPlatform

/// A `sockaddr_un` with its exact length. The length ends an abstract name: zeros behind it would be part of the name.
/// systemd and socat do the same.
package struct UnixSocketAddress: Sendable {
    private var address = sockaddr_un()
    private let length: socklen_t
    /// The error for an address that only other systems can use. macOS has shorter paths, and no abstract names.
    private var rejection: SystemError?

    package init(_ name: String, isAbstract: Bool) {
        address.sun_family = sa_family_t(AF_UNIX)
        let bytes = Array(name.utf8.prefix(MemoryLayout.size(ofValue: address.sun_path) - 1))
        if bytes.count < name.utf8.count { rejection = SystemError(code: ENAMETOOLONG) }
        if isAbstract, !Platform.hasAbstractSockets { rejection = SystemError(code: EAFNOSUPPORT) }
        withUnsafeMutableBytes(of: &address.sun_path) { $0[(isAbstract ? 1 : 0)...].copyBytes(from: bytes) }
        // Abstract: a zero in front and none behind. A path: none in front and one behind.
        let offset = MemoryLayout<sockaddr_un>.size - MemoryLayout.size(ofValue: address.sun_path)
        length = socklen_t(offset + bytes.count + 1)
    }

    /// Nil for TCP.
    package init?(_ address: RaftAddress) {
        switch address.kind {
        case .path(let path): self.init(path, isAbstract: false)
        case .abstract(let name): self.init(name, isAbstract: true)
        case .tcp: return nil
        }
    }

    package func withSockAddr<Result>(_ body: (UnsafePointer<sockaddr>, socklen_t) -> Result) -> Result {
        withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, length) }
        }
    }

    /// Connects a non-blocking socket. A Unix domain socket connects at once or not at all.
    /// - Returns: The descriptor, which the caller closes.
    package func connect() throws(SystemError) -> CInt {
        let descriptor = try makeSocket()
        guard withSockAddr({ RaftPlatform.connect(descriptor, $0, $1) }) == 0 else {
            let error = SystemError.last()
            close(descriptor)
            throw error
        }
        return descriptor
    }

    /// Creates a non-blocking socket for this address. Throws if this system cannot use the address.
    package func makeSocket() throws(SystemError) -> CInt {
        if let rejection { throw rejection }
        let descriptor = Platform.makeSocket(family: AF_UNIX)
        guard descriptor >= 0 else { throw .last() }
        return descriptor
    }
}
