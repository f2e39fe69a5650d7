import FoundationEssentials

/// A directory for one test. It is removed with this object, and everything in it.
public final class TemporaryDirectory: Sendable {
    /// The absolute path. It is short, because the address of a socket in the directory must fit into 107 bytes.
    public let path: String

    public init() throws {
        path = "/tmp/raft.\(UInt64.random(in: 0...0xFF_FFFF_FFFF))"
        try FileManager.default.createDirectory(
            atPath: path, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o700])
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// The names of the files in it, sorted.
    public var contents: [String] { ((try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []).sorted() }

    /// Creates or atomically replaces a file in it, and returns the file's path.
    @discardableResult
    public func write(_ text: String, to name: String) throws -> String {
        try Data(text.utf8).write(to: URL(filePath: "\(path)/\(name)"), options: .atomic)
        return "\(path)/\(name)"
    }

    /// Returns the address of a Unix domain socket in it.
    public func socket(_ name: String = "node") -> String { "unix:\(path)/\(name).sock" }
}
