package import RaftCore
import RaftPlatform
import Synchronization

/// Stores a node's mark in a file. The file is outside the data directory, so that the mark survives when
/// the directory is lost (rule M10). It holds the bytes of `NodeMark`, then zeros, and has mode 0600.
///
/// The first mark of a process is written to a temporary file, which then replaces the old one. Later marks overwrite
/// that file. This takes a single sync, and neither free space (rule D4) nor another descriptor. A mark has only a few
/// bytes, which a disk writes as a whole. So after a crash either the old or the new mark is there. If it were corrupt
/// anyway, it would count as missing.
///
/// The directory must exist: creating it could hide that the disk with the mark is missing.
package final class FileMarkStore: MarkStore {
    /// The size of the file. btrfs keeps smaller files among its metadata, and cannot overwrite them on a full disk.
    private static let fileSize = 4096

    package let location: String
    private let directory: String
    /// The file with the last mark that this object wrote.
    private let current = Mutex<OpenFile?>(nil)

    /// - Parameter path: The path of the file.
    package init(at path: String) {
        location = path
        directory = DataDirectory.parent(of: path)
    }

    /// Stores the mark of the node whose data is in `directory`, as `DIRECTORY.mark`.
    package convenience init(beside directory: String) {
        self.init(at: Self.path(beside: directory))
    }

    /// Returns the path of the mark for a data directory. It does not depend on mounts or permissions, so that a
    /// sandboxed service and an offline command find the same file.
    static func path(beside directory: String) -> String {
        var path = DataDirectory(directory).path
        let name = path.split(separator: "/").last
        // With a path that ends in `.` or `..`, the mark would end up inside the directory.
        if name == "." || name == ".." || name == nil, let resolved = realpath(path, nil) {
            path = String(cString: resolved)
            free(resolved)
        }
        return path + ".mark"
    }

    package func read() throws -> NodeMark? {
        guard access(location, F_OK) == 0 || errno != ENOENT else { return nil }
        let file = try openForReading()
        // One more byte than expected reveals a file that is too long.
        var bytes = [UInt8](repeating: 0, count: Self.fileSize + 1)
        var count = try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        if count == Self.fileSize, bytes[NodeMark.encodedSize...].allSatisfy({ $0 == 0 }) {
            count = NodeMark.encodedSize
        }
        do {
            return try bytes[..<count].withUnsafeBytes { try NodeMark(decoding: $0) }
        } catch let error as StorageError {
            guard error.code != .tooNew else {
                throw StorageError(.tooNew, "\(location): \(error)")
            }
            throw StorageError(.corrupt, "\(location): \(error); the node will replace this mark")
        }
    }

    private func openForReading() throws(StorageError) -> StorageFile {
        do {
            return try StorageFile(opening: location, O_RDONLY)
        } catch {
            throw StorageError(error.code, message(for: error))
        }
    }

    /// Returns the message of an error, with advice on the path unless that would mislead: if no file can be opened in
    /// a writable directory, the process is usually out of descriptors.
    private func message(for error: StorageError) -> String {
        error.code == .rejected && access(directory, W_OK) == 0 ? error.message : "\(error.message); \(advice)"
    }

    private var advice: String {
        "\(location) is the node's mark, and its directory must exist and be writable: "
            + "set node.mark to use another path"
    }

    /// Throws if the mark's directory exists, and this process may not create files in it.
    package func checkWritable() throws(StorageError) {
        guard access(directory, W_OK) != 0, errno != ENOENT else { return }
        throw StorageError(.io, "cannot write in \(directory): \(SystemError.last()); \(advice)")
    }

    /// Throws if this process runs as root, and another user can redirect the mark's path.
    package func checkTrusted() throws(StorageError) {
        guard let control = PathControl(of: location) else { return }
        // The mark itself is never opened through a link, so it may be missing in a sticky directory.
        if control.controller == .creator, control.rest.count == 1 { return }
        throw StorageError(
            .io,
            "root does not use the mark \(location), because other users can write to \(control.prefix): give the data "
                + "directory to the node's user with install -d -o USER -g GROUP, or set node.mark to another path")
    }

    package func write(_ mark: NodeMark) throws { try write(mark, syncs: true) }

    package func writeWithoutSync(_ mark: NodeMark) throws { try write(mark, syncs: false) }

    private func write(_ mark: NodeMark, syncs: Bool) throws {
        let bytes = mark.encoded()
        do {
            if let file = current.withLock({ $0 }), file.isAt(location) {
                try file.write(bytes, syncs: syncs)
            } else {
                try replace(with: bytes)
            }
        } catch let error as StorageError {
            throw StorageError(error.code == .rejected ? .io : error.code, message(for: error))
        }
    }

    /// Writes a new file, and keeps it open for later marks.
    private func replace(with bytes: [UInt8]) throws {
        // The rename would also replace /dev/null.
        try StorageFile.checkPlain(location)
        let file: OpenFile
        let content = bytes + [UInt8](repeating: 0, count: Self.fileSize - bytes.count)
        do {
            file = OpenFile(
                try StorageFile.replacing(location) { new in
                    new.disableCopyOnWrite()
                    try content.withUnsafeBytes { try new.write($0, at: 0) }
                })
        } catch let error as StorageError where error.code == .full && access(location, F_OK) == 0 {
            // A vote must be possible on a full disk (rule D4).
            file = OpenFile(try StorageFile(opening: location, O_WRONLY))
            try file.write(bytes, syncs: true)
            // The name may not be durable yet if an earlier process was killed while it replaced the file.
            try StorageFile(opening: directory, O_RDONLY | O_DIRECTORY).synchronize()
        }
        current.withLock { $0 = file }
    }
}

extension OpenFile {
    /// Overwrites the first bytes of the file, and makes them durable if `syncs` is true.
    fileprivate func write(_ bytes: [UInt8], syncs: Bool) throws {
        try bytes.withUnsafeBytes { try descriptor.write($0, at: 0) }
        guard syncs else { return }
        try descriptor.synchronizeData()
    }

    /// Returns whether `path` still refers to this file.
    fileprivate func isAt(_ path: String) -> Bool {
        var own = stat()
        var named = stat()
        return fstat(descriptor.number, &own) == 0 && stat(path, &named) == 0 && own.st_dev == named.st_dev
            && own.st_ino == named.st_ino
    }
}
