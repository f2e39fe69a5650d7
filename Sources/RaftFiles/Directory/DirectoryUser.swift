package import RaftCore
import RaftPlatform

/// The user as whom root works on a data directory, so that the node can open the files afterwards.
///
/// Changing the owner afterwards would not do: a command may be killed before that, and root should not write in a
/// directory in which another user can place links.
package struct DirectoryUser: Hashable, Sendable {
    private let user: UInt32
    /// The directory's group, which is used only if the user has no account.
    private let group: UInt32

    /// Finds the owner of `directory`, or else of its nearest parent that exists. Returns nil if this process need not
    /// change its user: if it does not run as root, or if root is that owner.
    package init?(of directory: DataDirectory) {
        var status = stat()
        guard geteuid() == 0, stat(Self.existingPath(of: directory), &status) == 0, status.st_uid != 0 else {
            return nil
        }
        user = status.st_uid
        group = status.st_gid
    }

    private static func existingPath(of directory: DataDirectory) -> String {
        guard let outermost = (try? directory.missingPaths())?.last else { return directory.path }
        return DataDirectory.parent(of: outermost)
    }

    /// Makes all threads of this process run as this user, with its groups. That cannot be undone.
    /// - Throws: `StorageError` code `io` if the system forbids it, or if the user cannot reach `directory`.
    package func switchProcess(toWorkIn directory: DataDirectory) throws(StorageError) {
        let path = Self.existingPath(of: directory)
        var name = "\(user)"
        var primary = group
        let account = getpwuid(user)
        if let account {
            name = String(cString: account.pointee.pw_name)
            primary = account.pointee.pw_gid
        }
        let result = account == nil ? setgroups(0, nil) : initgroups(name, .init(truncatingIfNeeded: primary))
        guard result == 0, setgid(primary) == 0, setuid(user) == 0 else {
            let cause = SystemError.last()
            throw StorageError(.io, "cannot become user \(name), who owns \(path): \(cause); run this as that user")
        }
        guard access(path, X_OK) == 0 else {
            throw StorageError(
                .io,
                "this command runs as user \(name), who owns \(path) but cannot reach it: move the directory, or give "
                    + "it to the user who runs the node")
        }
    }
}
