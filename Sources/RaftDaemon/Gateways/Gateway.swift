public import NIOCore
public import RaftCore
public import RaftService

/// A server for clients that speak another protocol, such as HTTP. The daemon listens for it.
///
/// The daemon opens the sockets, limits the number of connections, and terminates TLS. The gateway gets each connection
/// as a `Channel` of SwiftNIO, with the role of its client. See <doc:WritingAGateway>.
public protocol Gateway: Sendable {
    /// The protocols that TLS offers with ALPN, the preferred one first, such as `["h2", "http/1.1"]`. Default: none.
    var applicationProtocols: [String] { get }

    /// Adds the gateway's handlers to the end of the pipeline of a new connection.
    ///
    /// The channel is active already, so the handlers get no `channelActive`. They read and write `ByteBuffer`s in
    /// plaintext. On `ChannelShouldQuiesceEvent` they must finish in-flight requests, and close the channel.
    ///
    /// Called on the event loop of the channel, which the node does not use. A gateway may have several event loops.
    /// - Throws: An error to reject the client. The daemon logs it, and closes the channel.
    func configure(_ channel: any Channel, for client: GatewayClient) throws

    /// Adds handlers that reject the calls of a new connection, because the node cannot serve.
    ///
    /// The daemon calls it in place of ``configure(_:for:)`` while the gateway is closed, and closes the channel after
    /// two seconds. By default HTTP/1 gets 503, and any other client gets no byte. Implement it to answer probes, or to
    /// send an error of your protocol.
    /// - Throws: An error to close the channel at once. The daemon logs it.
    func configureWhileClosed(_ channel: any Channel, for client: GatewayClient) throws

    /// Adds handlers that tell a client why it is rejected, and serve none of its calls.
    ///
    /// The daemon calls it in place of ``configure(_:for:)`` for a client without a role, or with a revoked key, and
    /// closes the channel after two seconds. By default HTTP/1 gets 403 with the reason, and any other client gets no
    /// byte.
    /// - Parameter reason: One line with the cause and the remedy, such as the setting that would admit the client.
    /// - Throws: An error to close the channel at once. The daemon logs it.
    func configureForRejection(_ channel: any Channel, reason: String, meter: GatewayMeter) throws

    /// Runs the gateway's background work. Default: nothing.
    ///
    /// It starts when the node serves, and may return at any time. When the daemon stops, its task first gets a
    /// graceful shutdown, and is cancelled when the last connection has closed.
    /// - Throws: An error that stops the daemon.
    func run() async throws
}

extension Gateway {
    public var applicationProtocols: [String] { [] }
    public func run() async throws {}

    public func configureWhileClosed(_ channel: any Channel, for client: GatewayClient) throws {
        try channel.pipeline.syncOperations.addHandler(RejectionHandler.unavailable)
    }

    public func configureForRejection(_ channel: any Channel, reason: String, meter: GatewayMeter) throws {
        try channel.pipeline.syncOperations.addHandler(RejectionHandler(status: "403 Forbidden", body: reason + "\n"))
    }
}

/// A gateway that adds to the node's port for metrics, where a collector needs no access to the gateway's data.
///
/// Adopt it to serve the series and probes of the server that the gateway replaces.
public protocol MonitoredGateway: Gateway {
    /// Returns additional series for `/metrics`, in Prometheus' text format. They follow the node's own series, and
    /// their names must be new.
    ///
    /// Called on the thread of that port, which it must not block.
    /// - Parameter nodeMetrics: The node's own series, in the same format.
    func metrics(derivedFrom nodeMetrics: String) -> String

    /// Runs a probe that the node does not know, or returns nil if the gateway does not know it either.
    ///
    /// Probes are unauthenticated, so the result must reveal no data.
    /// - Parameter target: The path of the request, with its query.
    /// - Returns: Whether the status is 200 and not 503, and the body as JSON.
    func probe(_ target: String) async -> (isPassing: Bool, json: String)?
}

/// A gateway whose requests can carry credentials, such as bearer tokens, for clients that have no certificate.
public protocol AuthenticatingGateway: Gateway {
    /// Whether the settings give the gateway any credentials to check. If not, clients without a role are rejected.
    var hasCredentials: Bool { get }

    /// Adds handlers for a client that has neither a certificate nor a role. They must authenticate each request.
    ///
    /// The daemon calls it in place of ``Gateway/configure(_:for:)``, and sets no timeout.
    /// - Throws: An error to close the channel at once. The daemon logs it.
    func configureWithoutRole(_ channel: any Channel, meter: GatewayMeter, audit: AuditLog) throws

    /// Reloads the credentials. The daemon calls it at each reload, on a thread that may block.
    ///
    /// Afterwards each connection gets a ``CredentialsReloadedEvent``, also if this method throws.
    /// - Throws: A one-line error, which the daemon logs, and shows in the status until a reload succeeds. A credential
    ///   that was removed must be invalid even then: a mistake elsewhere in a file must not delay a revocation.
    func reloadCredentials() throws
}

/// The user event that tells a connection that its ``AuthenticatingGateway`` has reloaded the credentials.
///
/// Authenticate its unfinished requests again. One that has lost its role must submit no further command (rule N3).
public struct CredentialsReloadedEvent: Sendable {
    /// Creates the event, for tests of a gateway.
    public init() {}
}

/// The client of one connection to a gateway.
public struct GatewayClient: Sendable {
    /// The client's role, from its certificate or the settings. The gateway must check it for each request.
    public var role: ClientRole
    /// The protocol from ``Gateway/applicationProtocols`` that ALPN negotiated. Nil without TLS, and if the client has
    /// offered none of them.
    public var applicationProtocol: String?
    /// The meter for the client's calls. All connections of an event loop share one meter.
    public var meter = GatewayMeter()
    /// The log for the client's failed logins, denied calls, and actions as an operator.
    public var audit = AuditLog()
    /// The common name in the client's verified certificate; nil if there is none.
    public var commonName: String?

    /// Creates a client, for example to test a gateway with an `EmbeddedChannel`.
    public init(role: ClientRole, applicationProtocol: String? = nil, commonName: String? = nil) {
        self.role = role
        self.applicationProtocol = applicationProtocol
        self.commonName = commonName
    }
}
