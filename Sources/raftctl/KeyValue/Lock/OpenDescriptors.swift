#if os(Linux)
import RaftFiles
import RaftPlatform

/// The file descriptors of this process.
enum OpenDescriptors {
    /// Runs `body`, and marks the descriptors that it opens as close-on-exec. No other thread may open any.
    ///
    /// SwiftNIO opens the epoll descriptor of an event loop without that flag, and has no API that returns it. To close
    /// all descriptors in a child would also close those that the user's shell has passed on for it, as with `3<file`.
    static func closeOnExec(openedBy body: () -> Void) {
        let before = all
        body()
        for descriptor in all.subtracting(before) { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
    }

    private static var all: Set<CInt> {
        let names = (try? DataDirectory("/proc/self/fd").names()) ?? []
        // The list includes the descriptor through which it was read, which is closed by now.
        return Set(names.compactMap { CInt($0) }.filter { fcntl($0, F_GETFD) >= 0 })
    }
}
#endif
