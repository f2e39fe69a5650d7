import NIOCore

/// The handler that reports the first bytes of a connection, and then leaves the pipeline.
final class FirstBytesHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private let report: (any Channel) -> Void

    init(_ report: @escaping (any Channel) -> Void) { self.report = report }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        report(context.channel)
        context.fireChannelRead(data)
        context.pipeline.syncOperations.removeHandler(context: context, promise: nil)
    }
}

extension Array {
    /// Returns the index of the connection to evict for a new one. The array has the oldest one first.
    ///
    /// Silent connections go first, while they are at least half of all. They keep that share because each connection
    /// begins silent: a stranger could else fill the slots with one byte each, and every new one would evict the last.
    func indexToEvict(isSilent: (Element) -> Bool) -> Int? {
        2 * count(where: isSilent) >= count ? firstIndex(where: isSilent) : indices.first
    }
}
