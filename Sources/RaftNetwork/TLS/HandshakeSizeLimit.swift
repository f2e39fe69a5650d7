#if TLS
import NIOCore

/// The handler in front of that of swift-nio-ssl that limits the bytes of an accepted connection's handshake (rule P6).
/// It leaves the pipeline after the handshake.
final class HandshakeSizeLimit: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// The most bytes of a client's handshake. BoringSSL would parse 100 KiB of certificates before we can see them.
    private static let maximumBytes = 48 << 10

    private let gate: TLSGate
    private var remainingBytes = maximumBytes

    init(before gate: TLSGate) { self.gate = gate }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        // Requests can follow the handshake in the same read, and the limit is not for them.
        if let allowed = bytes.readSlice(length: min(bytes.readableBytes, remainingBytes)) {
            remainingBytes -= allowed.readableBytes
            context.fireChannelRead(NIOAny(allowed))
        }
        guard context.channel.isActive else { return }
        if !gate.isInHandshake {
            if bytes.readableBytes > 0 { context.fireChannelRead(NIOAny(bytes)) }
            context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
        } else if bytes.readableBytes > 0 {
            let reason = "sent more than \(Self.maximumBytes >> 10) KiB in the TLS handshake: use smaller certificates"
            context.fireUserInboundEventTriggered(HandshakeAborted(reason: reason))
        }
    }
}
#endif
