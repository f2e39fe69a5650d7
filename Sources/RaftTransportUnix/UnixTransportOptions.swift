public import RaftCore
package import RaftNetwork

/// Options of the transport over Unix domain sockets and TCP. The defaults suit a cluster on one host.
public struct UnixTransportOptions: Sendable {
    /// The files with which members prove their identity over TCP, and encrypt it. Needs the trait `TLS`.
    ///
    /// Each member has the certificate of its own id. Unix domain sockets do not use it.
    public var tls: TLSFiles?
    /// Whether members may talk over TCP without TLS, on loopback too.
    ///
    /// Then TCP is unencrypted and unauthenticated, even if ``tls`` is set: any process that can connect can take part
    /// in the cluster (rule N3).
    public var allowInsecureTCP = false
    /// The certificates that this process also uses for other connections. They take the place of ``tls``.
    package var certificates: Certificates?
    /// The users, besides this process's own and root, whose processes may connect to a Unix domain socket.
    public var allowedUserIDs: [UInt32] = []
    /// The mode of the socket files.
    public var socketFileMode: UInt32 = 0o600
    /// Sockets that a service manager has bound for this process (systemd socket activation), by the address on which
    /// they listen. Their files are left alone.
    package var inheritedDescriptors: [RaftAddress: Int32] = [:]
    package var connectTimeout = Duration.seconds(2)
    package var connections = ConnectionOptions()

    public init() {}

    /// The number of connections from other nodes that are open at a time.
    package var maximumConnections: Int {
        get { connections.maximumConnections }
        set { connections.maximumConnections = newValue }
    }
}
