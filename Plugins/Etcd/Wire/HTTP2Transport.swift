#if Etcd
import CNghttp2
import NIOCore

/// Serves gRPC and JSON on HTTP/2. A stream is a ``Call``, and has no channel of its own.
///
/// Frames are made only in `flush`, at the end of an event-loop iteration, and only while the socket takes them.
final class HTTP2Transport: ChannelDuplexHandler, Transport {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Never

    private enum Phase {
        case awaitingSettings
        case open
        /// The first GOAWAY is queued.
        case announcingShutdown
        /// A ping follows the first GOAWAY. After its answer, no further stream is on its way.
        case awaitingPing
        /// The client has been notified of the last stream that is served.
        case closing
    }

    /// The size at which a write takes no further frame. With the last frame it fits a buffer of 256 KiB.
    private static var writeBytes: Int { 239 << 10 }

    private let connection: Connection
    private let codec: HTTP2Codec
    private var context: ChannelHandlerContext?
    private var phase = Phase.awaitingSettings
    private var floods: FloodGuard
    private var lastStream: Int32 = 0

    /// The bytes that the codec is reading, and the time of their arrival.
    private var input: ByteBuffer?
    private var arrival = NIODeadline.distantPast
    /// The length of the frame that is being read, if it ends its stream.
    private var lengthOfLastFrame: Int?
    /// Whether the call has been notified that this frame ends its stream.
    private var hasPassedEnd = false
    private var head = RequestHead()
    private var headerBytes = 0

    /// The pieces of bodies that end in the write that is being made.
    private var pieces: [(call: Call, bytes: Int)] = []
    private var lastWriteBytes = 0

    init(_ connection: Connection) throws {
        self.connection = connection
        codec = try HTTP2Codec(connection.server.options.limits)
        floods = FloodGuard(connection.server.options.limits)
    }

    var idleTimeout: TimeAmount? { phase == .awaitingSettings ? connection.server.options.limits.stall : nil }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        input = bytes
        arrival = context.eventLoop.now
        bytes.withUnsafeReadableBytes { codec.receive($0, for: self) }
        input = nil
        if codec.hasFailed || codec.queuedFrames > connection.server.options.limits.queuedFrames { return abort() }
        if codec.wantsWrite || codec.hasEnded { connection.server.flushSoon(connection) }
    }

    /// Returns false if the frame that begins now is a part of a flood.
    func admitFrame(_ frame: nghttp2_frame_hd) -> Bool {
        lengthOfLastFrame = frame.endsStream ? frame.length : nil
        hasPassedEnd = false
        return floods.admit(frame, at: arrival)
    }

    func beginHeaders() {
        head = RequestHead()
        headerBytes = 0
    }

    /// Returns false if the headers are too large. The library announces that limit, but does not check it.
    func admitHeader(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        headerBytes += name.count + value.count + 32
        guard headerBytes <= HTTP2Codec.headerBytes else { return false }
        head.add(name, value)
        return true
    }

    func handleData(_ bytes: UnsafeRawBufferPointer, on stream: Int32) {
        codec.widenWindow(by: bytes.count)
        guard let call = connection.calls[Int(stream)] else { return }
        // Most requests are one whole frame, and so take one step.
        hasPassedEnd = bytes.count == lengthOfLastFrame
        call.stream.usedWindow += bytes.count
        call.receive(input?.slice(at: bytes) ?? ByteBuffer(bytes: bytes), isLast: hasPassedEnd)
        allowInput(for: call)
    }

    func handleFrame(_ header: nghttp2_frame_hd) {
        let id = Int(header.stream_id)
        switch header.kind {
        case NGHTTP2_HEADERS where header.stream_id > lastStream:
            // The client will take this call as not served, and may repeat it.
            guard phase != .closing else { return }
            lastStream = header.stream_id
            let call = connection.open(id, head)
            if header.endsStream { call.receive(nil, isLast: true) }
        case NGHTTP2_HEADERS: connection.calls[id]?.receive(nil, isLast: true)
        case NGHTTP2_DATA where header.endsStream && !hasPassedEnd: connection.calls[id]?.receive(nil, isLast: true)
        case NGHTTP2_SETTINGS where phase == .awaitingSettings: phase = .open
        case NGHTTP2_PING where phase == .awaitingPing && header.has(NGHTTP2_FLAG_ACK):
            phase = .closing
            codec.goAway(after: lastStream)
            connection.closeWhenIdle()
        default: break
        }
    }

    func allowInput(for call: Call) {
        guard call.stream.usedWindow >= HTTP2Codec.streamWindow / 2, call.wantsInput, !call.hasAllInput, !call.hasEnded
        else { return }
        codec.widenWindow(of: Int32(call.id), by: exchange(&call.stream.usedWindow, with: 0))
    }

    // MARK: Writing

    func write(_ output: Call.Output, of call: Call) {
        // A client takes a body after HEAD for a violation of the protocol (RFC 9113, 8.1.1).
        if !call.wantsBody, !output.body.isEmpty {
            call.handleSent(output.body.reduce(0) { $0 + $1.readableBytes })
            return write(Call.Output(isFirst: output.isFirst, body: [], isLast: output.isLast), of: call)
        }
        let id = Int32(call.id)
        let isGRPC = call.format == .grpc
        let wasEmpty = call.stream.isEmpty
        call.stream.append(output)
        if output.isFirst, output.isLast { call.stream.isCounted = call.countsUntilSent(call.stream.countedBytes) }
        // Otherwise the codec is still asking for the body.
        guard wasEmpty else { return }
        if isGRPC, output.body.isEmpty {
            codec.endReply(on: id, trailers: Self.trailers(for: call.failure, alone: output.isFirst))
        } else if output.isFirst {
            codec.beginReply(
                on: id, headers: isGRPC ? nil : [(":status", "\(call.httpStatus)"), ("content-type", call.contentType)])
        } else {
            codec.continueReply(on: id)
        }
    }

    /// Fills a frame of data, and returns its length.
    func copyBody(of stream: Int32, to frame: UnsafeMutableRawBufferPointer, flags: inout UInt32) -> Int {
        guard let call = connection.calls[Int(stream)] else {
            return Int(NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue)
        }
        let (length, piece) = call.stream.copy(to: frame)
        if piece > 0 { pieces.append((call, piece)) }
        guard call.stream.isEmpty else { return length }
        flags |= NGHTTP2_DATA_FLAG_EOF.rawValue
        if !call.stream.isComplete || call.format == .grpc { flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM.rawValue }
        if call.stream.isComplete, call.format == .grpc {
            codec.endReply(on: stream, trailers: Self.trailers(for: call.failure, alone: false))
        }
        return length
    }

    /// Returns the last headers of a call of gRPC; nil for the usual ones.
    private static func trailers(for failure: EtcdError?, alone: Bool) -> [(String, String)]? {
        if failure == nil, !alone { return nil }
        var headers = alone ? [(":status", "200"), ("content-type", "application/grpc")] : []
        headers.append(("grpc-status", "\(failure?.code.rawValue ?? 0)"))
        guard let failure else { return headers }
        let encoded = failure.message.utf8.prefix(1000).map { byte in
            (32...126).contains(byte) && byte != UInt8(ascii: "%")
                ? String(UnicodeScalar(byte)) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }
        return headers + [("grpc-message", encoded.joined())]
    }

    func flush(context: ChannelHandlerContext) {
        if context.channel.isWritable, codec.wantsWrite { writeFrames(context) }
        context.flush()
        if codec.hasFailed {
            abort()
        } else if codec.hasEnded {
            // Calls are left only after an error.
            if connection.calls.isEmpty { connection.closeWhenIdle() } else { connection.close() }
        } else {
            flushAgainIfNeeded(context)
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) { flushAgainIfNeeded(context) }

    private func flushAgainIfNeeded(_ context: ChannelHandlerContext) {
        if context.channel.isWritable, codec.wantsWrite { connection.server.flushSoon(connection) }
    }

    private func writeFrames(_ context: ChannelHandlerContext) {
        var bytes = context.channel.allocator.buffer(capacity: lastWriteBytes)
        while bytes.readableBytes < Self.writeBytes, let frame = codec.nextFrame(for: self) { bytes.writeBytes(frame) }
        lastWriteBytes = bytes.readableBytes
        guard !pieces.isEmpty else { return context.write(NIOAny(bytes), promise: nil) }
        let written = exchange(&pieces, with: [])
        context.write(NIOAny(bytes)).assumeIsolated().whenComplete { _ in
            for piece in written { piece.call.handleSent(piece.bytes) }
        }
    }

    /// Queues the frames that would have overtaken this one.
    func handleSentFrame(_ frame: nghttp2_frame_hd) {
        if frame.endsStream, codec.isClientSending(on: frame.stream_id) {
            codec.reset(frame.stream_id)
        } else if frame.kind == NGHTTP2_GOAWAY, phase == .announcingShutdown {
            phase = .awaitingPing
            codec.ping()
        }
    }

    // MARK: The end

    func handleClose(of stream: Int32, isError: Bool) {
        if isError { floods.countBrokenStream(at: arrival) }
        connection.remove(Int(stream))
    }

    func beginShutdown() {
        guard phase == .open else { return connection.close() }
        phase = .announcingShutdown
        codec.announceShutdown()
        connection.server.flushSoon(connection)
    }

    /// Closes the connection of a client that is beyond a limit. A failed codec makes no frames, not even this GOAWAY.
    private func abort() {
        guard let context = context.take() else { return }
        var frame = ByteBuffer(bytes: [0, 0, 8, UInt8(NGHTTP2_GOAWAY.rawValue), 0, 0, 0, 0, 0])
        frame.writeMultipleIntegers(lastStream, NGHTTP2_ENHANCE_YOUR_CALM.rawValue)
        context.writeAndFlush(NIOAny(frame), promise: nil)
        connection.close()
    }
}

/// The part of a call that only HTTP/2 needs: its window, and the body that is not in frames yet.
struct HTTP2Stream {
    /// The bytes of the window that the client has used.
    var usedWindow = 0
    /// Whether the body counts as unsent.
    var isCounted = true
    /// Whether the reply ends after this body.
    private(set) var isComplete = false
    private var body: [ByteBuffer] = []
    /// The bytes of the current piece that are in frames.
    private var copiedBytes = 0

    var isEmpty: Bool { body.isEmpty }
    /// The bytes that count as unsent, and that ``copy(to:)`` has not returned as a piece.
    var countedBytes: Int { isCounted ? body.reduce(copiedBytes) { $0 + $1.readableBytes } : 0 }

    mutating func append(_ output: Call.Output) {
        if body.isEmpty { body = output.body } else { body += output.body }
        isComplete = output.isLast
    }

    /// Moves bytes into a frame. Returns their number, and the size of the counted piece that they complete, or 0.
    mutating func copy(to frame: UnsafeMutableRawBufferPointer) -> (length: Int, piece: Int) {
        guard !body.isEmpty else { return (0, 0) }
        let length = body[0].readWithUnsafeReadableBytes { bytes in
            frame.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes.prefix(frame.count)))
            return min(bytes.count, frame.count)
        }
        if isCounted { copiedBytes += length }
        if body[0].readableBytes == 0 {
            body.removeFirst()
        } else if copiedBytes < Connection.pieceBytes {
            return (length, 0)
        }
        return (length, exchange(&copiedBytes, with: 0))
    }
}

extension ByteBuffer {
    /// Returns the readable bytes at an address without copying them; nil if they are not in this buffer.
    fileprivate func slice(at part: UnsafeRawBufferPointer) -> ByteBuffer? {
        let offset = withUnsafeReadableBytes { Int(bitPattern: part.baseAddress) - Int(bitPattern: $0.baseAddress) }
        return getSlice(at: readerIndex + offset, length: part.count)
    }
}
#endif
