package import RaftCore
import RaftPlatform

/// The user as whom root works on a directory: the one who controls its path.
///
/// A link that this user places, in any component and at any moment, then leads only where the user could go anyway.
/// The node can also open the files afterwards. Changing their owner at the end would achieve neither.
package struct DirectoryUser: Sendable {
    package let name: String
    private let id: UInt32
    private let group: UInt32
    private let hasAccount: Bool
    private let directory: DataDirectory
    private let control: PathControl
    /// The directory, or else its nearest parent that exists.
    private let path: String

    /// Finds the user who controls the path of `directory`. Returns nil if this process need not change its user: if it
    /// does not run as root, or if only root controls the path.
    /// - Throws: `StorageError` code `io` if several users control it, so that none of them is safe from the others.
    package init?(of directory: DataDirectory) throws(StorageError) {
        guard let control = PathControl(of: directory.path) else { return nil }
        guard case .user(let user, let fileGroup) = control.controller else {
            let remedy =
                control.controller == .creator
                ? "create it first, with mkdir or with install -d -o USER -g GROUP"
                : "run chmod go-w \(control.prefix), or create it with install -d -o USER -g GROUP"
            throw StorageError(
                .io,
                "root does not work in \(directory.path), because other users can write to \(control.prefix): \(remedy)"
            )
        }
        let account = getpwuid(user)
        self.directory = directory
        self.control = control
        id = user
        name = account.map { String(cString: $0.pointee.pw_name) } ?? "\(user)"
        // `chown USER` leaves root's group, whose rights this user does not have. 65534 is the group without any.
        group = account?.pointee.pw_gid ?? (fileGroup == 0 ? 65534 : fileGroup)
        hasAccount = account != nil
        path = directory.nearestExistingPath
        // Safety does not depend on this check. It explains what would otherwise be a denied permission.
        var status = stat()
        guard stat(path, &status) == 0, status.st_uid != user else { return }
        throw StorageError(
            .io,
            "root does not work in \(path), because user \(name) can redirect that path, and it leads to a directory "
                + "of another user: check it for links, and then give the directory to \(name), or move it")
    }

    /// Returns the user as whom root must run a node in `directory`; nil if this process need not change its user.
    ///
    /// Unlike `init(of:)`, it leaves root a directory of its own wherever that is, unless another user has run a node
    /// there. In containers it is usual that root uses `/tmp`, or a volume to which all may write.
    /// - Throws: `StorageError` code `io`, as `init(of:)` does, or if another user's link leads to root's directory.
    package static func running(in directory: DataDirectory) throws(StorageError) -> DirectoryUser? {
        guard PathControl.isUntrusted(directory.path) else { return nil }
        let path = directory.nearestExistingPath
        func isOfAnotherUser(_ file: String) -> Bool {
            var status = stat()
            return stat(file, &status) == 0 && status.st_uid != 0
        }
        if isOfAnotherUser(path) || isOfAnotherUser(directory.path + "/OWNER") {
            return try DirectoryUser(of: directory)
        }
        _ = try StorageFile(named: path, O_RDONLY | O_DIRECTORY)
        return nil
    }

    /// Whether this user may be a stranger who has created the directory first, because anybody could.
    package var mayBeStranger: Bool { control.isBelowPublicDirectory }

    /// Makes all threads of this process run as this user, with its groups. That cannot be undone.
    /// - Throws: `StorageError` code `io` if the system forbids it, or if the user cannot reach the directory.
    package func switchProcess() throws(StorageError) {
        guard setGroups(), setgid(group) == 0, setuid(id) == 0 else { throw switchFailure() }
        guard access(path, X_OK) == 0 else {
            throw StorageError(
                .io,
                "this command runs as user \(name), who owns \(path) but cannot reach it: move the directory, or give "
                    + "it to the user who runs the node")
        }
    }

    /// Calls `body` while all threads of this process have the rights of this user, and then returns to those of root.
    /// - Parameter body: Gets a path to the directory that also works if it is below one that only root can enter.
    package func withRights<Value>(_ body: (_ path: String) throws -> Value) throws -> Value {
        let ownGroup = getegid()
        var ownGroups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count = getgroups(Int32(ownGroups.count), &ownGroups)
        let ownDirectory = try StorageFile(opening: ".", O_RDONLY | O_DIRECTORY)
        defer {
            // A failure leaves fewer rights than before, and the next step reports that.
            if seteuid(0) == 0, setegid(ownGroup) == 0 { _ = setgroups(.init(max(0, count)), ownGroups) }
            _ = fchdir(ownDirectory.number)
        }
        guard setGroups(), setegid(group) == 0, seteuid(id) == 0 else { throw switchFailure() }
        var status = stat()
        if stat(directory.path, &status) == 0 || errno != EACCES { return try body(directory.path) }
        guard seteuid(0) == 0, chdir(control.prefix) == 0, seteuid(id) == 0 else { throw switchFailure() }
        return try body((["."] + control.rest).joined(separator: "/"))
    }

    private func setGroups() -> Bool {
        (hasAccount ? initgroups(name, .init(truncatingIfNeeded: group)) : setgroups(0, nil)) == 0
    }

    private func switchFailure() -> StorageError {
        StorageError(.io, "cannot become user \(name), who owns \(path): \(SystemError.last()); run this as that user")
    }
}

extension DataDirectory {
    /// The path of the directory, or else of its nearest parent that exists.
    fileprivate var nearestExistingPath: String { (try? missingPaths())?.last.map(Self.parent(of:)) ?? path }
}
