import Glibc
package import NIOCore
package import RaftPlatform

/// The process at the other end of a Unix domain socket, as the kernel knew it when the connection was made (rule N3).
///
/// Has the layout of C's `struct ucred`, which Swift's Glibc module does not show.
package struct PeerCredentials: Hashable, Sendable {
    /// The id of the process. 0 if it is outside of this process's PID namespace.
    package var processID: Int32
    package var userID: UInt32
    package var groupID: UInt32

    package init(processID: Int32, userID: UInt32, groupID: UInt32) {
        self.processID = processID
        self.userID = userID
        self.groupID = groupID
    }

    /// Returns whether the user may connect: this process's own user, root, or one that the options name.
    package func isAllowed(ownUserID: UInt32 = geteuid(), allowedUserIDs: [UInt32]) -> Bool {
        userID == ownUserID || userID == 0 || allowedUserIDs.contains(userID)
    }

    /// Returns the credentials of the process at the other end of a connected Unix domain socket.
    package static func of(_ descriptor: CInt) throws(SystemError) -> PeerCredentials {
        var credentials = PeerCredentials(processID: 0, userID: 0, groupID: 0)
        var length = socklen_t(MemoryLayout<PeerCredentials>.size)
        guard getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &length) == 0 else { throw .last() }
        return credentials
    }

    /// Returns the credentials of the process at the other end of a channel.
    package static func of(_ channel: any Channel) -> EventLoopFuture<PeerCredentials> {
        guard let provider = channel as? any SocketOptionProvider else {
            return channel.eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
        }
        return provider.unsafeGetSocketOption(level: .socket, name: NIOBSDSocket.Option(rawValue: SO_PEERCRED))
    }
}
