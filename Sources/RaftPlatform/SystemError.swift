/// The error of a system call.
package struct SystemError: FileError, CustomStringConvertible {
    package let code: CInt

    package init(code: CInt) { self.code = code }

    /// Keeps only the code, for callers that write their own message.
    package init(system code: CInt, _ action: String, _ path: String) { self.code = code }

    /// Returns the error of the last system call of this thread.
    package static func last() -> SystemError { SystemError(code: errno) }

    /// Whether the process or the host has reached its limit of open files, which says nothing about a file or a peer.
    package var isOutOfDescriptors: Bool { code == EMFILE || code == ENFILE }

    /// The system's text for the error.
    package var reason: String { String(cString: strerror(code)) }

    /// The remedy, if the error means that a limit is reached.
    package var advice: String? {
        switch code {
        case EMFILE:
            "raise the limit of \(sysconf(CInt(_SC_OPEN_MAX))) file descriptors "
                + "(LimitNOFILE= in the unit, or ulimit -n)"
        case ENFILE: "raise the host's limit of file descriptors (sysctl fs.file-max)"
        case ENOMEM: "raise the limit of memory (MemoryMax= in the unit, ulimit -d, or ulimit -v)"
        case EFBIG where Platform.fileSizeLimit == .max: "choose a file system that allows larger files"
        case EFBIG:
            "raise the file size limit of \(Platform.fileSizeLimit) bytes (LimitFSIZE= in the unit, or ulimit -f)"
        default: nil
        }
    }

    package var description: String { advice.map { "\(reason); \($0)" } ?? reason }

    /// The remedy after a failed call on a file: if a limit is reached, or if its file system lacks the call.
    ///
    /// Shared folders, FUSE and network file systems may lack shared `mmap`, locks, or the `fsync` of a directory. They
    /// differ in the code that says so.
    package var adviceOnFile: String? {
        guard [EINVAL, ENODEV, ENOLCK, ENOSYS, ENOTSUP, EOPNOTSUPP].contains(code) else { return advice }
        return "its file system does not support that: choose a local file system"
    }

    /// The reason why a call on a file has failed, with the remedy.
    package var descriptionOnFile: String { adviceOnFile.map { "\(reason); \($0)" } ?? reason }
}
