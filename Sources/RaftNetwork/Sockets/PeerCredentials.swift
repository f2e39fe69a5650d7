package import NIOCore
package import RaftPlatform

/// The process at the other end of a Unix domain socket, as the kernel knew it when the connection was made (rule N3).
package struct PeerCredentials: Hashable, Sendable {
    /// The id of the process. 0 if it is outside of this process's PID namespace, and on macOS.
    package var processID: Int32
    package var userID: UInt32
    package var groupID: UInt32

    package init(processID: Int32, userID: UInt32, groupID: UInt32) {
        self.processID = processID
        self.userID = userID
        self.groupID = groupID
    }

    private init(_ credentials: Platform.Credentials) {
        let ids = Platform.ids(in: credentials)
        self.init(processID: ids.process, userID: ids.user, groupID: ids.group)
    }

    /// Returns whether the user may connect: this process's own user, root, or one that the options name.
    package func isAllowed(ownUserID: UInt32 = geteuid(), allowedUserIDs: [UInt32]) -> Bool {
        userID == ownUserID || userID == 0 || allowedUserIDs.contains(userID)
    }

    /// Returns the credentials of the process at the other end of a connected Unix domain socket.
    package static func of(_ descriptor: CInt) throws(SystemError) -> PeerCredentials {
        let option = Platform.credentialsOption
        var credentials = Platform.Credentials()
        var length = socklen_t(MemoryLayout<Platform.Credentials>.size)
        guard getsockopt(descriptor, option.level, option.name, &credentials, &length) == 0 else { throw .last() }
        return PeerCredentials(credentials)
    }

    /// Returns the credentials of the process at the other end of a channel.
    package static func of(_ channel: any Channel) -> EventLoopFuture<PeerCredentials> {
        guard let provider = channel as? any SocketOptionProvider else {
            return channel.eventLoop.makeFailedFuture(ChannelError.operationUnsupported)
        }
        let option = Platform.credentialsOption
        let credentials: EventLoopFuture<Platform.Credentials> = provider.unsafeGetSocketOption(
            level: NIOBSDSocket.OptionLevel(rawValue: option.level), name: NIOBSDSocket.Option(rawValue: option.name))
        return credentials.map { PeerCredentials($0) }
    }
}
