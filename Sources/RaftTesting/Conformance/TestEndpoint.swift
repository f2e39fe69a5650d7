public import RaftMembership
import RaftPlatform

/// A place where a module under test can listen. Use the name, the directory or the port, as the module needs it.
public struct TestEndpoint: Sendable {
    /// The id of the node that listens.
    public let node: NodeID
    /// A name that no other endpoint has.
    public let name: String
    /// An existing directory for socket files, with a short path.
    public let directory: String
    /// A free TCP port of the loopback interface.
    public let port: UInt16

    /// - Parameter scratch: the directory of the check.
    init(node: NodeID, in scratch: ScratchDirectory) throws {
        self.node = node
        name = "\(scratch.path.split(separator: "-").last ?? "")-\(node)"
        directory = scratch.path
        port = try Self.freePort()
    }

    /// Connects to the port, and returns the descriptor; nil if no socket listens there.
    func connect() -> CInt? {
        let descriptor = socket(AF_INET, Platform.streamSocket, 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        address.sin_port = port.bigEndian
        let result = withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                RaftPlatform.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        if result == 0 { return descriptor }
        close(descriptor)
        return nil
    }

    /// Asks the system for a port that is not in use.
    private static func freePort() throws(ScratchError) -> UInt16 {
        let descriptor = socket(AF_INET, Platform.streamSocket, 0)
        guard descriptor >= 0 else { throw ScratchError("cannot make a socket: error \(errno)") }
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var size = socklen_t(MemoryLayout<sockaddr_in>.size)
        let result = withUnsafeMutablePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                bind(descriptor, address, size) == 0 ? getsockname(descriptor, address, &size) : -1
            }
        }
        guard result == 0 else { throw ScratchError("cannot find a free port: error \(errno)") }
        return UInt16(bigEndian: address.sin_port)
    }
}
