/// The error of a system call.
package struct SystemError: FileError, CustomStringConvertible {
    package let code: CInt

    package init(code: CInt) { self.code = code }

    /// Keeps only the code, for callers that write their own message.
    package init(system code: CInt, _ action: String, _ path: String) { self.code = code }

    /// Returns the error of the last system call of this thread.
    package static func last() -> SystemError { SystemError(code: errno) }

    package var description: String { String(cString: strerror(code)) }

    /// The end of a message about a failed call on a file: the remedy if its file system lacks the call, or else empty.
    ///
    /// Shared folders, FUSE and network file systems may lack shared `mmap`, locks, or the `fsync` of a directory. They
    /// differ in the code that says so.
    package var fileSystemAdvice: String {
        guard [EINVAL, ENODEV, ENOLCK, ENOSYS, ENOTSUP, EOPNOTSUPP].contains(code) else { return "" }
        return "; its file system does not support that: choose a local file system"
    }
}
