/// The folder of the node that `raftd run --dev` starts, where `raftctl` finds it. Each user has one.
package struct DevelopmentFolder: Sendable {
    package let path: String

    /// - Parameter parent: The directory for temporary files; nil for `TMPDIR`, or else `/tmp`.
    package init(in parent: String? = nil) {
        let given = parent ?? getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let base = given.hasPrefix("/") ? given : "/tmp"
        path = base + (base.hasSuffix("/") ? "" : "/") + "raft-dev-\(geteuid())"
    }

    /// The path of the node's socket for clients.
    package var clientSocket: String { path + "/client.sock" }

    /// Whether a node of this user runs, and has its socket here. A killed node leaves its socket, but not its lock.
    package var hasNode: Bool { isPrivate && access(clientSocket, F_OK) == 0 && isLocked }

    private var isLocked: Bool {
        let folder = open(path, O_RDONLY | O_CLOEXEC)
        guard folder >= 0 else { return false }
        defer { close(folder) }
        return flock(folder, LOCK_SH | LOCK_NB) != 0
    }

    /// Whether the folder belongs to this user alone. Another user could have made it, or a link with its name.
    private var isPrivate: Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR && status.st_uid == geteuid()
            && status.st_mode & 0o077 == 0
    }

    /// Creates the folder, and locks it until the result is closed. Returns nil if it is locked already.
    /// - Throws: `SystemError`, even if the folder does not belong to this user alone.
    package func lock() throws(SystemError) -> Descriptor<SystemError>? {
        guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw .last() }
        guard isPrivate else { throw SystemError(code: EACCES) }
        let folder = try Descriptor<SystemError>(path: path, flags: O_RDONLY)
        if flock(folder.number, LOCK_EX | LOCK_NB) == 0 { return folder }
        guard errno == EWOULDBLOCK else { throw .last() }
        return nil
    }
}
