#if TLS
import NIOCore

/// The handler behind that of swift-nio-ssl that passes large writes on in small parts.
///
/// swift-nio-ssl encrypts all bytes of one flush into one buffer, and keeps that memory until the connection closes.
/// Without this handler, each connection would hold as much as its largest reply.
final class WriteSplitter: ChannelOutboundHandler {
    typealias OutboundIn = ByteBuffer

    /// The most bytes of one flush. With the headers of their records they fit into 64 KiB.
    static var partBytes: Int { 48 << 10 }

    private var waiting = CircularBuffer<(bytes: ByteBuffer, promise: EventLoopPromise<Void>?)>()
    private var isFlushing = false

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        waiting.append((Self.unwrapOutboundIn(data), promise))
    }

    func flush(context: ChannelHandlerContext) {
        // A flush can cause further writes. The loop below takes them, after the rest of the present one.
        guard !exchange(&isFlushing, with: true) else { return }
        repeat {
            var budget = Self.partBytes
            while budget > 0, !waiting.isEmpty {
                if waiting[waiting.startIndex].bytes.readableBytes > budget,
                    let part = waiting[waiting.startIndex].bytes.readSlice(length: budget)
                {
                    budget = 0
                    context.write(NIOAny(part), promise: nil)
                } else {
                    let (bytes, promise) = waiting.removeFirst()
                    budget -= bytes.readableBytes
                    context.write(NIOAny(bytes), promise: promise)
                }
            }
            context.flush()
        } while !waiting.isEmpty
        isFlushing = false
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // A close within a flush comes after bytes that were flushed.
        while let (bytes, promise) = waiting.popFirst() { context.write(NIOAny(bytes), promise: promise) }
        if isFlushing { context.flush() }
        context.close(mode: mode, promise: promise)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        while let (_, promise) = waiting.popFirst() { promise?.fail(ChannelError.ioOnClosedChannel) }
    }
}
#endif
