import RaftPlatform

/// A directory for one check, which is removed with this object. It is in memory if the system has space for files
/// there: crashes are simulated, so no disk is needed.
final class ScratchDirectory: Sendable {
    /// The absolute path, without symbolic links.
    let path: String

    init(_ purpose: String) throws(ScratchError) {
        var failure: Int32 = 0
        for parent in Platform.temporaryDirectories {
            var template = Array("\(parent)/raft-\(purpose)-XXXXXX".utf8CString)
            let made = template.withUnsafeMutableBufferPointer { buffer in
                buffer.baseAddress.flatMap { mkdtemp($0) }.map { String(cString: $0) }
            }
            if let made {
                path = made
                return
            }
            failure = errno
        }
        let parents = Platform.temporaryDirectories.joined(separator: " or ")
        throw ScratchError("cannot make a directory for the test in \(parents): \(String(cString: strerror(failure)))")
    }

    deinit { Self.remove(path) }

    /// Removes a file, or a directory with everything in it.
    static func remove(_ path: String) {
        for name in names(in: path) { remove("\(path)/\(name)") }
        if unlink(path) != 0 { rmdir(path) }
    }

    /// Returns the names in a directory, sorted; an empty list if `path` is not a directory.
    static func names(in path: String) -> [String] {
        guard let stream = opendir(path) else { return [] }
        defer { closedir(stream) }
        var names: [String] = []
        while let item = readdir(stream) {
            let name = withUnsafePointer(to: &item.pointee.d_name) { pointer in
                pointer.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted()
    }
}

/// A file or a directory that a check needs cannot be made or read.
struct ScratchError: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
