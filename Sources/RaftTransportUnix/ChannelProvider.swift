public import NIOCore
public import RaftCore

/// Creates the connections of a custom transport, both incoming and outgoing.
///
/// A connection is a swift-nio channel that carries bytes in order, as TCP and TLS do. The framework adds its handler
/// behind yours. That handler performs the handshake, encodes and validates messages, bounds the send queue, and
/// reconnects after a failure. <doc:WritingATransport> shows a whole transport.
///
/// You pass each channel to an `initializer`, from any thread, after you have added your own handlers and before any
/// byte from the peer leaves them. The channel may already be active, as after an HTTP upgrade. It must run on the
/// event loop that you are given: otherwise the connection fails, and the node logs why.
public protocol ChannelProvider: Sendable {
    /// Listens at an address of this node.
    ///
    /// - Parameters:
    ///   - address: One of the addresses that the transport was given.
    ///   - eventLoop: The event loop for accepted channels.
    ///   - initializer: Takes over an accepted channel. Usually called from `childChannelInitializer`.
    /// - Returns: The listening channel. The framework closes it when the node stops.
    /// - Throws: A one-line error that says why nothing can listen there.
    func listen(
        on address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) async throws -> any Channel

    /// Connects to an address of another node. Called on the event loop; must not block.
    ///
    /// - Parameters:
    ///   - address: The address as the cluster's configuration has it.
    ///   - eventLoop: The event loop for the new channel.
    ///   - initializer: Takes over a channel. Usually called from `channelInitializer`. You may open several channels:
    ///     the first one that is active is used.
    ///   - failed: Receives the error if no connection can be made, or if it closes before the node has taken it over.
    ///     The node does not retry until then, unless the other node connects to it. Call it once, from any thread; it
    ///     is ignored after the handshake.
    func connect(
        to address: String, eventLoop: any EventLoop,
        initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>,
        failed: @escaping @Sendable (any Error) -> Void)

    /// Throws a one-line error if this transport can never connect to `address`, for example because it is misspelt.
    ///
    /// Such an address is reported once and never connected to. Default: every address is valid.
    func check(_ address: String) throws
}

extension ChannelProvider {
    public func check(_ address: String) throws {}
}

extension TransportProvider {
    /// A transport over connections that you create yourself.
    /// - Parameter addresses: Where other members reach this node. Your ``ChannelProvider`` decides how they are
    ///   written.
    public static func channels(
        _ provider: some ChannelProvider, listeningOn addresses: [String]
    ) -> TransportProvider {
        channels(listeningOn: addresses) { _ in provider }
    }

    /// A transport over connections that you create with the help of a ``ChannelContext``.
    /// - Parameters:
    ///   - addresses: The addresses on which this node listens.
    ///   - supportsDiscovery: Whether other nodes can reach this one at an address on which it listens, or which a
    ///     discovery lists. Otherwise the node rejects discovery and the autopilot.
    ///   - problems: Returns what the cluster's status should report about the transport, such as credentials that
    ///     cannot be reloaded. Called regularly, from any thread; must not block.
    ///   - makeProvider: Called once, when the node starts.
    public static func channels(
        listeningOn addresses: [String], supportsDiscovery: Bool = true,
        problems: @escaping @Sendable () -> [RaftProblem] = { [] },
        makeProvider: @escaping @Sendable (ChannelContext) -> any ChannelProvider
    ) -> TransportProvider {
        TransportProvider { context in
            let environment = try EventLoopEnvironment.make(for: context)
            let answers = EventLoopQueue(eventLoop: environment.eventLoop, owning: nil)
            let provider = makeProvider(
                ChannelContext(eventLoop: environment.eventLoop, queue: answers, tracer: context.tracer))
            var options = ConnectionOptions()
            options.supportsDiscovery = supportsDiscovery
            options.problems = problems
            let transport = ChannelTransport(
                context: context, provider: provider, listeningOn: addresses, options: options,
                environment: environment, answers: answers)
            return (transport, environment)
        }
    }

    /// Returns this transport running on your event loop instead of its own thread.
    ///
    /// The node runs on that event loop too, so that calls from there need no thread switch. Shut the event loop down
    /// after the node. The in-process transport (`.memory`) has no event loop and stays as it is.
    public func running(on eventLoop: any EventLoop) -> TransportProvider {
        running(in: EventLoopEnvironment(eventLoop: eventLoop))
    }

    package func running(in environment: EventLoopEnvironment) -> TransportProvider {
        TransportProvider { context in
            var context = context
            context.environment = environment
            return try make(context)
        }
    }
}
