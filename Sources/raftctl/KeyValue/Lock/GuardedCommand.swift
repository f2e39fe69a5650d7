#if os(Linux)
import CRaftProcess
import RaftPlatform
import Synchronization

/// The socket to which the handler of signals sends them.
private let signalSocket = Atomic<CInt>(-1)

/// The command of `raftctl lock`, as `raftctl` controls it through its `LockGuard`.
final class GuardedCommand: Sendable {
    /// The end of the guard. No process of the command is left then.
    struct End: Sendable {
        var exitCode: Int32
        /// Whether the guard has terminated the command because of its deadline.
        var wasOverdue: Bool
    }

    private let socket: CInt
    private let ending: Task<End, Never>

    /// Starts the guard, which waits for `start`, and from now on passes signals to it.
    ///
    /// Call this before any connection is opened, so that the command does not inherit it.
    /// - Parameter grace: The time between SIGTERM and SIGKILL.
    init(_ command: [String], grace: Duration) throws(Failure) {
        var sockets: [CInt] = [-1, -1]
        guard raft_adopt_orphans() == 0,
            socketpair(AF_UNIX, CInt(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &sockets) == 0,
            fcntl(sockets[1], F_SETFD, 0) == 0
        else { throw Self.failure(errno) }
        defer { close(sockets[1]) }
        signal(SIGCHLD, SIG_DFL)
        // A shell that runs `exec raftctl` leaves its own children to this process.
        let inherited = Descendants.children
        let process = try Self.spawn(
            [LockGuard.name, "\(sockets[1])", "\(getpgrp())", "\(Self.nanoseconds(grace))"] + command)
        let socket = sockets[0]
        self.socket = socket
        ending = Task {
            let thread = WorkerThread(name: "raft-lock")
            defer { thread.stop() }
            return await withCheckedContinuation { continuation in
                thread.schedule {
                    continuation.resume(returning: Self.wait(for: process, on: socket, sparing: inherited))
                }
            }
        }
        Self.passSignals(to: socket)
    }

    /// Sets the time at which all processes of the command must have exited.
    func allow(until deadline: ContinuousClock.Instant) {
        // In this order, a pause between the two readings shortens the time.
        let now = Int64(clamping: MonotonicClock.nanoseconds())
        let left = Self.nanoseconds(max(.zero, deadline - .now))
        LockGuard.Message(kind: .deadline, number: now + left).send(to: socket)
    }

    func start(token: Int64) { LockGuard.Message(kind: .start, number: token).send(to: socket) }

    /// Terminates the command, because the lock is lost.
    func abort() { LockGuard.Message(kind: .lost).send(to: socket) }

    /// Terminates a guard that has not started the command, and waits for it, so that no orphan is left.
    func dismiss() async {
        shutdown(socket, CInt(SHUT_WR))
        _ = await end
    }

    /// Waits for the end, also in a cancelled task.
    var end: End { get async { await ending.value } }

    private static func wait(for process: pid_t, on socket: CInt, sparing inherited: Set<pid_t>) -> End {
        let wasOverdue = LockGuard.Message.receive(from: socket) != nil
        var status: CInt = 0
        waitpid(process, &status, 0)
        // If the guard was killed, the processes of the command are children of this one now.
        while status & 0x7F != 0 {
            let hasFound = Descendants.signal(SIGKILL, sparing: inherited)
            guard Descendants.collect(), hasFound || inherited.isEmpty else { break }
            usleep(5000)
        }
        return End(exitCode: Descendants.exitCode(of: status), wasOverdue: wasOverdue)
    }

    private static func spawn(_ arguments: [String]) throws(Failure) -> pid_t {
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var signals = sigset_t()
        sigfillset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        // This program ignores these signals, and the command would inherit that.
        sigemptyset(&signals)
        sigaddset(&signals, SIGPIPE)
        sigaddset(&signals, SIGXFSZ)
        posix_spawnattr_setsigdefault(&attributes, &signals)
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETPGROUP))
        let texts = arguments.map { strdup($0) }
        defer { for text in texts { free(text) } }
        var process: pid_t = 0
        let error = posix_spawn(&process, "/proc/self/exe", nil, &attributes, texts + [nil], environ)
        guard error == 0 else { throw failure(error) }
        return process
    }

    private static func passSignals(to socket: CInt) {
        signalSocket.store(socket, ordering: .relaxed)
        var action = sigaction()
        action.sa_flags = SA_SIGINFO | SA_RESTART
        action.__sigaction_handler.sa_sigaction = { number, information, _ in
            let error = errno
            // A code above zero means that the kernel is the sender.
            let isTerminal = (number == SIGINT || number == SIGQUIT) && (information?.pointee.si_code ?? 0) > 0
            LockGuard.Message(kind: isTerminal ? .terminalSignal : .signal, number: Int64(number))
                .send(to: signalSocket.load(ordering: .relaxed))
            errno = error
        }
        for number in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2] {
            var old = sigaction()
            sigaction(number, nil, &old)
            // A signal that is ignored, as by nohup, stays ignored.
            let isIgnored = unsafeBitCast(old.__sigaction_handler.sa_handler, to: Int.self) == 1
            if !isIgnored { sigaction(number, &action, nil) }
        }
    }

    private static func nanoseconds(_ time: Duration) -> Int64 {
        Int64(clamping: min(time.attoseconds / 1_000_000_000, 1 << 60))
    }

    private static func failure(_ error: CInt) -> Failure {
        Failure(
            .failed, "the process that supervises the command cannot be started: \(SystemError(code: error))")
    }
}
#endif
