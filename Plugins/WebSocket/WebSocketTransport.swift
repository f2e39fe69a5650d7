public import NIOCore
public import RaftCore
public import RaftTracing
import RaftTransportUnix

/// The WebSocket connections of a process's nodes, which authenticate with a shared secret (rule N3).
///
/// Create one for the process, and start each node with `.webSocket(transport, listeningOn:)` and a path of its own.
/// <doc:WebSockets> is the guide.
public final class WebSocketTransport: Sendable {
    /// The secrets of a transport, and the servers that it trusts.
    public struct Options: Sendable {
        /// The path of a file with one or two secrets of at least 32 bytes, each on a line.
        ///
        /// Nodes send the first, and accept both. The file is read every second, and removing a secret closes its
        /// connections.
        public var secretsFile: String
        /// The path of a PEM file with the authorities of `wss://` addresses; nil for those of the system.
        public var authorities: String?
        /// Whether nodes may connect to `ws://` addresses, on loopback too. The secret then travels in clear text.
        public var allowInsecureTCP = false

        /// Creates options that allow only `wss://`, with the system's authorities.
        public init(secretsFile: String) { self.secretsFile = secretsFile }
    }

    /// The reason why the file of an option cannot be used.
    public struct OptionError: Error, Sendable, CustomStringConvertible {
        /// The name of the option, such as `secretsFile`.
        public let option: String
        /// One line that says what is wrong, and what to do. It quotes no secret.
        public let message: String
        /// Whether the file cannot be read. It may only be late, so a retry can succeed.
        public internal(set) var isUnreadable = false

        public var description: String { "\(option): \(message)" }
    }

    /// The proof that a request has a member's secret, and the path of a running node.
    public struct Admission: Sendable {
        let node: Route
        let secret: Secret
        let sender: String?

        /// Passes a connection to the node, until the secret is removed. Call it on the node's event loop.
        func handOver(_ channel: any Channel) -> EventLoopFuture<Void> {
            channel.eventLoop.makeCompletedFuture { try secret.closeWhenRevoked(channel, of: node.context) }
                .flatMap { node.initializer(channel) }
        }
    }

    let dialer: Dialer
    let router: Router
    let secrets: SecretsFile

    /// Reads the files of the options. It opens no socket and starts no thread before a node does.
    /// - Parameter tracer: The tracer for rejected requests and for changes of the secrets.
    /// - Throws: ``OptionError``.
    public init(_ options: Options, tracer: RaftTracer = .default) throws {
        secrets = try SecretsFile(at: options.secretsFile, tracer: tracer)
        dialer = try Dialer(options, secrets: secrets)
        router = Router(secrets: secrets, rejections: RejectionLog(tracer: tracer))
    }

    // MARK: Sharing the port of a server

    /// Checks a request for a WebSocket that your HTTP server has received. Call it before the upgrade.
    ///
    /// It does not block, and logs why it rejects a request.
    /// - Parameters:
    ///   - path: The path of the request. It selects the node that listens on just this path, such as `/raft/orders`.
    ///   - authorization: The value of the header `Authorization`.
    ///   - sender: The IP address of the client, for the log.
    /// - Returns: The value for ``serve(_:inbound:write:)``; nil if your server must reject the request.
    public func authenticate(path: String, authorization: String?, from sender: String? = nil) -> Admission? {
        try? router.admit(to: Router.Key(port: nil, path: path), authorization: authorization, from: sender)
    }

    /// Serves a WebSocket that your HTTP server has accepted from a member. Close the WebSocket when this returns.
    ///
    /// It returns when either end closes, the node stops, the secret is removed, or the task is cancelled. It reads
    /// `inbound` no faster than the node does, and the node sends no faster than `write` returns. Your server must
    /// answer pings.
    /// - Parameters:
    ///   - admission: The result of ``authenticate(path:authorization:from:)`` for the request.
    ///   - inbound: The payloads of the binary frames or messages, in order. Each has at most 16 KiB.
    ///   - write: Sends a binary message, and suspends while the connection is not writable.
    public func serve<Inbound: AsyncSequence & Sendable>(
        _ admission: Admission, inbound: Inbound, write: @escaping @Sendable (ByteBuffer) async throws -> Void
    ) async where Inbound.Element == ByteBuffer {
        do {
            try await admission.node.context.bridge(inbound, write: write) { admission.handOver($0) }
        } catch is IOError, is ChannelError, is CancellationError {
            // A reset closes a connection like any other end, which the node logs.
        } catch {
            router.rejections.record("its WebSocket has failed: \(error)", from: admission.sender)
        }
    }

    // MARK: Checking addresses

    /// Throws a one-line error unless the transport can open a port for this address: `ws://IP-ADDRESS:PORT/PATH`.
    public func check(listeningAddress address: String) throws(TransportError) {
        _ = try WebSocketAddress(address).listeningSocket()
    }

    /// Throws a one-line error if the transport would never connect to this address of a member.
    public func check(memberAddress address: String) throws(TransportError) { _ = try dialer.target(address) }
}

extension TransportProvider {
    /// WebSockets, as in `.webSocket(transport, listeningOn: ["ws://0.0.0.0:8080/raft/orders"])`.
    ///
    /// The members' addresses are `wss://HOST:PORT/PATH`. It supports neither discovery nor the autopilot.
    /// - Parameters:
    ///   - transport: The secrets and the ports, which the nodes of several clusters can share.
    ///   - addresses: Either `ws://IP-ADDRESS:PORT/PATH`, for which the transport opens the port, or only `/PATH`, for
    ///     the connections that your server passes to ``WebSocketTransport/serve(_:inbound:write:)``.
    public static func webSocket(_ transport: WebSocketTransport, listeningOn addresses: [String]) -> TransportProvider
    {
        .channels(
            listeningOn: addresses, supportsDiscovery: false,
            problems: { transport.secrets.problem.map { [$0] } ?? [] },
            makeProvider: { NodeChannels(transport: transport, context: $0) })
    }
}

/// The connections of one node.
private struct NodeChannels: ChannelProvider {
    let transport: WebSocketTransport
    let context: ChannelContext

    func listen(
        on address: String, eventLoop: any EventLoop, initializer: @escaping ChannelContext.Initializer
    ) async throws -> any Channel {
        let key = try Router.Key(listeningOn: address)
        let router = transport.router
        try await router.add(Route(context: context, initializer: initializer), at: key)
        return RouteChannel(on: eventLoop) { router.remove(key, completingOn: eventLoop) }
    }

    func connect(
        to address: String, eventLoop: any EventLoop, initializer: @escaping ChannelContext.Initializer,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        transport.dialer.connect(to: address, context: context, initializer: initializer, failed: failed)
    }

    func check(_ address: String) throws { try transport.check(memberAddress: address) }
}
