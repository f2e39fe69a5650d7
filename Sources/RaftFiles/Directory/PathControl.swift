package import RaftCore
import RaftPlatform

/// A path, split at the first component that a user other than root can change.
///
/// Whoever can write to a directory can replace any name in it with a link, at any moment. So a check of such a path
/// proves nothing about its next use. This type examines only the leading components, which only root can change, and
/// stops at the first other one. Root then either becomes the user who controls the rest (`DirectoryUser`), or opens it
/// one component at a time, without following links (`StorageFile(named:_:)`).
package struct PathControl: Sendable {
    enum Controller: Equatable {
        /// Only root.
        case root
        /// The owner of the first component that is not root's.
        case user(UInt32, group: UInt32)
        /// All who can write to the directory `prefix`.
        case writers
        /// The first user to create the next component in `prefix`, which is sticky like `/tmp`.
        case creator
    }

    /// More links than a kernel follows in one path.
    private static let maximumLinks = 64

    private(set) var controller = Controller.root
    /// The part of the path that only root can change, with its links resolved. It ends with a slash.
    private(set) var prefix = "/"
    /// Whether every user could have created the first component after `prefix`, as in `/tmp`.
    private(set) var isBelowPublicDirectory = false
    /// The components after `prefix`.
    private(set) var rest: [String]

    /// Returns whether this process runs as root, and another user can change where `path` leads.
    package static func isUntrusted(_ path: String) -> Bool { PathControl(of: path) != nil }

    /// Examines a path. Returns nil if this process does not run as root, or if only root controls the path.
    init?(of path: String) {
        guard geteuid() == 0 else { return nil }
        rest = Self.components(of: path)
        if path.utf8.first != UInt8(ascii: "/") {
            // Libraries such as SQLite make a path absolute, so the parents of the working directory count too.
            if let current = Self.workingDirectory { rest = Self.components(of: current) + rest } else { prefix = "./" }
        }
        controller = walk()
        if controller == .root { return nil }
    }

    /// Moves components from `rest` to `prefix`, as long as only root can change them.
    private mutating func walk() -> Controller {
        var links = 0
        var directory = stat()
        // Where root's own components lead nowhere, the use of the path fails in the same way.
        while links < Self.maximumLinks, stat(prefix, &directory) == 0 {
            guard directory.st_uid == 0 else { return .user(directory.st_uid, group: directory.st_gid) }
            // The group's bits also show the rights that an ACL grants.
            let isShared = directory.st_mode & (S_IWGRP | S_IWOTH) != 0
            let isSticky = directory.st_mode & S_ISVTX != 0
            guard let name = rest.first else { return isShared ? .writers : .root }
            var entry = stat()
            guard lstat(prefix + name, &entry) == 0 else { return !isShared ? .root : isSticky ? .creator : .writers }
            let kind = entry.st_mode & S_IFMT
            if isShared, name != ".." {
                guard entry.st_uid == 0 else {
                    isBelowPublicDirectory = directory.st_mode & S_IWOTH != 0
                    return .user(entry.st_uid, group: entry.st_gid)
                }
                // Others cannot rename root's files in a sticky directory, but they may have made a hard link there.
                guard isSticky, kind == S_IFDIR || entry.st_nlink == 1 else { return .writers }
            }
            if kind == S_IFLNK {
                guard let target = Self.target(ofLink: prefix + name) else { return .writers }
                if target.utf8.first == UInt8(ascii: "/") { prefix = "/" }
                rest = Self.components(of: target) + rest.dropFirst()
                links += 1
            } else {
                prefix += name + "/"
                rest.removeFirst()
            }
        }
        return .root
    }

    /// Splits bytes, not characters: a slash is one character with a combining mark after it.
    private static func components(of path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }.filter { $0 != "." }
    }

    private static var workingDirectory: String? {
        guard let path = getcwd(nil, 0) else { return nil }
        defer { free(path) }
        return String(validatingCString: path)
    }

    private static func target(ofLink path: String) -> String? {
        var bytes = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &bytes, Int(PATH_MAX))
        return count > 0 ? String(validating: bytes[..<count], as: UTF8.self) : nil
    }

    /// Opens `rest` relative to `prefix`, and follows no link. The caller closes the result.
    fileprivate func openRest(of path: String, _ flags: Int32) throws(StorageError) -> Int32 {
        var location = prefix
        var current = open(prefix, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard current >= 0 else { throw StorageError(system: errno, "open", path) }
        let names = rest.isEmpty ? ["."] : rest
        for (position, name) in names.enumerated() {
            let directory = StorageFile(owning: current, path: location)
            let access = position == names.count - 1 ? flags : O_RDONLY | O_DIRECTORY
            current = openat(directory.number, name, access | O_NOFOLLOW | O_CLOEXEC, 0o600)
            let code = errno
            var status = stat()
            guard current >= 0 else {
                guard fstatat(directory.number, name, &status, AT_SYMLINK_NOFOLLOW) == 0,
                    status.st_mode & S_IFMT == S_IFLNK
                else { throw StorageError(system: code, "open", path) }
                throw StorageError(
                    .io,
                    "root does not follow the link \(location)\(name), because another user can change it: check where "
                        + "it leads, and name that path")
            }
            var parent = stat()
            guard fstat(current, &status) == 0, fstat(directory.number, &parent) == 0,
                status.st_mode & S_IFMT == S_IFDIR || status.st_nlink <= 1
                    || status.st_uid == parent.st_uid && status.st_uid != 0
            else {
                close(current)
                throw StorageError(
                    .io, "root does not open \(path), because another user may have made this hard link: use a copy")
            }
            location += name + "/"
        }
        return current
    }
}

extension StorageFile {
    /// Opens a file that an operator has named, with the flags of `open`. It may be a link or a pipe, but root follows
    /// no link that another user can change, in any component.
    package init(named path: String, _ flags: Int32) throws(StorageError) {
        if let control = PathControl(of: path) {
            self.init(owning: try control.openRest(of: path, flags), path: path)
        } else {
            try self.init(path: path, flags: flags)
        }
    }

    /// Opens the directory of a file that an operator has named, for calls such as `renameat`.
    package init(directoryOf path: String) throws(StorageError) {
        try self.init(named: DataDirectory.parent(of: path), O_RDONLY | O_DIRECTORY)
    }

    /// Returns the last component of a path.
    package static func name(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[$0...].dropFirst()) } ?? path
    }

    /// Removes a file that an operator has named, if that is possible.
    package static func remove(named path: String) {
        guard let directory = try? StorageFile(directoryOf: path) else { return }
        unlinkat(directory.number, name(of: path), 0)
    }
}
