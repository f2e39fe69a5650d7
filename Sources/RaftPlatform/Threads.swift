internal import Glibc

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
        var thread = pthread_t()
        let code = pthread_create(
            &thread, &attributes,
            { argument in
                guard let argument else { return nil }
                let start = Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue()
                Threads.setName(start.name)
                start.body()
                return nil
            }, start.toOpaque())
        precondition(code == 0, "cannot start thread \(name): error \(code)")
    }

    /// Sets the name of the calling thread that `ps -L`, debuggers and core dumps show. The kernel keeps the first 15
    /// bytes.
    private static func setName(_ name: String) {
        // Swift's Glibc module does not have pthread_setname_np, because it does not define _GNU_SOURCE.
        let file = open("/proc/thread-self/comm", O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        var name = name
        _ = name.withUTF8 { write(file, $0.baseAddress, $0.count) }
        close(file)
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
