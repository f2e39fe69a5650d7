import NIOCore
import NIOPosix
import RaftPlatform

extension Channel {
    /// Keeps child processes from inheriting the socket, which SwiftNIO opens without `SOCK_CLOEXEC`.
    ///
    /// A child of a program that embeds a node would otherwise hold the connection open after the node has closed it,
    /// and could use it with the node's rights.
    func closeOnExec() {
        guard eventLoop.inEventLoop else { return eventLoop.execute { self.closeOnExec() } }
        // It fails only if the socket is closed already.
        _ = try? pipeline.syncOperations.withUnsafeTransportIfAvailable(of: NIOBSDSocket.Handle.self) {
            fcntl($0, F_SETFD, FD_CLOEXEC)
        }
    }
}
