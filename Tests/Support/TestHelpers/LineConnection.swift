public import NIOCore
import NIOPosix

/// A client's connection that exchanges lines of text.
public final class LineConnection {
    private final class Reader: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        private let lines: AsyncStream<String>.Continuation
        private var line: [UInt8] = []

        init(_ lines: AsyncStream<String>.Continuation) { self.lines = lines }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            for byte in unwrapInboundIn(data).readableBytesView {
                if byte == UInt8(ascii: "\n") {
                    lines.yield(String(decoding: line, as: UTF8.self))
                    line = []
                } else {
                    line.append(byte)
                }
            }
        }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

        func channelInactive(context: ChannelHandlerContext) { lines.finish() }
    }

    public let channel: any Channel
    private var lines: AsyncStream<String>.Iterator

    /// Connects to a server.
    /// - Parameter prepare: Adds handlers in front of those of the connection, for example for TLS.
    public init(
        to address: SocketAddress, prepare: @escaping @Sendable (any Channel) throws -> Void = { _ in }
    ) async throws {
        let (stream, continuation) = AsyncStream.makeStream(of: String.self)
        lines = stream.makeAsyncIterator()
        channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).channelInitializer {
            channel in
            channel.eventLoop.makeCompletedFuture {
                try prepare(channel)
                try channel.pipeline.syncOperations.addHandler(Reader(continuation))
            }
        }.connect(to: address).get()
    }

    deinit { channel.close(promise: nil) }

    /// Sends a line. If the connection has ended, `next` shows that.
    public func send(_ line: String) { channel.writeAndFlush(ByteBuffer(string: line + "\n"), promise: nil) }

    /// Returns the next line; nil when the connection has ended.
    public func next() async -> String? { await lines.next() }
}

/// A server's handler that sends a first line, returns each byte, and says “goodbye” when it is asked to end. It never
/// closes.
public final class EchoHandler: ChannelInboundHandler {
    public typealias InboundIn = ByteBuffer

    private let banner: String

    public init(banner: String) { self.banner = banner }

    public func handlerAdded(context: ChannelHandlerContext) {
        say(context.channel.isActive ? banner : "not active", context)
    }

    public func channelActive(context: ChannelHandlerContext) { say("active again", context) }

    public func channelRead(context: ChannelHandlerContext, data: NIOAny) { context.writeAndFlush(data, promise: nil) }

    public func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is ChannelShouldQuiesceEvent { say("goodbye", context) }
    }

    private func say(_ line: String, _ context: ChannelHandlerContext) {
        context.writeAndFlush(NIOAny(ByteBuffer(string: line + "\n")), promise: nil)
    }
}

@available(*, unavailable)
extension EchoHandler: Sendable {}
