import RaftCore
import RaftNetwork
import RaftPlatform

/// Connects to the Unix domain sockets of nodes.
enum UnixConnector {
    /// Connects a non-blocking socket. Fails if the process that listens there belongs to a user who is not trusted.
    /// - Parameter allowedUserIDs: See `ClientConnectionOptions.allowedUserIDs`.
    /// - Returns: The descriptor, which the caller must close.
    static func connect(to name: String, isAbstract: Bool, allowedUserIDs: [UInt32]) throws -> CInt {
        let descriptor = try UnixSocketAddress(name, isAbstract: isAbstract).connect()
        do {
            let user = try PeerCredentials.of(descriptor).userID
            guard
                allowedUserIDs.contains(user)
                    || isTrusted(user, directoryOwner: isAbstract ? nil : directoryOwner(of: name))
            else {
                throw TransportError(
                    "user \(user) listens there, but only this user and root are trusted: run this command as the "
                        + "node's user, or correct the address")
            }
        } catch {
            close(descriptor)
            throw error
        }
        return descriptor
    }

    /// Returns whether commands may be sent to a process of this user (rule N3). While a node is down, any user can
    /// take its abstract name, or its path in a directory that all users may write to.
    static func isTrusted(_ user: UInt32, ownUserID: UInt32 = geteuid(), directoryOwner: UInt32?) -> Bool {
        user == ownUserID || user == 0 || user == directoryOwner
    }

    private static func directoryOwner(of path: String) -> UInt32? {
        var status = stat()
        let directory = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        return stat(directory, &status) == 0 ? status.st_uid : nil
    }
}
