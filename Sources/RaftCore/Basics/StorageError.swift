/// An error of a storage.
public struct StorageError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of a storage error.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        let name: String
        public var description: String { name }

        /// Another process has the directory open.
        public static let locked = Code(name: "locked")
        /// The directory belongs to another node or cluster.
        public static let foreign = Code(name: "foreign")
        /// The data is missing, outdated or a copy: this node may have voted for or acknowledged something that it no
        /// longer has (rule M10).
        public static let amnesiac = Code(name: "amnesiac")
        /// The data is corrupt: it differs from what was written.
        public static let corrupt = Code(name: "corrupt")
        /// The data was written by a newer release, or by one with incompatible types.
        public static let tooNew = Code(name: "tooNew")
        /// The device has no space left.
        public static let full = Code(name: "full")
        /// A read, write or fsync failed.
        public static let io = Code(name: "io")
        /// A file could not be opened, and nothing was changed. A retry may succeed.
        public static let rejected = Code(name: "rejected")
        /// The requested entry or snapshot does not exist.
        public static let missing = Code(name: "missing")
        /// The call violates the contract of `LogStorage`.
        public static let misuse = Code(name: "misuse")
    }

    /// The kind of this error.
    public var code: Code
    /// One line: what is wrong, where, and what to do.
    public var message: String
    public var description: String { message }

    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// Returns the error with code `tooNew` for data in a format that this release does not know (rule L13).
    /// - Parameters:
    ///   - subject: The path of the file, or words such as "the snapshot".
    ///   - version: The version of the data. Check its checksum first, because corruption can change it too.
    ///   - known: The latest version that this release reads.
    public static func laterFormat(of subject: String, version: Int, known: Int) -> StorageError {
        StorageError(
            .tooNew,
            "\(subject) has format version \(version), but this release reads only up to \(known): upgrade this program"
        )
    }

    /// The advice for a node that does not start because its data is corrupt. It may be the last node.
    package static let adviceOnCorruption =
        "if the other voters still form a quorum, move the data directory away and start the node again; if not, keep "
        + "the directory: the command recover shows what can be salvaged"
}
