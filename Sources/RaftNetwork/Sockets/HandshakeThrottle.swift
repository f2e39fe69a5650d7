package import NIOCore
import RaftCore

/// The first handler of an accepted connection, which passes on the bytes of its handshakes, and the end of its input,
/// when ``ConnectionScheduler`` has time for them. It then leaves the pipeline, so it costs nothing for each request.
///
/// The socket is not read while bytes wait, so they are at most those of its receive buffer.
package final class HandshakeThrottle: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer

    package enum Handshake {
        case tls
        /// The first message of the protocol, which follows TLS.
        case hello
    }

    let queue: ConnectionScheduler.Queue
    /// The last handshake to throttle; nil when it is complete.
    private var last: Handshake?
    private var pending = ByteBuffer()
    /// Whether the scheduler has a step of this connection. A read is held back until then.
    private var isWaiting = false
    private var isReadWanted = false
    private var isInputClosed = false

    package init(through last: Handshake, in queue: ConnectionScheduler.Queue) {
        self.last = last
        self.queue = queue
    }

    static func of(_ channel: any Channel) -> HandshakeThrottle? {
        try? channel.pipeline.syncOperations.handler(type: HandshakeThrottle.self)
    }

    /// Reports that the other end has passed a handshake. A connection that is rejected stays throttled.
    package static func complete(_ handshake: Handshake, on channel: any Channel) {
        guard let throttle = of(channel), throttle.last == handshake else { return }
        throttle.last = nil
    }

    package func handlerAdded(context: ChannelHandlerContext) { holdBackClose(true, context) }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        pending.writeImmutableBuffer(unwrapInboundIn(data))
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        if pending.readableBytes > 0 { scheduleStep(context) }
    }

    package func read(context: ChannelHandlerContext) {
        if isWaiting { isReadWanted = true } else { context.read() }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
        isInputClosed = true
        scheduleStep(context)
    }

    /// Sets whether the socket stays open when the other end closes it.
    ///
    /// Closing takes time too. And a client that rejects our certificate closes at once: its alert says why, so it must
    /// outlast the wait. The other handlers run only within a step, where they see the default.
    private func holdBackClose(_ isHeld: Bool, _ context: ChannelHandlerContext) {
        try? context.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: isHeld)
    }

    private func scheduleStep(_ context: ChannelHandlerContext) {
        guard !isWaiting else { return }
        isWaiting = true
        queue.run { [self] in step(context) }
    }

    private func step(_ context: ChannelHandlerContext) {
        isWaiting = false
        let channel = context.channel
        guard channel.isActive else { return }
        holdBackClose(false, context)
        if pending.readableBytes > 0 {
            context.fireChannelRead(NIOAny(exchange(&pending, with: ByteBuffer())))
            guard channel.isActive else { return }
            context.fireChannelReadComplete()
        }
        if isInputClosed {
            // The protocol may have allowed half-closure when the handshake completed.
            let isAllowed = try? channel.syncOptions?.getOption(.allowRemoteHalfClosure)
            guard isAllowed == true else { return context.close(promise: nil) }
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else if isReadWanted {
            isReadWanted = false
            context.read()
        }
        guard last == nil else { return holdBackClose(true, context) }
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}
