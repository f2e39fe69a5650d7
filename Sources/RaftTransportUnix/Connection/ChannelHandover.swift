import NIOCore
import RaftCore

/// The step in which a ``ChannelProvider`` passes a channel to the node, before or after the channel becomes active.
struct ChannelHandover: Sendable {
    /// The event loop of the node. Its connections share state without locks, so all channels must run on it.
    let eventLoop: any EventLoop
    /// Adds the node's handler to a channel. Called on the event loop. The handler gets exactly one `channelActive`.
    let addHandler: @Sendable (any Channel) throws -> Void
    /// Reports that a channel runs on another event loop. Called from any thread.
    let reportForeignLoop: @Sendable (TransportError) -> Void

    /// Takes over a channel. This is the provider's `initializer`, and may be called from any thread.
    func initialize(_ channel: any Channel) -> EventLoopFuture<Void> {
        let result: EventLoopFuture<Void>
        if channel.eventLoop !== eventLoop {
            let error = TransportError(
                "the transport's channel is not on the node's event loop: create it on the event loop that `listen` "
                    + "and `connect` are given, or move it there with `ChannelContext`")
            reportForeignLoop(error)
            result = channel.eventLoop.makeFailedFuture(error)
        } else if eventLoop.inEventLoop {
            result = eventLoop.makeCompletedFuture { try adopt(channel) }
        } else {
            result = eventLoop.submit { try adopt(channel) }
        }
        result.whenFailure { _ in
            // A bootstrap closes a channel whose initializer fails, but an active channel has left its bootstrap.
            if channel.isActive { channel.close(promise: nil) }
        }
        return result
    }

    private func adopt(_ channel: any Channel) throws {
        guard channel.isActive else { return try addHandler(channel) }
        let pipeline = channel.pipeline.syncOperations
        let filter = ActivationFilter()
        try pipeline.addHandler(filter)
        try addHandler(channel)
        try pipeline.context(handler: filter).fireChannelActive()
    }
}

/// The handler that drops the `channelActive` of a channel that was active when it was handed over.
///
/// That event may still be on its way: SwiftNIO completes the future of `connect` before it fires the event.
private final class ActivationFilter: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func channelActive(context: ChannelHandlerContext) {}
}
