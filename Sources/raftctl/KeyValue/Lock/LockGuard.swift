#if os(Linux)
import CRaftProcess
import RaftPlatform

/// The process between `raftctl lock` and its command. It terminates the command and all its descendants before the
/// lease expires.
///
/// `raftctl` cannot do that itself, because it may be killed or frozen. So it starts its own program again under
/// another name, and tells it after each renewal how long the command may run. The guard has a process group of its
/// own and blocks all signals. The command runs in the group of `raftctl`, so that it can use the terminal.
struct LockGuard {
    /// The name of the process. It does not contain `raftctl`, so that `pkill raftctl` leaves it alone.
    static let name = "lock-guard"
    /// The environment variable with the token.
    static let tokenVariable = "RAFTCTL_LOCK_TOKEN"

    /// A message between `raftctl` and the guard, with one number.
    struct Message {
        enum Kind: Int64 {
            /// The command must have exited at this time of `MonotonicClock`.
            case deadline
            /// Start the command with this token.
            case start
            /// The lock is lost.
            case lost
            /// Pass on this signal.
            case signal
            /// The terminal has sent this signal to `raftctl`, and to the command if it runs.
            case terminalSignal
            /// From the guard: it terminates the command, or does not start it, because the deadline is near.
            case overdue
        }

        var kind: Kind
        var number: Int64 = 0

        /// Sends the message, unless the other process has exited or reads nothing. Safe in a handler of signals.
        func send(to socket: CInt) {
            var words = (kind.rawValue, number)
            _ = RaftPlatform.send(socket, &words, 16, CInt(MSG_NOSIGNAL) | CInt(MSG_DONTWAIT))
        }

        /// Returns the next message; nil if the other process has exited.
        static func receive(from socket: CInt) -> Message? {
            var words: (Int64, Int64) = (0, 0)
            guard recv(socket, &words, 16, 0) == 16 else { return nil }
            return Kind(rawValue: words.0).map { Message(kind: $0, number: words.1) }
        }
    }

    /// The connection to `raftctl`; negative after its end.
    private var socket: CInt
    /// The process group of `raftctl`.
    private let group: pid_t
    /// The time between SIGTERM and SIGKILL, in nanoseconds.
    private let grace: Int64
    private let command: [String]
    private var child: pid_t?
    private var exitCode: Int32?
    private var deadline: Int64 = 0
    /// The time of SIGTERM; nil before it.
    private var terminated: Int64?
    private var hasWarned = false

    /// Returns nil unless these are the arguments of a guard: its name, socket, group, grace and command.
    init?(arguments: [String]) {
        guard arguments.count > 4, arguments[0] == Self.name, let socket = CInt(arguments[1]),
            let group = pid_t(arguments[2]), let grace = Int64(arguments[3])
        else { return nil }
        self.socket = socket
        self.group = group
        self.grace = grace
        command = Array(arguments[4...])
    }

    private var now: Int64 { Int64(clamping: MonotonicClock.nanoseconds()) }

    /// Runs until no descendant is left, and exits with the code of the command.
    mutating func run() -> Never {
        raft_set_process_name(Self.name)
        // Children of a process that ignores SIGCHLD leave no exit code.
        signal(SIGCHLD, SIG_DFL)
        let childSignals = raft_open_child_signals()
        guard childSignals >= 0, raft_adopt_orphans() == 0, fcntl(socket, F_SETFD, FD_CLOEXEC) == 0 else {
            Self.fail("the command cannot be supervised", errno, code: ExitStatus.failed.rawValue)
        }
        var discarded = [UInt8](repeating: 0, count: 128)
        while true {
            var events = [socket, childSignals].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            poll(&events, 2, child == nil ? -1 : millisecondsToWait)
            if events[1].revents != 0 { _ = read(childSignals, &discarded, 128) }
            if events[0].revents != 0 { handle(Message.receive(from: socket)) }
            guard let child else { continue }
            guard Descendants.collect({ if $0 == child, exitCode == nil { exitCode = $1 } }) else {
                exit(exitCode ?? ExitStatus.failed.rawValue)
            }
            terminateIfDue()
        }
    }

    /// The time until the next signal is due. It is short, because `poll` does not count while the host is suspended.
    private var millisecondsToWait: CInt {
        let due = terminated.map { min($0 + grace, deadline) } ?? deadline - grace
        return CInt(min(100, max(5, (due - now) / 1_000_000 + 1)))
    }

    private mutating func handle(_ message: Message?) {
        guard let message else {
            if child == nil { exit(ExitStatus.failed.rawValue) }
            socket = -1
            return
        }
        switch (message.kind, child) {
        case (.deadline, _): deadline = message.number
        // A lock that is lost before its time was taken away, and the next holder may run already.
        case (.lost, _) where now < deadline - grace: deadline = now
        case (.start, nil): start(token: message.number)
        case (.signal, nil), (.terminalSignal, nil): exit(128 + Int32(truncatingIfNeeded: message.number))
        case (.signal, let child?) where exitCode == nil: kill(child, CInt(truncatingIfNeeded: message.number))
        default: break
        }
    }

    private mutating func start(token: Int64) {
        guard now < deadline - grace else {
            Message(kind: .overdue).send(to: socket)
            exit(ExitStatus.failed.rawValue)
        }
        setenv(Self.tokenVariable, "\(token)", 1)
        let started = raft_start_child(command.map { strdup($0) } + [nil], group)
        // The exit codes are those of a shell.
        guard started > 0 else {
            Self.fail("\(command[0]) cannot be started", -started, code: -started == ENOENT ? 127 : 126)
        }
        child = started
    }

    /// Terminates the descendants if the command or `raftctl` has exited, or if the deadline is near.
    private mutating func terminateIfDue() {
        let now = now
        if terminated == nil, exitCode != nil || socket < 0 || now >= deadline - grace {
            if exitCode == nil { Message(kind: .overdue).send(to: socket) }
            terminated = now
            if now < deadline { Descendants.signal(SIGTERM) }
        }
        guard let terminated, now >= min(terminated + grace, deadline) else { return }
        Descendants.signal(SIGKILL)
        if !hasWarned, now > terminated + grace + 1_000_000_000 {
            hasWarned = true
            StandardOutput.writeError(
                "raftctl: a process of the command cannot be killed, and may outlive the lock; waiting for its exit\n")
        }
    }

    private static func fail(_ what: String, _ error: CInt, code: Int32) -> Never {
        StandardOutput.writeError("raftctl: \(what): \(SystemError(code: error))\n")
        exit(code)
    }
}
#endif
