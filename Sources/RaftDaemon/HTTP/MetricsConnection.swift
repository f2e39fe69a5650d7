import NIOCore
import NIOHTTP1
import RaftCore
import RaftNetwork
import RaftPlatform
import RaftService

/// A connection of a probe, a collector or a browser. It serves one request and is then closed. Used on its event loop.
final class MetricsConnection: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private enum Phase {
        case reading
        /// The request has arrived, and the node is collecting its metrics.
        case asking
        /// The response is being sent. Further input is ignored.
        case leaving
        /// The response was sent, and the client is to close the connection.
        case sent
        case ended
    }

    /// Whether its request counts towards `MetricsLimits.maximumRequests`.
    private var isServed = false
    private let connection: Listener.Connection
    private let server: MetricsServer
    private var phase = Phase.reading
    private var context: ChannelHandlerContext?
    /// False for a HEAD request, whose response only says how long the body is.
    private var includesBody = true
    /// The methods that the path of the request accepts.
    private var allowedMethods = ["GET", "HEAD"]
    private var deadline: Scheduled<Void>?

    init(_ connection: Listener.Connection, of server: MetricsServer) {
        self.connection = connection
        self.server = server
    }

    private var eventLoop: any EventLoop { connection.channel.eventLoop }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        schedule(server.limits.requestTimeout) { $0.answer(.requestTimeout, "the request took too long\n") }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .reading = phase, case .head(let request) = unwrapInboundIn(data) { serve(request) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        // A client that has closed its sending side still expects the response.
        if case .inputClosed? = event as? ChannelEvent {
            switch phase {
            case .reading, .sent: close()
            case .asking, .leaving, .ended: break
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
        let target = HTTPSyntax.pathAndQuery(of: request.uri)
        let path = target.prefix { $0 != "?" && $0 != "#" }
        guard ["/", "/cluster.json", "/metrics", "/livez", "/readyz"].contains(path) else {
            return askGateways(for: target)
        }
        if path == "/livez" || path == "/readyz" {
            allowedMethods = HTTPSyntax.healthCheckMethods
        }
        guard allowedMethods.contains(request.method.rawValue) else { return answer(.methodNotAllowed, "use GET\n") }
        if path == "/livez" { return answer(server.source?.liveness() ?? .starting(isPassing: true)) }
        if path == "/readyz" {
            // A misspelt query must not make the probe weaker.
            let query = target.drop { $0 != "?" }.dropFirst()
            guard query.isEmpty || query == "voter" else {
                return answer(.badRequest, "unknown query: ask for /readyz or /readyz?voter\n")
            }
            return answer(server.source?.readiness(query == "voter") ?? .starting(isPassing: false))
        }
        if let rejection {
            connection.logRejection(rejection)
            return answer(.forbidden, rejection + "\n")
        }
        // Collectors find a node under names that it cannot know. A request without a Host is not from a browser.
        if path != "/metrics", !request.headers["host"].allSatisfy(server.hosts.allows) {
            let reason = "the header Host is not a name of this node: use an IP address, or add it to metrics.hosts"
            connection.logRejection(reason)
            return answer(.forbidden, reason + "\n")
        }
        guard server.beginRequest() else { return answer(.serviceUnavailable, "too many requests: retry later\n") }
        isServed = true
        connection.protectFromEviction()
        if path == "/" { return answerWithPage() }
        guard let source = server.source else { return answer(.starting(isPassing: false)) }
        if path == "/metrics" { return collect(from: source) }
        guard let text = source.cluster() else {
            return answer(
                .serviceUnavailable, "the node has no recent view of the cluster: it starts, stops or hangs\n")
        }
        answer(.ok, text, type: "application/json")
    }

    /// The reason why the client may use only the probes; nil if it may use everything. Each role includes `read`.
    private var rejection: String? {
        if let owner = connection.owner { return server.source?.rejection(owner) }
        return connection.role == nil ? "the client has no certificate: use one with the role read" : nil
    }

    private func answer(_ probe: RaftProbe) { answer(probe.isPassing ? .ok : .serviceUnavailable, probe.reason + "\n") }

    /// Sends the page. The policy allows only its own script and style, and requests to this server.
    private func answerWithPage() {
        let nonce = (0..<2).map { _ in String(RandomSource.next(), radix: 16) }.joined()
        let policy = [
            "default-src 'none'", "script-src 'nonce-\(nonce)'", "style-src 'nonce-\(nonce)'", "connect-src 'self'",
            "img-src data:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
            "require-trusted-types-for 'script'",
        ]
        let page = Self.pageParts.joined(separator: " nonce=\"\(nonce)\"")
        answer(.ok, page, type: "text/html; charset=utf-8", policy: policy.joined(separator: "; "))
    }

    /// The page, split where its tags for the script and the style take the nonce.
    private static let pageParts = OperatorPage.html.replacing("<script>", with: "<script\0>")
        .replacing("<style>", with: "<style\0>").split(separator: "\0")

    private func collect(from source: MetricsSource) {
        phase = .asking
        schedule(server.limits.answerTimeout) { $0.close() }
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        source.metrics { [eventLoop] report in
            // Write the response on this event loop, and not on the node's own, which has more important work.
            eventLoop.execute { bound.value.answered(report) }
        }
    }

    private func answered(_ report: MetricReport) {
        guard case .asking = phase else { return }
        let own = PrometheusText.render(report)
        let added = server.source?.gateways.map { $0.metrics(derivedFrom: own) } ?? []
        leave(.ok, own + added.joined(), type: PrometheusText.contentType)
    }

    /// Serves a path that may be the probe of a gateway.
    private func askGateways(for target: String) {
        phase = .asking
        schedule(server.limits.answerTimeout) { $0.close() }
        guard let gateways = server.source?.gateways, !gateways.isEmpty else { return answered(probe: nil) }
        eventLoop.makeFutureWithTask { () -> (isPassing: Bool, json: String)? in
            for gateway in gateways { if let result = await gateway.probe(target) { return result } }
            return nil
        }.assumeIsolated().whenSuccess { [weak self] in self?.answered(probe: $0) }
    }

    private func answered(probe: (isPassing: Bool, json: String)?) {
        guard case .asking = phase else { return }
        guard let probe else {
            let text = "not found: ask for /, /metrics, /livez or /readyz\n"
            return leave(.notFound, text, type: "text/plain; charset=utf-8")
        }
        leave(probe.isPassing ? .ok : .serviceUnavailable, probe.json, type: "application/json")
    }

    private func answer(
        _ status: HTTPResponseStatus, _ body: String, type: String = "text/plain; charset=utf-8", policy: String? = nil
    ) {
        guard case .reading = phase else { return }
        schedule(server.limits.answerTimeout) { $0.close() }
        leave(status, body, type: type, policy: policy)
    }

    /// Sends the response, and closes after the client did, or after a second. If the node closed the connection while
    /// bytes of the client were unread, the client might never receive the response.
    private func leave(_ status: HTTPResponseStatus, _ body: String, type: String, policy: String? = nil) {
        phase = .leaving
        guard let context else { return }
        var headers: HTTPHeaders = [
            "Content-Type": type, "Content-Length": "\(body.utf8.count)", "Cache-Control": "no-store",
            "X-Content-Type-Options": "nosniff", "Connection": "close",
        ]
        if let policy { headers.add(name: "Content-Security-Policy", value: policy) }
        if status == .methodNotAllowed {
            headers.add(name: "Allow", value: allowedMethods.joined(separator: ", "))
        }
        let head = HTTPResponseHead(version: .http1_1, status: status, headers: headers)
        context.write(wrapOutboundOut(.head(head)), promise: nil)
        if includesBody { context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: body)))), promise: nil) }
        context.writeAndFlush(wrapOutboundOut(.end(nil))).assumeIsolated().whenComplete { [weak self] _ in
            guard let self, case .leaving = phase else { return }
            phase = .sent
            context.close(mode: .output, promise: nil)
            schedule(.seconds(1)) { $0.close() }
        }
    }

    private func schedule(_ time: Duration, _ body: @escaping (MetricsConnection) -> Void) {
        deadline?.cancel()
        deadline = eventLoop.assumeIsolated().scheduleTask(in: time.timeAmount) { [weak self] in
            if let self { body(self) }
        }
    }

    private func close() {
        ended()
        connection.close()
    }

    private func ended() {
        if case .ended = phase { return }
        phase = .ended
        deadline?.cancel()
        deadline = nil
        context = nil
        if isServed { server.endRequest() }
    }
}

extension RaftProbe {
    fileprivate static func starting(isPassing: Bool) -> RaftProbe {
        RaftProbe(isPassing: isPassing, reason: "the node is starting, and reads its data")
    }
}

/// A handler that passes on only the first bytes of a connection, so that the HTTP decoder never keeps more.
final class RequestSizeLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// The size of a request with its headers. Collectors and browsers send far less.
    private static let maximumBytes = 8192

    private var budget = maximumBytes

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if budget > 0, let allowed = bytes.readSlice(length: min(budget, bytes.readableBytes)) {
            budget -= allowed.readableBytes
            context.fireChannelRead(wrapInboundOut(allowed))
        }
        if bytes.readableBytes > 0 { context.fireErrorCaught(HTTPParserError.headerOverflow) }
    }
}
