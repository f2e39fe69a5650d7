import NIOCore
import NIOWebSocket
import RaftCore

/// The handler that carries a byte stream in the binary frames of an open WebSocket (RFC 6455).
///
/// Errors reach the node's handler behind it, which logs them.
final class WebSocketFraming: ChannelDuplexHandler {
    typealias InboundIn = WebSocketFrame
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = WebSocketFrame

    enum Role {
        case client
        case server
    }

    /// The payload of the largest frame that is sent. SwiftNIO and the servers on it accept no more by default.
    static let sentFrameBytes = 16 << 10
    /// The payload of the largest frame that is accepted. A proxy may join frames.
    static let maximumFrameBytes = 1 << 20
    /// A client sends a ping after each interval without a frame, and closes after too many of them. A proxy closes
    /// idle connections, and hides a dead server from the timeouts of TCP.
    private static let keepAlive = (interval: TimeAmount.seconds(2), limit: 5)

    private let role: Role
    /// Whether a message has begun, and needs continuation frames.
    private var isInMessage = false
    /// Whether the frame that closes the WebSocket was sent. No data passes afterwards.
    private var isClosing = false
    private var silentIntervals = 0
    private var timer: Scheduled<Void>?

    init(as role: Role) { self.role = role }

    /// Returns the handlers of a server, in order. Those of a client come from SwiftNIO's upgrader.
    static func serverHandlers() -> [any ChannelHandler] {
        let decoder = ByteToMessageHandler(WebSocketFrameDecoder(maxFrameSize: maximumFrameBytes))
        return [WebSocketFrameEncoder(), decoder, WebSocketFraming(as: .server)]
    }

    func handlerAdded(context: ChannelHandlerContext) {
        if role == .client { scheduleKeepAlive(context) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { timer.take()?.cancel() }

    // MARK: Frames in

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        silentIntervals = 0
        if frame.opcode == .connectionClose { return close(context: context, mode: .all, promise: nil) }
        if isClosing { return }
        if let problem = problem(of: frame) { return fail("a WebSocket frame is malformed: \(problem)", context) }
        switch frame.opcode {
        case .ping:
            // A peer that does not read must not fill the memory with pongs.
            guard context.channel.isWritable else { return }
            context.writeAndFlush(makeFrame(.pong, frame.unmaskedData), promise: nil)
        case .pong: break
        default:
            isInMessage = !frame.fin
            context.fireChannelRead(wrapInboundOut(frame.unmaskedData))
        }
    }

    private func problem(of frame: WebSocketFrame) -> String? {
        guard !frame.rsv1, !frame.rsv2, !frame.rsv3 else { return "it uses an extension, such as compression" }
        guard (frame.maskKey != nil) == (role == .server) else {
            return role == .server ? "it is not masked" : "it is masked"
        }
        switch frame.opcode {
        case .ping, .pong: return nil
        case .binary: return isInMessage ? "it interrupts a message" : nil
        case .continuation: return isInMessage ? nil : "it continues no message"
        default: return "it is not binary"
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? NIOWebSocketError {
            let problem = error == .invalidFrameLength ? "it is larger than 1 MiB" : "it is an invalid control frame"
            fail("a WebSocket frame is malformed: \(problem)", context)
        } else if isClosing || ClientTLS.isUncleanShutdown(error) {
            // The node's own frames have lengths, so it detects a truncated stream without the help of TLS.
            context.close(promise: nil)
        } else {
            context.fireErrorCaught(error)
        }
    }

    private func fail(_ reason: String, _ context: ChannelHandlerContext) {
        guard !isClosing else { return context.close(promise: nil) }
        sendClose(.protocolError, context)
        context.fireErrorCaught(TransportError(reason))
        context.close(promise: nil)
    }

    // MARK: Frames out

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard !isClosing else {
            promise?.fail(ChannelError.outputClosed)
            return
        }
        var bytes = unwrapOutboundIn(data)
        while bytes.readableBytes > Self.sentFrameBytes, let part = bytes.readSlice(length: Self.sentFrameBytes) {
            context.write(makeFrame(.binary, part), promise: nil)
        }
        context.write(makeFrame(.binary, bytes.slice()), promise: promise)
    }

    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        // It does not wait for the answer, which a dead peer would never send.
        if !isClosing { sendClose(.normalClosure, context) }
        context.close(mode: mode, promise: promise)
    }

    private func sendClose(_ code: WebSocketErrorCode, _ context: ChannelHandlerContext) {
        isClosing = true
        var payload = ByteBuffer()
        payload.write(webSocketErrorCode: code)
        context.writeAndFlush(makeFrame(.connectionClose, payload), promise: nil)
    }

    private func makeFrame(_ opcode: WebSocketOpcode, _ payload: ByteBuffer) -> NIOAny {
        wrapOutboundOut(
            WebSocketFrame(fin: true, opcode: opcode, maskKey: role == .client ? .random() : nil, data: payload))
    }

    private func scheduleKeepAlive(_ context: ChannelHandlerContext) {
        timer = context.eventLoop.assumeIsolated().scheduleTask(in: Self.keepAlive.interval) { [self] in
            guard !isClosing, context.channel.isActive else { return }
            guard silentIntervals < Self.keepAlive.limit else { return fail("it answers no pings", context) }
            scheduleKeepAlive(context)
            if silentIntervals > 0 {
                context.writeAndFlush(makeFrame(.ping, ByteBuffer()), promise: nil)
            }
            silentIntervals += 1
        }
    }
}
