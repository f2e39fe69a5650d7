import NIOCore

/// The listening channel of a node, which the node closes when it stops. It has no socket, because the port belongs to
/// several nodes, or to the user's server.
///
/// It is `Sendable` because only the initializer sets `storedPipeline`, and only the event loop uses `remove`.
final class RouteChannel: Channel, ChannelCore, @unchecked Sendable {
    let eventLoop: any EventLoop
    private let closed: EventLoopPromise<Void>
    /// Removes the node's route; nil after the channel was closed.
    private var remove: (() -> EventLoopFuture<Void>)?
    private var storedPipeline: ChannelPipeline!

    init(on eventLoop: any EventLoop, remove: @escaping @Sendable () -> EventLoopFuture<Void>) {
        self.eventLoop = eventLoop
        self.remove = remove
        closed = eventLoop.makePromise()
        storedPipeline = ChannelPipeline(channel: self)
    }

    var pipeline: ChannelPipeline { storedPipeline }
    var closeFuture: EventLoopFuture<Void> { closed.futureResult }

    func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        closeFuture.cascade(to: promise)
        remove.take()?().whenComplete { [self] _ in
            removeHandlers(pipeline: pipeline)
            closed.succeed()
        }
    }

    // MARK: Operations that need a socket

    private var unsupported: ChannelError { .operationUnsupported }

    var _channelCore: any ChannelCore { self }
    var allocator: ByteBufferAllocator { ByteBufferAllocator() }
    var localAddress: SocketAddress? { nil }
    var remoteAddress: SocketAddress? { nil }
    var parent: (any Channel)? { nil }
    var isWritable: Bool { false }
    var isActive: Bool { false }

    func setOption<Option: ChannelOption>(_ option: Option, value: Option.Value) -> EventLoopFuture<Void> {
        eventLoop.makeFailedFuture(unsupported)
    }

    func getOption<Option: ChannelOption>(_ option: Option) -> EventLoopFuture<Option.Value> {
        eventLoop.makeFailedFuture(unsupported)
    }

    func localAddress0() throws -> SocketAddress { throw unsupported }
    func remoteAddress0() throws -> SocketAddress { throw unsupported }
    func register0(promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) { promise?.fail(unsupported) }
    func flush0() {}
    func read0() {}
    func channelRead0(_ data: NIOAny) {}
    func errorCaught0(error: any Error) {}
}
