/// The functions that start threads, and what happens when the system has none to give.
///
/// Signals are blocked in these threads, so that the program's own threads receive them and no system call here fails
/// with `EINTR`. Only the signals of a crash are not blocked, because the crash reporter needs them.
package enum Threads {
    /// Starts a detached thread that runs `body`, for work that the process cannot do without.
    ///
    /// At a limit on threads it starts late, which to the caller is a slow thread. `ThreadWatchdog` terminates the
    /// process if it cannot start at all.
    static func start(name: String, _ body: @escaping @Sendable () -> Void) {
        do { try ThreadWatchdog.start() } catch { error.terminateProcess() }
        do { try startNow(name: name, body) } catch { ThreadWatchdog.retry(ThreadStart(name: name, body: body)) }
    }

    /// Starts a detached thread that runs `body`, for work that may fail.
    package static func startNow(name: String, _ body: @escaping @Sendable () -> Void) throws(ResourceShortage) {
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
        guard code != 0 else { return }
        start.release()
        throw ResourceShortage(ofThreads: code)
    }

    /// Runs a new thread, with the argument that `startNow` has made.
    static func run(_ argument: UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? {
        guard let argument else { return nil }
        let start = Unmanaged<ThreadStart>.fromOpaque(argument).takeRetainedValue()
        Platform.setThreadName(start.name)
        start.body()
        return nil
    }
}

/// The arguments of a new thread, which `pthread_create` passes as one pointer.
final class ThreadStart: Sendable {
    let name: String
    let body: @Sendable () -> Void

    init(name: String, body: @escaping @Sendable () -> Void) {
        self.name = name
        self.body = body
    }
}
