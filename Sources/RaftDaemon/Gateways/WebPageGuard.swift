import NIOCore

/// The handler that rejects a client if it begins with the request of a web page (rule N3).
///
/// Any page can make a browser send a request to a port on loopback, or with the browser's client certificate. A
/// gateway that does not speak HTTP could take the body for its own commands, so this handler stands in front of every
/// gateway. It keeps and delays no bytes, and leaves the pipeline after the first head, or as soon as the bytes are not
/// HTTP/1. HTTP/2 is left to the gateway.
final class WebPageGuard: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    /// The place in the head of the request.
    private enum Phase: Equatable {
        case method, target
        case version(matched: Int)
        case name(matched: Int)
        case restOfLine
        case passed, rejected
    }

    private static let version = Array("HTTP/1.".utf8)
    private static let origin = Array("origin:".utf8)
    private static let reason = "the request has the header Origin: web pages may not use this gateway"

    private let logRejection: (String) -> Void
    private var phase = Phase.method

    init(logRejection: @escaping (String) -> Void) { self.logRejection = logRejection }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard phase != .rejected else { return }
        for byte in unwrapInboundIn(data).readableBytesView {
            phase = nextPhase(after: byte)
            if phase == .rejected { return reject(context) }
            if phase == .passed { break }
        }
        context.fireChannelRead(data)
        if phase == .passed { context.pipeline.syncOperations.removeHandler(context: context, promise: nil) }
    }

    private func nextPhase(after byte: UInt8) -> Phase {
        let space = UInt8(ascii: " ")
        let newline = UInt8(ascii: "\n")
        switch phase {
        case .method: return byte < space ? .passed : byte == space ? .target : .method
        case .target: return byte < space ? .passed : byte == space ? .version(matched: 0) : .target
        case .version(let matched):
            guard byte == Self.version[matched] else { return .passed }
            return matched + 1 == Self.version.count ? .restOfLine : .version(matched: matched + 1)
        case .name(let matched):
            // An empty line ends the head.
            if byte == newline || byte == UInt8(ascii: "\r") { return .passed }
            guard byte | 0x20 == Self.origin[matched] else { return .restOfLine }
            return matched + 1 == Self.origin.count ? .rejected : .name(matched: matched + 1)
        case .restOfLine: return byte == newline ? .name(matched: 0) : .restOfLine
        case .passed, .rejected: return phase
        }
    }

    private func reject(_ context: ChannelHandlerContext) {
        logRejection(Self.reason)
        let body = "{\"message\":\"\(Self.reason)\"}\n"
        let response =
            "HTTP/1.1 403 Forbidden\r\nContent-Type: application/json\r\nContent-Length: \(body.utf8.count)\r\n"
            + "Connection: close\r\n\r\n\(body)"
        context.writeAndFlush(NIOAny(ByteBuffer(string: response)), promise: nil)
        // If the connection were closed while the client still sends, it might never receive the response.
        context.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { context.close(promise: nil) }
    }
}
