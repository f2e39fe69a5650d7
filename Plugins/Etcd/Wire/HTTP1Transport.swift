#if Etcd
import NIOCore
import NIOHTTP1
import RaftCore

/// Serves JSON on HTTP/1, one call at a time.
final class HTTP1Transport: ChannelDuplexHandler, Transport {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart

    /// The handler in front of NIO's queue of pipelined requests. A decoded request takes many times its bytes.
    final class PipeliningLimit: ChannelInboundHandler {
        typealias InboundIn = HTTPServerRequestPart

        private let transport: HTTP1Transport
        private var requests = 0

        init(_ transport: HTTP1Transport) { self.transport = transport }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if case .head = Self.unwrapInboundIn(data) { requests += 1 }
            let limit = transport.connection.server.options.limits.pipelinedRequests
            guard requests - (transport.call?.id ?? 0) <= limit else { return transport.connection.close() }
            context.fireChannelRead(data)
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            guard case .inputClosed? = event as? ChannelEvent else {
                return context.fireUserInboundEventTriggered(event)
            }
            // Only a page is sure to complete. Any other call could wait for ever for a client that has gone.
            guard let call = transport.call, call.id == requests, call.method.isPage, call.hasAllInput else {
                return transport.connection.close()
            }
            transport.beginShutdown()
        }
    }

    private let connection: Connection
    private var context: ChannelHandlerContext?
    /// The last call, which may have completed.
    private var call: Call?
    private var version = HTTPVersion.http1_1
    private var isLastCall = false
    private var hasPostponedRead = false

    init(_ connection: Connection) { self.connection = connection }

    var idleTimeout: TimeAmount? {
        let limits = connection.server.options.limits
        return call?.hasAllInput == true ? limits.idle : limits.stall
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }
    func handlerRemoved(context: ChannelHandlerContext) { self.context = nil }

    // MARK: Reading

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let request):
            var head = RequestHead(verb: request.method.rawValue, path: HTTPSyntax.pathAndQuery(of: request.uri))
            for (name, value) in request.headers { head.add(name.lowercased(), value) }
            head.isGRPC = false
            version = request.version
            // HTTP/1.0 has no chunks, so only the end of the connection can end a stream.
            if !request.isKeepAlive || version != .http1_1 { isLastCall = true }
            // After such a request NIO's decoder parses no more, and would gather all further bytes.
            if request.method == .CONNECT || request.headers.contains(name: "upgrade") { isLastCall = true }
            let call = connection.open((call?.id ?? 0) + 1, head)
            self.call = call
            if call.method.isPage {
                // A health check may close its sending side, and still expects the response (RFC 9112, 9.6).
                context.channel.setOption(.allowRemoteHalfClosure, value: true).whenFailure { _ in }
            }
            if !call.hasEnded, request.headers.first(name: "expect")?.lowercased() == "100-continue" {
                write(.head(HTTPResponseHead(version: version, status: .continue)))
                context.flush()
            }
        case .body(let bytes): call?.receive(bytes, isLast: false)
        case .end: call?.receive(nil, isLast: true)
        }
    }

    /// Reads nothing while the call takes no requests, or while the client does not read its replies.
    func read(context: ChannelHandlerContext) {
        hasPostponedRead = !context.channel.isWritable || call?.wantsInput == false
        if !hasPostponedRead { context.read() }
    }

    func allowInput(for call: Call) {
        if hasPostponedRead, let context { read(context: context) }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if hasPostponedRead { read(context: context) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // An open call may have a reply on its way, and a request must not get two.
        if error is HTTPParserError, connection.calls.isEmpty {
            let headers: HTTPHeaders = ["content-length": "0", "connection": "close"]
            write(.head(HTTPResponseHead(version: .http1_1, status: .badRequest, headers: headers)))
            write(.end(nil))
            context.flush()
        }
        self.context = nil
        connection.close()
    }

    // MARK: Writing

    func write(_ output: Call.Output, of call: Call) {
        if output.isFirst {
            var headers: HTTPHeaders = ["content-type": call.contentType]
            if output.isLast, !call.method.givesStream {
                headers.add(name: "content-length", value: "\(output.body.reduce(0) { $0 + $1.readableBytes })")
            }
            // A rejected client closes by itself. If its request is still arriving, a close could destroy the reply.
            if isLastCall || connection.servesOnlyPages { headers.add(name: "connection", value: "close") }
            write(
                .head(
                    HTTPResponseHead(version: version, status: .init(statusCode: call.httpStatus), headers: headers)
                ))
        }
        for var bytes in output.body {
            // A line of a stream must be one chunk.
            let size = call.method.givesStream ? bytes.readableBytes : Connection.pieceBytes
            while bytes.readableBytes > 0, let piece = bytes.readSlice(length: min(bytes.readableBytes, size)) {
                let promise = promise(forWriting: piece.readableBytes, of: call)
                if call.wantsBody { write(.body(.byteBuffer(piece)), promise: promise) } else { promise?.succeed() }
            }
        }
        guard output.isLast else { return }
        connection.remove(call.id)
        if isLastCall { connection.closeWhenIdle() }
        // This may begin the next call.
        write(.end(nil))
    }

    private func promise(forWriting bytes: Int, of call: Call) -> EventLoopPromise<Void>? {
        guard call.countsUntilSent(bytes) else { return nil }
        let promise = connection.server.loop.makePromise(of: Void.self)
        promise.futureResult.assumeIsolated().whenComplete { _ in call.handleSent(bytes) }
        return promise
    }

    func beginShutdown() {
        isLastCall = true
        connection.closeWhenIdle()
    }

    private func write(_ part: HTTPServerResponsePart, promise: EventLoopPromise<Void>? = nil) {
        guard let context else { return promise?.fail(ChannelError.ioOnClosedChannel) ?? () }
        context.write(NIOAny(part), promise: promise)
    }
}
#endif
