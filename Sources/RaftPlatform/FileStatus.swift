/// The kind and size of a file.
///
/// Modules above `RaftClient` use this and not `stat`. With the trait `TLS` they load Foundation, and depending on the
/// order of imports, the compiler then takes structs of the C library for Foundation's, and hides their members.
package struct FileStatus {
    package let isDirectory: Bool
    package let isRegularFile: Bool
    /// The bytes that the file takes on its disk. Holes take none.
    package let allocatedBytes: UInt64

    /// Returns nil if the system tells nothing about the file. Does not follow a link.
    package init?(of path: String) {
        var status = stat()
        guard lstat(path, &status) == 0 else { return nil }
        isDirectory = status.st_mode & S_IFMT == S_IFDIR
        isRegularFile = status.st_mode & S_IFMT == S_IFREG
        allocatedBytes = UInt64(clamping: status.st_blocks) &* 512
    }
}
