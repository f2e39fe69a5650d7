#if TLS
import NIOCore

/// The handler in front of that of swift-nio-ssl that passes on the bytes of an accepted connection's handshake when
/// ``HandshakeScheduler`` has time for them. It leaves the pipeline after the handshake.
///
/// The socket is not read while bytes wait, so they are at most those of its receive buffer.
final class HandshakeThrottle: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    /// The most bytes of a client's handshake. BoringSSL would parse 100 KiB of certificates before we can see them.
    private static let maximumBytes = 48 << 10

    private let gate: TLSGate
    private let listener: TLSListener
    private var pending = ByteBuffer()
    private var remainingBytes = maximumBytes
    /// Whether the scheduler has a step of this connection. A read, and the end of the input, are held back until then.
    private var isWaiting = false
    private var isReadWanted = false
    private var isInputClosed = false

    init(before gate: TLSGate, of listener: TLSListener) {
        self.gate = gate
        self.listener = listener
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        pending.writeImmutableBuffer(unwrapInboundIn(data))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        guard !isWaiting, pending.readableBytes > 0 else { return }
        isWaiting = true
        // A client that rejects our certificate closes at once. Its alert says why, so it must outlast the wait.
        try? context.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        HandshakeScheduler.run(on: context.eventLoop, for: listener) { [self] in step(context) }
    }

    func read(context: ChannelHandlerContext) {
        if isWaiting { isReadWanted = true } else { context.read() }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard isWaiting, case .inputClosed? = event as? ChannelEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        isInputClosed = true
    }

    private func step(_ context: ChannelHandlerContext) {
        isWaiting = false
        let channel = context.channel
        guard channel.isActive else { return }
        try? channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: false)
        passOnBytes(context)
        guard channel.isActive else { return }
        context.fireChannelReadComplete()
        if isInputClosed {
            // The protocol may have allowed half-closure when the handshake completed.
            let isAllowed = try? channel.syncOptions?.getOption(.allowRemoteHalfClosure)
            guard isAllowed == true else { return context.close(promise: nil) }
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else if isReadWanted {
            isReadWanted = false
            context.read()
        }
        if !gate.isInHandshake {
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        }
    }

    private func passOnBytes(_ context: ChannelHandlerContext) {
        var bytes = exchange(&pending, with: ByteBuffer())
        // Requests can follow the handshake in the same read, and the limit is not for them.
        if let allowed = bytes.readSlice(length: min(bytes.readableBytes, remainingBytes)) {
            remainingBytes -= allowed.readableBytes
            context.fireChannelRead(NIOAny(allowed))
        }
        guard bytes.readableBytes > 0, context.channel.isActive else { return }
        guard gate.isInHandshake else { return context.fireChannelRead(NIOAny(bytes)) }
        let reason = "sent more than \(Self.maximumBytes >> 10) KiB in the TLS handshake: use smaller certificates"
        context.fireUserInboundEventTriggered(HandshakeAborted(reason: reason))
    }
}
#endif
