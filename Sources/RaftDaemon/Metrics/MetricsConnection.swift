import NIOCore
import NIOHTTP1
import RaftMetricsExport

/// A connection of a metrics collector. It serves one request and is then closed. Used on its event loop.
final class MetricsConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Phase {
        case reading
        /// The request has arrived, and the node is collecting its metrics.
        case asking
        /// The response is being sent. Further input is ignored.
        case leaving
        case ended
    }

    /// Whether the request is served. If there were too many connections, it is refused.
    let isServed: Bool
    private let hub: MetricsHub
    private var phase = Phase.reading
    private var context: ChannelHandlerContext?
    /// False for a HEAD request, whose response only says how long the body is.
    private var includesBody = true
    private var deadline: Scheduled<Void>?

    init(hub: MetricsHub, isServed: Bool) {
        self.hub = hub
        self.isServed = isServed
    }

    func channelActive(context: ChannelHandlerContext) {
        self.context = context
        guard isServed else { return answer(.serviceUnavailable, "too many connections: try again later\n") }
        schedule(hub.limits.requestTimeout) { $0.answer(.requestTimeout, "the request took too long\n") }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .reading = phase, case .head(let request) = unwrapInboundIn(data) { serve(request) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // A client that has closed its sending side still expects the response.
        if case .inputClosed? = event as? ChannelEvent {
            switch phase {
            case .reading, .leaving: close()
            case .asking, .ended: break
            }
        }
        context.fireUserInboundEventTriggered(event)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        // The end of the input has an event of its own, and bytes after a mistake do not matter.
        case HTTPParserError.invalidEOFState, is ByteToMessageDecoderError: break
        case HTTPParserError.headerOverflow: answer(.requestHeaderFieldsTooLarge, "the request is too large\n")
        case HTTPParserError.invalidVersion: answer(.httpVersionNotSupported, "use HTTP/1.1\n")
        case is HTTPParserError: answer(.badRequest, "this is not a valid HTTP request\n")
        default: close()
        }
    }

    func channelInactive(context: ChannelHandlerContext) { ended() }
    func handlerRemoved(context: ChannelHandlerContext) { ended() }

    private func serve(_ request: HTTPRequestHead) {
        includesBody = request.method != .HEAD
        guard request.path == "/metrics" else { return answer(.notFound, "not found: ask for /metrics\n") }
        guard request.method == .GET || request.method == .HEAD else {
            return answer(.methodNotAllowed, "use GET\n")
        }
        phase = .asking
        schedule(hub.limits.answerTimeout) { $0.close() }
        let bound = NIOLoopBound(self, eventLoop: hub.eventLoop)
        hub.ask { [eventLoop = hub.eventLoop] report in
            // Write the response on this event loop, and not on the node's own, which has more important work.
            eventLoop.execute { bound.value.answered(report) }
        }
    }

    private func answered(_ report: MetricReport) {
        guard case .asking = phase else { return }
        leave(.ok, PrometheusText.render(report), type: PrometheusText.contentType)
    }

    private func answer(_ status: HTTPResponseStatus, _ body: String) {
        guard case .reading = phase else { return }
        schedule(hub.limits.answerTimeout) { $0.close() }
        leave(status, body, type: "text/plain; charset=utf-8")
    }

    /// Sends the response, and closes after the client did, or after a second. If the node closed the connection while
    /// bytes of the client were unread, the client might never receive the response.
    private func leave(_ status: HTTPResponseStatus, _ body: String, type: String) {
        phase = .leaving
        guard let context else { return }
        var headers: HTTPHeaders = [
            "Content-Type": type, "Content-Length": "\(body.utf8.count)", "Cache-Control": "no-store",
            "Connection": "close",
        ]
        if status == .methodNotAllowed { headers.add(name: "Allow", value: "GET, HEAD") }
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if includesBody { context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: body)))), promise: nil) }
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { [weak self] _ in
            guard let self, case .leaving = phase else { return }
            context.close(mode: .output, promise: nil)
            schedule(.seconds(1)) { $0.close() }
        }
    }

    private func schedule(_ time: Duration, _ body: @escaping (MetricsConnection) -> Void) {
        deadline?.cancel()
        deadline = hub.eventLoop.assumeIsolated().scheduleTask(in: time.timeAmount) { [weak self] in
            if let self { body(self) }
        }
    }

    func close() {
        let context = context
        ended()
        context?.close(promise: nil)
    }

    private func ended() {
        if case .ended = phase { return }
        phase = .ended
        deadline?.cancel()
        deadline = nil
        context = nil
        hub.ended(self)
    }
}

extension HTTPRequestHead {
    /// The path of the target, without the query. A target may begin with a scheme and a host (RFC 9112, 3.2.2).
    fileprivate var path: Substring {
        let target = uri.prefix { $0 != "?" && $0 != "#" }
        guard !target.hasPrefix("/"), let scheme = target.firstRange(of: "://") else { return target }
        return target[scheme.upperBound...].drop { $0 != "/" }
    }
}

/// A handler that passes on only the first bytes of a connection, so that the HTTP decoder never keeps more.
final class RequestSizeLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    private var room = 8192

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if room > 0, let allowed = bytes.readSlice(length: min(room, bytes.readableBytes)) {
            room -= allowed.readableBytes
            context.fireChannelRead(wrapInboundOut(allowed))
        }
        if bytes.readableBytes > 0 { context.fireErrorCaught(HTTPParserError.headerOverflow) }
    }
}
