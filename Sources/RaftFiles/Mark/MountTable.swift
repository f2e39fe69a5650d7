import RaftPlatform

/// The mounts visible to this process, as listed in `/proc/self/mountinfo`.
struct MountTable {
    private struct Mount {
        var path: String
        /// The type of the file system, such as `ext4` or `overlay`.
        var type: String
    }

    private let mounts: [Mount]

    /// - Parameter text: The content of a `mountinfo` file. Unknown lines are skipped.
    init(_ text: String) {
        mounts = text.split(separator: "\n").compactMap { line in
            // 36 35 98:0 /root /mount/point rw,noatime master:1 - ext3 /dev/root rw
            let fields = line.split(separator: " ")
            guard fields.count > 4, let dash = fields.firstIndex(of: "-"), dash + 1 < fields.count else { return nil }
            return Mount(path: Self.unescaped(fields[4]), type: String(fields[dash + 1]))
        }
    }

    /// Returns the current table, or an empty one if it cannot be read.
    static func current() -> MountTable { MountTable((try? content(of: "/proc/self/mountinfo")) ?? "") }

    /// Reads a file that does not report its size.
    private static func content(of path: String) throws -> String {
        let file = try StorageFile(opening: path, O_RDONLY)
        var text: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let offset = UInt64(text.count)
            let count = try piece.withUnsafeMutableBytes { try file.read(into: $0, at: offset) }
            guard count > 0 else { return String(decoding: text, as: UTF8.self) }
            text += piece[..<count]
        }
    }

    /// - Parameter path: An absolute path without links.
    func isMountPoint(_ path: String) -> Bool { mounts.contains { $0.path == path } }

    /// Returns the type of the file system that holds `path`, or nil if it is unknown.
    /// - Parameter path: An absolute path without links.
    func type(holding path: String) -> String? {
        // If several mounts share a path, the last one is visible.
        var found: Mount?
        for mount in mounts where mount.path == "/" || path == mount.path || path.hasPrefix(mount.path + "/") {
            if mount.path.utf8.count >= found?.path.utf8.count ?? 0 { found = mount }
        }
        return found?.type
    }

    /// Decodes spaces, tabs, line ends and backslashes, which the file has as octal numbers such as `\040`.
    private static func unescaped(_ text: Substring) -> String {
        var bytes: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\\"), rest.count >= 3,
                let code = UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8)
            {
                bytes.append(code)
                rest.removeFirst(3)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
