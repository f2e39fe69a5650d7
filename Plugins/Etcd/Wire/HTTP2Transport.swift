#if Etcd
import NIOCore
import NIOHPACK
import NIOHTTP2

/// Serves gRPC and JSON on the frames of HTTP/2. A stream is a ``Call``, and has no channel of its own.
final class HTTP2Transport: ChannelInboundHandler, Transport {
    typealias InboundIn = HTTP2Frame

    /// The bytes that a client may send to a stream that takes no requests at the moment.
    private static var streamWindow: Int { 512 << 10 }
    /// The window of the connection never stops a client: one stream must not delay the others.
    private static var connectionWindow: Int { 1 << 30 }
    private static let grpcHeaders: HPACKHeaders = [":status": "200", "content-type": "application/grpc"]
    private static let success: HPACKHeaders = ["grpc-status": "0"]
    private static let farewell = HTTP2PingData(withInteger: 0x6279_65)

    private let connection: Connection
    private var context: ChannelHandlerContext?
    private var lastStream = HTTP2StreamID.rootStream
    private var hasSettings = false
    private var isWideningWindow = false
    private var awaitsFarewell = false

    init(_ connection: Connection) { self.connection = connection }

    static func makeCodec(_ limits: Limits) -> NIOHTTP2Handler {
        var connection = NIOHTTP2Handler.ConnectionConfiguration()
        connection.initialSettings = [
            HTTP2Setting(parameter: .maxConcurrentStreams, value: limits.callsOfConnection),
            HTTP2Setting(parameter: .initialWindowSize, value: streamWindow),
            HTTP2Setting(parameter: .maxHeaderListSize, value: 16 << 10),
        ]
        // These checks protect the servers behind a proxy. Here no header is passed on.
        connection.headerBlockValidation = .disabled
        connection.contentLengthValidation = .disabled
        // A client that sends pings or requests, and reads nothing, is closed at this number of unsent frames.
        connection.maximumBufferedControlFrames = 3 * limits.callsOfConnection + 1000
        connection.maximumRecentlyResetStreams = 1024
        // Clients in Go send a ping whenever data arrives, and may cancel all their calls at once.
        connection.controlFrameRateLimit.maximumCount = 5000
        connection.controlFrameRateLimit.windowLength = .milliseconds(100)
        var streams = NIOHTTP2Handler.StreamConfiguration()
        streams.streamResetFrameRateLimit.maximumCount = 2 * limits.callsOfConnection
        streams.streamResetFrameRateLimit.windowLength = .milliseconds(200)
        return NIOHTTP2Handler(mode: .server, connectionConfiguration: connection, streamConfiguration: streams)
    }

    var idleTimeout: TimeAmount? { hasSettings ? nil : connection.server.options.limits.stall }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = Self.unwrapInboundIn(data)
        let id = Int(frame.streamID)
        switch frame.payload {
        case .headers(let block):
            guard frame.streamID > lastStream else { return connection.calls[id]?.receive(nil, isLast: true) ?? () }
            lastStream = frame.streamID
            var head = RequestHead()
            for (name, value, _) in block.headers { head.add(name, value) }
            let call = connection.open(id, head)
            if block.endStream { call.receive(nil, isLast: true) }
        case .data(let body):
            guard let call = connection.calls[id], case .byteBuffer(let bytes) = body.data else { return }
            call.usedWindow += bytes.readableBytes + (body.paddingBytes.map { $0 + 1 } ?? 0)
            call.receive(bytes, isLast: body.endStream)
            allowInput(for: call)
        case .settings where !hasSettings:
            hasSettings = true
            widenWindow(from: 65535)
        case .ping(Self.farewell, ack: true) where awaitsFarewell:
            // The client has seen the first GOAWAY, so no further stream is on its way.
            awaitsFarewell = false
            write(.goAway(lastStreamID: lastStream, errorCode: .noError, opaqueData: nil), to: .rootStream)
            connection.closeWhenIdle()
        default: break
        }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if let update = event as? NIOHTTP2WindowUpdatedEvent {
            guard update.streamID == .rootStream, let size = update.inboundWindowSize else { return }
            if size > Self.connectionWindow / 2 { isWideningWindow = false } else { widenWindow(from: size) }
        } else if let closed = event as? StreamClosedEvent {
            connection.remove(Int(closed.streamID))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if !(error is NIOHTTP2Errors.StreamError) { connection.close() }
    }

    // The codec flushes at the end of each read, so these updates need no flush.

    private func widenWindow(from size: Int) {
        guard !exchange(&isWideningWindow, with: true) else { return }
        write(.windowUpdate(windowSizeIncrement: Self.connectionWindow - size), to: .rootStream)
    }

    func allowInput(for call: Call) {
        guard call.usedWindow >= Self.streamWindow / 2, call.wantsInput, !call.hasAllInput, !call.hasEnded else {
            return
        }
        write(.windowUpdate(windowSizeIncrement: exchange(&call.usedWindow, with: 0)), to: HTTP2StreamID(call.id))
    }

    // MARK: Writing

    func write(_ output: Call.Output, of call: Call) {
        let stream = HTTP2StreamID(call.id)
        let isGRPC = call.format == .grpc
        let isOnlyTrailers = isGRPC && output.isFirst && output.body.isEmpty
        if output.isFirst, !isOnlyTrailers {
            let headers =
                isGRPC ? Self.grpcHeaders : [":status": "\(call.httpStatus)", "content-type": call.contentType]
            write(.headers(.init(headers: headers)), to: stream)
        }
        for var bytes in output.body {
            while bytes.readableBytes > 0,
                let piece = bytes.readSlice(length: min(bytes.readableBytes, Connection.pieceBytes))
            {
                let promise = call.promise(forWriting: piece.readableBytes)
                write(.data(.init(data: .byteBuffer(piece))), to: stream, promise: promise)
            }
        }
        guard output.isLast else { return }
        let end: HTTP2Frame.FramePayload =
            isGRPC
            ? .headers(.init(headers: Self.trailers(for: call.failure, alone: isOnlyTrailers), endStream: true))
            : .data(.init(data: .byteBuffer(ByteBuffer()), endStream: true))
        write(end, to: stream, promise: call.hasAllInput ? nil : promiseToReset(call))
    }

    /// Returns a promise that frees the stream of a client which still sends. An earlier reset would drop the
    /// reply.
    private func promiseToReset(_ call: Call) -> EventLoopPromise<Void> {
        let loop = connection.server.loop
        let promise = loop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenSuccess { [self] in
            loop.assumeIsolated().execute { [self] in
                guard connection.calls[call.id] != nil else { return }
                write(.rstStream(.noError), to: HTTP2StreamID(call.id))
                connection.server.flushSoon(connection)
            }
        }
        return promise
    }

    private static func trailers(for failure: EtcdError?, alone: Bool) -> HPACKHeaders {
        if failure == nil, !alone { return success }
        var headers = alone ? grpcHeaders : [:]
        headers.add(name: "grpc-status", value: "\(failure?.code.rawValue ?? 0)")
        guard let failure else { return headers }
        let encoded = failure.message.utf8.prefix(1000).map { byte in
            (32...126).contains(byte) && byte != UInt8(ascii: "%")
                ? String(UnicodeScalar(byte)) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }
        headers.add(name: "grpc-message", value: encoded.joined())
        return headers
    }

    func beginShutdown() {
        guard hasSettings else { return connection.close() }
        awaitsFarewell = true
        write(.goAway(lastStreamID: .maxID, errorCode: .noError, opaqueData: nil), to: .rootStream)
        write(.ping(Self.farewell, ack: false), to: .rootStream)
        context?.flush()
    }

    private func write(
        _ payload: HTTP2Frame.FramePayload, to stream: HTTP2StreamID, promise: EventLoopPromise<Void>? = nil
    ) {
        guard let context else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        context.write(NIOAny(HTTP2Frame(streamID: stream, payload: payload)), promise: promise)
    }
}
#endif
