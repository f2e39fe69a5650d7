/// The function that starts the threads of this module.
enum Threads {
    /// Starts a detached thread that runs `body`, and stops the process with a message if the system cannot start a
    /// thread.
    ///
    /// Signals are blocked in the thread, so that the program's own threads receive them and no system call here fails
    /// with `EINTR`. Only the signals of a crash are not blocked, because the crash reporter needs them.
    static func start(name: String, _ body: @escaping @Sendable () -> Void) {
        var attributes = pthread_attr_t()
        pthread_attr_init(&attributes)
        defer { pthread_attr_destroy(&attributes) }
        pthread_attr_setdetachstate(&attributes, CInt(PTHREAD_CREATE_DETACHED))

        var blocked = sigset_t()
        var previous = sigset_t()
        sigfillset(&blocked)
        for crash in [SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP, SIGABRT, SIGSYS] { sigdelset(&blocked, crash) }
        pthread_sigmask(SIG_SETMASK, &blocked, &previous)
        defer { pthread_sigmask(SIG_SETMASK, &previous, nil) }

        let start = Unmanaged.passRetained(ThreadStart(name: name, body: body))
        let code = Platform.startThread(&attributes, argument: start.toOpaque())
        precondition(code == 0, "cannot start thread \(name): error \(code)")
    }

    /// Runs a new thread, with the argument that `start` has made.
    static func run(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        guard let argument else { return nil }
        let start = Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue()
        Platform.setThreadName(start.name)
        start.body()
        return nil
    }
}

/// The arguments of a new thread, which `pthread_create` passes as one pointer.
private final class ThreadStart: Sendable {
    let name: String
    let body: @Sendable () -> Void

    init(name: String, body: @escaping @Sendable () -> Void) {
        self.name = name
        self.body = body
    }
}
