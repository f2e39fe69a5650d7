#if TLS
import NIOCore
import NIOEmbedded
import Testing

@testable import RaftNetwork

@Suite("Large writes over TLS")
struct WriteSplitterTests {
    /// Records the bytes of each flush, and runs a closure at the first one.
    private final class Socket: ChannelOutboundHandler {
        typealias OutboundIn = ByteBuffer

        var flushes: [[UInt8]] = [[]]
        var onFlush: (() -> Void)?

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            flushes[flushes.count - 1] += Self.unwrapOutboundIn(data).readableBytesView
            promise?.succeed()
        }

        func flush(context: ChannelHandlerContext) {
            flushes.append([])
            onFlush.take()?()
        }
    }

    @Test("No flush is larger than a part, and a write during a flush comes after all earlier bytes")
    func parts() throws {
        let socket = Socket()
        let channel = EmbeddedChannel(handlers: [socket, WriteSplitter()])
        let large = (0..<200_000).map { UInt8(truncatingIfNeeded: $0 % 251) }
        socket.onFlush = { channel.writeAndFlush(ByteBuffer(bytes: [255]), promise: nil) }
        channel.write(ByteBuffer(bytes: [254]), promise: nil)
        try channel.writeAndFlush(ByteBuffer(bytes: large)).wait()
        #expect(Array(socket.flushes.joined()) == [254] + large + [255])
        #expect(socket.flushes.allSatisfy { $0.count <= WriteSplitter.partBytes } && socket.flushes.last == [])
    }
}
#endif
