#if TLS
import NIOCore
import NIOPosix
import NIOSSL

private func encrypt(
    _ server: ServerBootstrap, with tls: NIOSSLContext,
    initializer: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
) -> ServerBootstrap {
    server
        .childChannelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(NIOSSLServerHandler(context: tls))
            }.flatMap { initializer(channel) }
        }
}
#endif
