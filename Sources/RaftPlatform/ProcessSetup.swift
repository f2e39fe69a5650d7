/// The first step of a program, which protects it from an unusual host.
package enum ProcessSetup {
    /// Prepares the process, or terminates it with one line. Call it before the first `await`, which needs a thread.
    package static func run() {
        // Swift's runtime needs /proc to find the arguments. Without them, a program would print its help and succeed.
        if CommandLine.arguments.isEmpty { terminate("cannot read the command line: mount /proc") }
        reserveStandardDescriptors()
        ignoreNarrowTerminal()
        // At the file size limit, a write then fails with an error that names it, and counts as a full disk (rule D4).
        signal(SIGXFSZ, SIG_IGN)
        // With `ulimit -s`, the stacks of all threads shrink, and an overflow has no message.
        Platform.raiseDefaultStackSize(to: 2 << 20)
        // Dispatch traps if it gets no descriptors for its timers and signals.
        do { try ResourceShortage.check(threads: 1, descriptors: 8) } catch { error.terminateProcess() }
        ThreadWatchdog.beginProbing()
    }

    /// Writes a line to standard error and exits at once, with `EX_OSERR`. To a node's data, that is a crash.
    static func terminate(_ message: String) -> Never {
        let program = CommandLine.arguments.first?.split(separator: "/").last.map { "\($0): " } ?? ""
        let line = program + message + "\n"
        _ = write(STDERR_FILENO, line, line.utf8.count)
        _exit(71)
    }

    /// Overrides a width at which ArgumentParser traps when it formats the help, as it does after each usage error.
    private static func ignoreNarrowTerminal() {
        var terminal = winsize()
        let hasWidth = ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &terminal) == 0 && terminal.ws_col > 0
        let width = getenv("COLUMNS").flatMap { Int(String(cString: $0)) } ?? (hasWidth ? Int(terminal.ws_col) : 80)
        if width < 30 { setenv("COLUMNS", "80", 1) }
    }

    /// Occupies standard input, output and error if they are closed. Otherwise a file of the node could get their
    /// number, and a line of the log would overwrite data.
    private static func reserveStandardDescriptors() {
        for descriptor in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] where fcntl(descriptor, F_GETFD) < 0 {
            // This gets the lowest free number. With the opposite direction, its use still fails.
            _ = open("/dev/null", descriptor == STDIN_FILENO ? O_WRONLY : O_RDONLY)
        }
    }
}
