#if Etcd
import NIOCore

/// The handler below HTTP. It finds out the version from the first bytes, and joins small writes.
///
/// HTTP/1 writes a head in one buffer, and each chunk in three. TLS would make a record of each.
final class SocketHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = IOData

    private static var joinedBytes: Int { 16 << 10 }

    private let connection: Connection
    private var context: ChannelHandlerContext?
    /// The first bytes, until they tell the version.
    private var beginning: ByteBuffer? = ByteBuffer()
    private var joined = ByteBuffer()
    private var isClosing = false

    init(_ connection: Connection) { self.connection = connection }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        // A close with TLS takes a while. A decoder that has failed would gather what comes meanwhile.
        guard !isClosing else { return }
        guard var bytes = beginning.take() else { return context.fireChannelRead(data) }
        bytes.writeImmutableBuffer(Self.unwrapInboundIn(data))
        guard bytes.readableBytes >= 3 else { return beginning = bytes }
        do {
            try connection.speak(http2: bytes.readableBytesView.starts(with: "PRI".utf8))
            context.fireChannelRead(NIOAny(bytes))
        } catch {
            connection.close()
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent {
            connection.shutDown()
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { connection.close() }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard case .byteBuffer(let bytes) = Self.unwrapOutboundIn(data), bytes.readableBytes < Self.joinedBytes
        else {
            if joined.readableBytes > 0 { writeJoined(context, promise: nil) }
            return context.write(data, promise: promise)
        }
        joined.writeImmutableBuffer(bytes)
        if promise != nil || joined.readableBytes >= Self.joinedBytes { writeJoined(context, promise: promise) }
    }

    func flush(context: ChannelHandlerContext) {
        if joined.readableBytes > 0 { writeJoined(context, promise: nil) }
        context.flush()
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        isClosing = true
        context.close(mode: mode, promise: promise)
    }

    /// Closes the connection when the socket has taken all that was written.
    func closeWhenSent() {
        guard let context, !exchange(&isClosing, with: true) else { return }
        let promise = context.eventLoop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { [connection] _ in connection.close() }
        writeJoined(context, promise: promise)
        context.flush()
    }

    private func writeJoined(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        context.write(NIOAny(exchange(&joined, with: ByteBuffer())), promise: promise)
    }
}
#endif
