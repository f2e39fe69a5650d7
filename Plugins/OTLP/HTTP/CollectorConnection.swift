import NIOCore
import NIOHTTP1
import NIOPosix

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// An HTTP/1.1 connection to the collector, for one request at a time. It connects for its first request, and is kept
/// alive for further ones.
///
/// It is `Sendable` because it is used only on its event loop, where NIO also calls it.
final class CollectorConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = HTTPClientResponsePart

    /// The reason why a request got no response.
    struct Failure: Error {
        var reason: String
    }

    private enum State {
        case new
        case connecting
        case open(any Channel)
        case closed
    }

    /// The request in flight.
    private struct Request {
        let completion: (Result<CollectorResponse, Failure>) -> Void
        let timer: Scheduled<Void>?
        /// As much of the response as has arrived.
        var response: CollectorResponse?
    }

    /// The size at which a response is truncated, and the connection closed.
    private static let maximumResponseBytes = 64 << 10

    private let options: ExportOptions
    private let loop: any EventLoop
    private var state = State.new
    private var request: Request?

    init(_ options: ExportOptions, on loop: any EventLoop) {
        self.options = options
        self.loop = loop
    }

    var isClosed: Bool { if case .closed = state { true } else { false } }

    /// Posts a Protobuf message to the endpoint. The connection must not be closed, and must have no request in flight.
    /// - Parameter completion: Called once, on the event loop, possibly before this function returns.
    func post(
        _ body: [UInt8], headers: HTTPHeaders, completion: @escaping (Result<CollectorResponse, Failure>) -> Void
    ) {
        assert(request == nil && !isClosed)
        let timer = options.timeout.map { timeout in
            loop.scheduleTask(in: timeout) {
                self.close(because: "no response within \(timeout.nanoseconds / 1_000_000)ms")
            }
        }
        request = Request(completion: completion, timer: timer)
        let head = makeHead(headers, bodyBytes: body.count)
        if case .open(let channel) = state { return write(head, body, to: channel) }
        state = .connecting
        // NIO cannot cancel an attempt to connect, so that needs a time limit of its own.
        ClientBootstrap(group: loop).connectTimeout(options.timeout ?? .minutes(2))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    // Child processes would inherit the socket.
                    _ = try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self)
                    {
                        fcntl($0, F_SETFD, FD_CLOEXEC)
                    }
                }
            }
            .connect(host: options.endpoint.host, port: options.endpoint.port)
            .whenComplete { result in
                do {
                    let channel = try result.get()
                    guard !self.isClosed else { return channel.close(promise: nil) }
                    try self.open(channel)
                    self.write(head, body, to: channel)
                } catch {
                    self.close(because: "\(error)")
                }
            }
    }

    /// Closes the connection. A request in flight fails with this reason, unless the head of its response has arrived.
    func close(because reason: String) {
        let former = state
        state = .closed
        // Closing the channel can call this function again, with a less helpful reason.
        let request = removeRequest()
        if case .open(let channel) = former {
            channel.close(promise: nil)
        }
        guard let request else { return }
        request.completion(request.response.map { .success($0) } ?? .failure(Failure(reason: reason)))
    }

    private func makeHead(_ given: HTTPHeaders, bodyBytes: Int) -> HTTPRequestHead {
        var headers: HTTPHeaders = [
            "Host": options.endpoint.authority, "User-Agent": "swift-raft OTel-OTLP-Exporter-Swift",
            "Content-Type": "application/x-protobuf", "Content-Length": "\(bodyBytes)",
        ]
        for (name, _) in given {
            headers.remove(name: name)
        }
        headers.add(contentsOf: given)
        return HTTPRequestHead(version: .http1_1, method: .POST, uri: options.endpoint.path, headers: headers)
    }

    /// Adds the handlers only now, because NIO may have tried a channel for each address of the host.
    private func open(_ channel: any Channel) throws {
        state = .open(channel)
        let pipeline = channel.pipeline.syncOperations
        if let tls = try options.tls.makeHandler(for: options.endpoint) {
            try pipeline.addHandler(tls)
        }
        try pipeline.addHTTPClientHandlers()
        try pipeline.addHandler(self)
    }

    private func write(_ head: HTTPRequestHead, _ body: [UInt8], to channel: any Channel) {
        let pipeline = channel.pipeline.syncOperations
        pipeline.write(NIOAny(HTTPClientRequestPart.head(head)), promise: nil)
        pipeline.write(NIOAny(HTTPClientRequestPart.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
        pipeline.writeAndFlush(NIOAny(HTTPClientRequestPart.end(nil)), promise: nil)
    }

    private func removeRequest() -> Request? {
        let removed = request
        request = nil
        removed?.timer?.cancel()
        return removed
    }

    // MARK: ChannelInboundHandler

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head):
            request?.response = CollectorResponse(head: head)
        case .body(let bytes):
            request?.response?.body += bytes.readableBytesView
            if let count = request?.response?.body.count, count > Self.maximumResponseBytes {
                close(because: "the response is too large")
            }
        case .end:
            guard let response = request?.response else { return }
            // After an error, the collector may not have read the whole request, whose rest would stay buffered here.
            guard response.head.isKeepAlive, (200..<300).contains(response.head.status.code) else {
                return close(because: "the connection cannot be reused")
            }
            removeRequest()?.completion(.success(response))
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // gRPC's port answers with HTTP/2, and one for TLS with an alert. A connection closed early is no such case.
        let isOtherProtocol = (error as? HTTPParserError).map { $0 != .invalidEOFState } ?? false
        let advice =
            "the response is not HTTP/1.1: check the scheme, and use the collector's port for HTTP, usually 4318"
        close(because: isOtherProtocol ? advice : ClientTLS.describe(error))
    }

    func channelInactive(context: ChannelHandlerContext) {
        close(because: "the collector closed the connection without a response")
    }
}
